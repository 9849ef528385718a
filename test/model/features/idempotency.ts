/**
 * A request that passes its one idempotency key to several different writes, and repeats each. A write must take
 * effect or be refused with IDEMPOTENCY_CONFLICT. Its repeat must return the same result, and a second effect
 * would be an unexplained change.
 */
import { isDeepStrictEqual } from 'node:util';
import { writersOf } from '../calls.ts';
import { type Call, type Feature, ignoring, isInDoubt, type World } from '../world.ts';

const SENDS_MAX = 3;

/** Sends a call again after an unknown outcome, as an application would. All of its sends are recorded as one call. */
async function sendUntilKnown(
  drawn: Call,
  options: { idempotencyKey: string },
): Promise<{ result: unknown }> {
  const began = performance.now();
  for (let sends = 1; ; sends++) {
    try {
      const result = await drawn.send(options);
      // A result that is not stored does not prevent an earlier send from taking effect later.
      if (sends > 1 && drawn.summarize?.(result) === undefined) drawn.doubt(began);
      else drawn.record(result, began);
      return { result };
    } catch (error) {
      if (isInDoubt(error) && sends < SENDS_MAX) continue;
      if (isInDoubt(error) || sends > 1) drawn.doubt(began);
      throw error;
    }
  }
}

export function idempotency(world: World): Feature {
  return {
    actions: {
      'writes with one idempotency key': {
        weight: 6,
        async run(actor) {
          const options = { idempotencyKey: actor.id() };
          const chosen = actor.some(writersOf(world, 'idempotencyKey'), 2);
          const sent = new Set<string | undefined>();
          for (const [name, writer] of [...chosen, ...chosen]) {
            const drawn = writer.draw(actor, actor.slot());
            // By chance, this may be an earlier call of the request once more.
            if (drawn.identity !== undefined && sent.has(drawn.identity)) continue;
            sent.add(drawn.identity);
            const refusals = ['IDEMPOTENCY_CONFLICT', ...(writer.mayFail ?? [])];
            const outcome = await sendUntilKnown(drawn, options).catch(ignoring(...refusals));
            if (outcome === undefined) continue;
            const first = drawn.summarize?.(outcome.result);
            if (first === undefined) continue;
            const second = drawn.summarize!(await drawn.send(options));
            const text = `${name} returned ${JSON.stringify(first)}, and its repeat ${JSON.stringify(second)}`;
            world.history.expect(isDeepStrictEqual(first, second), 'wrong repeat', text);
          }
        },
      },
    },
  };
}
