/** Asks the nodes for their hot keys. One that does not answer in time is left out, and named. */
import { RingkeepError } from '../../common/errors.ts';
import { HOT_TOLD_MAX } from '../../common/limits.ts';
import { type HotReply, hotLimit, mergeHot, type ToldHot } from '../../wire/protocol/index.ts';

/** Of each node so many times as many keys are asked for: what is fifth everywhere may be first in the sum. */
const SPARE = 4;

/** Asks all nodes. `limit`: keys and partitions, 0: the default. */
export async function askHot<T>(
  nodes: readonly T[],
  limit: number,
  nameOf: (node: T) => string,
  ask: (node: T, limit: number) => Promise<HotReply>,
): Promise<HotReply> {
  const wanted = hotLimit(limit);
  const told = await Promise.all(
    nodes.map(async (node): Promise<ToldHot> => {
      try {
        const reply = await ask(node, Math.min(wanted * SPARE, HOT_TOLD_MAX));
        return { node: nameOf(node), reply, problem: '' };
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        return { node: nameOf(node), reply: null, problem: error.message };
      }
    }),
  );
  return mergeHot(told, wanted);
}
