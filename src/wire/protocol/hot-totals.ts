/**
 * What a cluster is asked for most, out of what its nodes tell: rates of one key are added up, since a key
 * is read at every replica of its partition.
 */
import { HOT_REPORTED_DEFAULT, HOT_REPORTED_MAX } from '../../common/limits.ts';
import type { HotRates } from './hot-figures.ts';
import type { HotKey, HotNode, HotPartition, HotReply, SaltedKey } from './messages.ts';

/** What a node has told, or why it has not. */
export interface NodeHotResult {
  readonly node: string;
  readonly reply: HotReply | null;
  readonly problem: string;
}

/** Returns how many are told of, out of how many were asked for; 0: the default. */
export function hotLimit(requested: number): number {
  return Math.min(requested === 0 ? HOT_REPORTED_DEFAULT : requested, HOT_REPORTED_MAX);
}

/** Returns those with the most operations, the first one first. */
function hottest<T extends HotRates>(all: Iterable<T>, limit: number): T[] {
  return [...all].sort((a, b) => b.reads + b.writes - (a.reads + a.writes)).slice(0, limit);
}

/** Adds up what nodes have told. */
export function mergeHot(results: readonly NodeHotResult[], limit: number): HotReply {
  const keys = new Map<string, HotKey>();
  const partitions = new Map<number, HotPartition>();
  const nodes: HotNode[] = [];
  // A leader that has not heard of its end yet tells of its keys as well.
  const salts = new Map<string, SaltedKey>();
  let seconds = 0;
  for (const { node, reply, problem } of results) {
    nodes.push({ node, reads: reply?.reads ?? 0, writes: reply?.writes ?? 0, problem });
    if (reply === null) continue;
    seconds = Math.max(seconds, reply.seconds);
    for (const salted of reply.salts) salts.set(keyId(salted), salted);
    for (const key of reply.keys) {
      const id = keyId(key);
      const { reads = 0, writes = 0, error = 0 } = keys.get(id) ?? {};
      const sums = { reads: key.reads + reads, writes: key.writes + writes, error: key.error + error };
      keys.set(id, { ...key, ...sums });
    }
    for (const one of reply.partitions) {
      const { reads = 0, writes = 0 } = partitions.get(one.partition) ?? {};
      partitions.set(one.partition, { ...one, reads: one.reads + reads, writes: one.writes + writes });
    }
  }
  const sum = (of: 'reads' | 'writes'): number => nodes.reduce((total, each) => total + each[of], 0);
  return {
    ...{ seconds, reads: sum('reads'), writes: sum('writes') },
    ...{ keys: hottest(keys.values(), limit), partitions: hottest(partitions.values(), limit) },
    nodes: nodes.sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true })),
    salts: [...salts.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, salted]) => salted),
  };
}

function keyId({ keyspace, key }: Pick<HotKey, 'keyspace' | 'key'>): string {
  return `${keyspace}\0${Buffer.from(key).toString('latin1')}`;
}
