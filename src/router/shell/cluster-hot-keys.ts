/**
 * Collects the hot keys from all nodes. A node that does not answer in time is omitted and listed in the
 * result.
 */

import { hotLimit, mergeHot, type NodeHotResult } from '../../admin/reports/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { HOT_REPORTED_MAX } from '../../common/limits.ts';
import type { HotReply } from '../../wire/protocol/index.ts';

/**
 * Each node is asked for this many times the requested number of keys, but at most for HOT_REPORTED_MAX. The
 * reason is that a key that ranks low on every node may rank first in total.
 */
const OVERFETCH_FACTOR = 4;

/** Returns how many hot keys to request from each node, in order to report the `wanted` hottest of all. */
export function hotKeysPerNode(wanted: number): number {
  return Math.min(wanted * OVERFETCH_FACTOR, HOT_REPORTED_MAX);
}

/**
 * Requests the hot keys from all nodes and merges the replies. `limit` is the maximum number of keys and of
 * partitions to return, and 0 selects the default.
 */
export async function collectHotKeys<T>(
  nodes: readonly T[],
  limit: number,
  nameOf: (node: T) => string,
  request: (node: T, limit: number) => Promise<HotReply>,
): Promise<HotReply> {
  const wanted = hotLimit(limit);
  const replies = await Promise.all(
    nodes.map(async (node): Promise<NodeHotResult> => {
      try {
        const reply = await request(node, hotKeysPerNode(wanted));
        return { node: nameOf(node), reply, problem: '' };
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        return { node: nameOf(node), reply: null, problem: error.message };
      }
    }),
  );
  return mergeHot(replies, wanted);
}
