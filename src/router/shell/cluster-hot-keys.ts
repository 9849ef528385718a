/** Asks the nodes for their hot keys. One that does not answer in time is left out, and named. */
import { RingkeepError } from '../../common/errors.ts';
import { HOT_REPORTED_MAX } from '../../common/limits.ts';
import { type HotReply, hotLimit, mergeHot, type NodeHotResult } from '../../wire/protocol/index.ts';

/** Of each node so many times as many keys are asked for: what is fifth everywhere may be first in the sum. */
const OVERFETCH_FACTOR = 4;

/** Asks all nodes. `limit`: keys and partitions, 0: the default. */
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
        const reply = await request(node, Math.min(wanted * OVERFETCH_FACTOR, HOT_REPORTED_MAX));
        return { node: nameOf(node), reply, problem: '' };
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        return { node: nameOf(node), reply: null, problem: error.message };
      }
    }),
  );
  return mergeHot(replies, wanted);
}
