/** What a cluster is asked for most, as users see it: the result of the SDK's `hot()`, and the JSON of the command and of `/hot`. */
import { textOf, toJson } from '../../common/text.ts';
import type { HotReply } from './messages.ts';

/** How much something is asked for. */
export interface HotRates {
  /** Reads per second, at all levels. */
  readonly reads: number;
  /** Writes per second. */
  readonly writes: number;
}

function shareOf({ reads, writes }: HotRates, all: HotRates): number {
  const sum = all.reads + all.writes;
  return sum === 0 ? 0 : (reads + writes) / sum;
}

/** A key among the hottest. */
export interface HotKeyFigures extends HotRates {
  /** Empty: the default keyspace. */
  readonly keyspace: string;
  /** Its bytes, of text as UTF-8. */
  readonly key: Uint8Array;
  /** Where it lies. */
  readonly partition: number;
  /** Of all operations of the cluster, 0 to 1. */
  readonly share: number;
  /** So many operations per second it may have had besides, before it was counted. */
  readonly error: number;
}

/** A partition among the hottest. */
export interface HotPartitionFigures extends HotRates {
  /** Its number, from 0. */
  readonly partition: number;
  /** Of all operations of the cluster, 0 to 1. */
  readonly share: number;
}

/** What a node carries out. */
export interface HotNodeFigures extends HotRates {
  /** Its id; where only nodes were asked, the endpoint that it answers at. */
  readonly node: string;
  /** Of all operations of the cluster, 0 to 1. */
  readonly share: number;
  /** Why it is left out; empty: it is not. */
  readonly problem: string;
}

/** A copy of a hot key. */
export interface KeyCopyFigures {
  /** Whose leader has it in memory. */
  readonly partition: number;
  /** Leads the partition; empty: not known. */
  readonly node: string;
  /** It answers reads, as far as the key's home knows. */
  readonly held: boolean;
}

/** A key that is read at copies too. */
export interface SaltedKeyFigures {
  /** Empty: the default keyspace. */
  readonly keyspace: string;
  /** Its bytes, of text as UTF-8. */
  readonly key: Uint8Array;
  /** Its home. */
  readonly partition: number;
  /** Leads the home. */
  readonly node: string;
  /** Where else it can be read; of a counter, where its sub-counters are. */
  readonly copies: readonly KeyCopyFigures[];
  /** Writes that wait until the copies are gone. */
  readonly waitingWrites: number;
  /** Salted by its node while it is hot; else by `salt`, until `unsalt`. */
  readonly automatic: boolean;
}

/** What a cluster is asked for most. */
export interface HotFigures extends HotRates {
  /** Time that the rates are of, about, s: older operations count less and less. */
  readonly seconds: number;
  /** The hottest ones, the first one first. */
  readonly keys: readonly HotKeyFigures[];
  /** The hottest ones, the first one first. */
  readonly partitions: readonly HotPartitionFigures[];
  /** All that were asked, by their ids. */
  readonly nodes: readonly HotNodeFigures[];
  /** All keys that are salted, hot or not. */
  readonly salts: readonly SaltedKeyFigures[];
}

/** Returns the figures of an answer. */
export function toHotFigures(reply: HotReply): HotFigures {
  const { seconds, reads, writes } = reply;
  const withShare = <T extends HotRates>(item: T): T & { share: number } => ({
    ...item,
    share: shareOf(item, reply),
  });
  return {
    ...{ seconds, reads, writes },
    keys: reply.keys.map((key) => withShare({ ...key, key: new Uint8Array(key.key) })),
    partitions: reply.partitions.map(withShare),
    nodes: reply.nodes.map(withShare),
    salts: reply.salts.map((salted) => ({ ...salted, key: new Uint8Array(salted.key) })),
  };
}

/** Returns them as one line of JSON; a key that is not UTF-8 as `{"$base64": "..."}`. */
export function formatHotJson(figures: HotFigures): string {
  const decodeKey = <T extends { readonly key: Uint8Array }>(item: T) => ({
    ...item,
    key: textOf(item.key) ?? item.key,
  });
  return toJson({ ...figures, keys: figures.keys.map(decodeKey), salts: figures.salts.map(decodeKey) });
}
