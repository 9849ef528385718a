/** Counts the messages of a queue by their state. */

import { RingkeepError } from '../../common/errors.ts';
import { DEAD_PREFIX } from '../../common/managed-keyspaces.ts';
import { decodeOrBytes } from '../calls/index.ts';
import { countRows, type KeyspaceContext, scanStored } from '../features/index.ts';
import { keysOf, NEXT_PREFIX, shardClocksOf, unpackRow } from '../messages/index.ts';

/** The numbers of a queue's messages. They are not counted at one moment, so a moving message may be miscounted. */
export interface QueueStats {
  /** Messages that wait only for a worker, or for earlier messages of their group. */
  readonly ready: number;
  /** Messages that wait for the end of their delay, or for their next attempt. */
  readonly delayed: number;
  /** Messages that a worker has claimed. */
  readonly active: number;
  /** Dead letters. */
  readonly dead: number;
}

async function countShard(context: KeyspaceContext, shard: number): Promise<Omit<QueueStats, 'dead'>> {
  const clocks = shardClocksOf(context);
  await clocks.refresh(context, shard).catch((error: unknown) => {
    // Operators need the counts most when a disk is full. This machine's time is good enough for that.
    if (!(error instanceof RingkeepError && error.code === 'DISK_FULL')) throw error;
  });
  const keys = keysOf(shard);
  const now = clocks.of(shard).latest();
  const [due, delayed] = await Promise.all([
    countRows(context, keys.dues, { lt: keys.due(now + 1) }),
    countRows(context, keys.dues, { gte: keys.due(now + 1) }),
  ]);
  const counts = { ready: due, delayed, active: 0 };
  for await (const { key, value } of scanStored(context, keys.claims, {}))
    counts[unpackRow(key, decodeOrBytes(value.codec, value.value)).time > now ? 'active' : 'ready']++;
  return counts;
}

/** Counts the messages in the first `shards` of a queue. */
export async function readStats(context: KeyspaceContext, shards: number): Promise<QueueStats> {
  const [behindOthers, dead, ...parts] = await Promise.all([
    countRows(context, NEXT_PREFIX, {}),
    countRows(context, DEAD_PREFIX, {}),
    ...Array.from({ length: shards }, (_, shard) => countShard(context, shard)),
  ]);
  const sum = (name: 'ready' | 'delayed' | 'active'): number =>
    parts.reduce((total, part) => total + part[name], 0);
  return { ready: sum('ready') + behindOthers, delayed: sum('delayed'), active: sum('active'), dead };
}
