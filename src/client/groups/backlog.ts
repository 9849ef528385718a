/** Reads the changes that follow an offset of a consumer group, through any splits, without delivering them. */

import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { GROUP_LAG_COUNTED_MAX } from '../../common/limits.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { unlessSplit } from '../ranges/index.ts';
import { type Position, WatchFeed } from '../watches/index.ts';
import { type Definition, readOffset } from './group-rows.ts';
import type { ActiveOffset } from './lineage.ts';

/** Reading a backlog reads the node's log, which other watches need too. */
export const PARTITIONS_AT_A_TIME = 16;

/** The changes after an offset. */
export interface Backlog {
  /** Their number, up to the limit. */
  readonly count: number;
  /** Where the first one lies, or null if there is none. The index is 0 for an entry of the initial scan. */
  readonly first: { readonly partition: number; readonly index: number } | null;
  /** How far the offset's own partition has been read. */
  readonly end: Position;
}

interface BacklogOptions {
  /** The reading stops at this number of changes. */
  readonly countMax?: number;
  readonly timeoutMs?: number;
}

/** Reads from an offset up to the present ends of the logs. Resolves with null if the offset has a gap. */
export async function readBacklog(
  context: KeyspaceContext,
  { source, range, origin }: Definition,
  { partition, offset }: ActiveOffset,
  { countMax = GROUP_LAG_COUNTED_MAX, timeoutMs = source.requestTimeoutMs }: BacklogOptions = {},
): Promise<Backlog | null> {
  if (offset.origin !== origin) return null;
  const controller = new AbortController();
  const options = { context: source, range, keysOnly: true, signal: controller.signal };
  // The feed of a slice that has been split ends by itself.
  const endOf = async (part: Slice): Promise<number> =>
    (await unlessSplit(WatchFeed.fromNow(part, options)))?.position.index ?? Number.POSITIVE_INFINITY;
  // After a reset, a child has its own offset before its parent's has passed the split.
  const childFeed = async (half: WatchFeed): Promise<WatchFeed> => {
    const { offset: own } = await readOffset(context, half.slice.partition);
    return own.origin === origin ? new WatchFeed(half.slice, options, own.position) : half;
  };
  let count = 0;
  let first: Backlog['first'] = null;
  const readUntil = async (feed: WatchFeed, end: number): Promise<void> => {
    while (count < countMax && (feed.position.cursor !== null || feed.position.index < end)) {
      const items = await unlessSplit(feed.nextConfirmed());
      if (items === null) {
        for (const half of feed.fork()) {
          const isChild = half.slice.partition !== feed.slice.partition;
          await readUntil(isChild ? await childFeed(half) : half, await endOf(half.slice));
        }
        return;
      }
      const [item] = items;
      if (item) first ??= { partition: feed.slice.partition, index: item.initial ? 0 : item.change.version };
      count += items.length;
    }
  };
  const feed = new WatchFeed({ partition, modulus: offset.modulus }, options, offset.position);
  const end = await endOf(feed.slice);
  // A feed retries for ever, so it needs a deadline of its own.
  const timer = setTimeout(() => controller.abort(), timeoutMs);
  try {
    await readUntil(feed, end);
    return { count: Math.min(count, countMax), first, end: feed.position };
  } catch (error) {
    if (error instanceof RingkeepError && error.code === 'TOO_OLD') return null;
    if (!controller.signal.aborted) throw error;
    const text = `the lag of partition ${partition} was not counted in time`;
    throw new RingkeepError('DEADLINE_EXCEEDED', text, 'not_applied', { cause: error });
  } finally {
    clearTimeout(timer);
  }
}
