/**
 * The user-facing statistics of a cluster's most requested keys, partitions and nodes: the result of the
 * SDK's `hot()`, and the JSON of the `hot` command and of `/hot`.
 */
import { textOf, toJson } from '../../common/text.ts';
import type { HotReply } from './messages.ts';

/** The request rates of a key, partition, node or cluster. */
export interface HotRates {
  /** Reads per second, at all read levels. */
  readonly reads: number;
  /** Writes per second. */
  readonly writes: number;
}

function shareOf({ reads, writes }: HotRates, all: HotRates): number {
  const sum = all.reads + all.writes;
  return sum === 0 ? 0 : (reads + writes) / sum;
}

/** The statistics of one of the most requested keys. */
export interface HotKeyFigures extends HotRates {
  /** The key's keyspace. Empty for the default keyspace. */
  readonly keyspace: string;
  /** The key's bytes. A text key is encoded as UTF-8. */
  readonly key: Uint8Array;
  /** The partition that contains the key. */
  readonly partition: number;
  /** The key's fraction of all operations in the cluster, from 0 to 1. */
  readonly share: number;
  /** Error bound: the key may have had this many more operations per second before counting of it began. */
  readonly error: number;
}

/** The statistics of one of the most requested partitions. */
export interface HotPartitionFigures extends HotRates {
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The partition's fraction of all operations in the cluster, from 0 to 1. */
  readonly share: number;
}

/** The request rates that one node serves. */
export interface HotNodeFigures extends HotRates {
  /** The node's id, or its endpoint if the nodes were queried directly instead of through a router. */
  readonly node: string;
  /** The node's fraction of all operations in the cluster, from 0 to 1. */
  readonly share: number;
  /** Why the node is missing from the totals. Empty if it is included. */
  readonly problem: string;
}

/** A copy of a hot key. */
export interface KeyCopyFigures {
  /** The partition whose leader keeps the copy in memory. */
  readonly partition: number;
  /** The node that leads the copy's partition. Empty if unknown. */
  readonly node: string;
  /** True if the copy serves reads, as far as the leader of the key's home partition knows. */
  readonly held: boolean;
}

/** A salted key, whose load is spread over copies or sub-counters in other partitions. */
export interface SaltedKeyFigures {
  /** The key's keyspace. Empty for the default keyspace. */
  readonly keyspace: string;
  /** The key's bytes. A text key is encoded as UTF-8. */
  readonly key: Uint8Array;
  /** The key's home partition. */
  readonly partition: number;
  /** The node that leads the home partition. */
  readonly node: string;
  /** The locations of the key's copies or, for a counter, of its sub-counters. */
  readonly copies: readonly KeyCopyFigures[];
  /** The number of writes that are waiting for the copies to be dropped. */
  readonly waitingWrites: number;
  /**
   * True if the node salted the key automatically for as long as it is hot. False if it was salted with
   * `salt`, which lasts until `unsalt`.
   */
  readonly automatic: boolean;
}

/** A cluster's total request rates, with its most requested keys and partitions. */
export interface HotFigures extends HotRates {
  /** The approximate period that the rates cover, in seconds. Older operations have less and less weight. */
  readonly seconds: number;
  /** The most requested keys, hottest first. */
  readonly keys: readonly HotKeyFigures[];
  /** The most requested partitions, hottest first. */
  readonly partitions: readonly HotPartitionFigures[];
  /** All nodes that were queried, sorted by id. */
  readonly nodes: readonly HotNodeFigures[];
  /** All salted keys, whether or not they are hot. */
  readonly salts: readonly SaltedKeyFigures[];
}

/** Converts a `HotReply` to user-facing statistics, adding each item's share of the total. */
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

/** Formats the statistics as one line of JSON. A key that is not UTF-8 is written as `{"$base64": "..."}`. */
export function formatHotJson(figures: HotFigures): string {
  const decodeKey = <T extends { readonly key: Uint8Array }>(item: T) => ({
    ...item,
    key: textOf(item.key) ?? item.key,
  });
  return toJson({ ...figures, keys: figures.keys.map(decodeKey), salts: figures.salts.map(decodeKey) });
}
