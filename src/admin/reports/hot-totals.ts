/**
 * Merges the nodes' hot-key reports into totals for the cluster. The rates of a key are summed over the
 * nodes, because every replica of its partition can serve reads.
 */
import { HOT_REPORTED_DEFAULT, HOT_REPORTED_MAX } from '../../common/limits.ts';
import type { HotKey, HotNode, HotPartition, HotReply, SaltedKey } from '../../wire/protocol/index.ts';
import type { HotRates } from './hot-figures.ts';

/** One node's hot-key report, or the reason why it is missing. */
export interface NodeHotResult {
  readonly node: string;
  readonly reply: HotReply | null;
  readonly problem: string;
}

/**
 * Returns how many hot keys and partitions to report: `requested`, capped at the maximum, or the default if
 * it is 0.
 */
export function hotLimit(requested: number): number {
  return Math.min(requested === 0 ? HOT_REPORTED_DEFAULT : requested, HOT_REPORTED_MAX);
}

/** Returns the `limit` items with the most operations, in descending order. */
function hottest<T extends HotRates>(all: Iterable<T>, limit: number): T[] {
  return [...all].sort((a, b) => b.reads + b.writes - (a.reads + a.writes)).slice(0, limit);
}

/** Sums the nodes' reports into one reply with at most `limit` keys and partitions. */
export function mergeHot(results: readonly NodeHotResult[], limit: number): HotReply {
  const keys = new Map<string, HotKey>();
  const partitions = new Map<number, HotPartition>();
  const nodes: HotNode[] = [];
  // Salted keys are deduplicated, because two nodes can report the same one: the partition's leader, and a
  // former leader that does not yet know that it was deposed.
  const salts = new Map<string, SaltedKey>();
  let seconds = 0;
  for (const { node, reply, problem } of results) {
    nodes.push({ node, reads: reply?.reads ?? 0, writes: reply?.writes ?? 0, problem });
    if (reply === null) continue;
    seconds = Math.max(seconds, reply.seconds);
    for (const salted of reply.salts) salts.set(keyId(salted), salted);
    for (const key of reply.keys) {
      const id = keyId(key);
      const { reads = 0, writes = 0, error = 0, counter = false } = keys.get(id) ?? {};
      const sums = { reads: key.reads + reads, writes: key.writes + writes, error: key.error + error };
      keys.set(id, { ...key, ...sums, counter: key.counter || counter });
    }
    for (const one of reply.partitions) {
      const { reads = 0, writes = 0 } = partitions.get(one.partition) ?? {};
      partitions.set(one.partition, { ...one, reads: one.reads + reads, writes: one.writes + writes });
    }
  }
  const sum = (of: 'reads' | 'writes'): number => nodes.reduce((total, each) => total + each[of], 0);
  return {
    seconds,
    reads: sum('reads'),
    writes: sum('writes'),
    keys: hottest(keys.values(), limit),
    partitions: hottest(partitions.values(), limit),
    nodes: nodes.sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true })),
    salts: [...salts.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, salted]) => salted),
  };
}

function keyId({ keyspace, key }: Pick<HotKey, 'keyspace' | 'key'>): string {
  return `${keyspace}\0${Buffer.from(key).toString('latin1')}`;
}
