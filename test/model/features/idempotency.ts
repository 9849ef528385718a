/**
 * A request that passes its one idempotency key to several different writes, and repeats each. A write must take
 * effect or be refused with IDEMPOTENCY_CONFLICT. Its repeat must return the same result, and a second effect
 * would be an unexplained change.
 */
import { isDeepStrictEqual } from 'node:util';
import { writersOf } from '../calls.ts';
import { type Feature, ignoring, type World } from '../world.ts';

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
            const [drawn, began] = [writer.draw(actor, actor.slot()), performance.now()];
            // By chance, this may be an earlier call of the request once more.
            if (drawn.identity !== undefined && sent.has(drawn.identity)) continue;
            sent.add(drawn.identity);
            const refused = ignoring('IDEMPOTENCY_CONFLICT', ...(writer.mayFail ?? []));
            const outcome = await drawn.send(options).then((result) => ({ result }), refused);
            if (outcome === undefined) continue;
            drawn.record(outcome.result, began);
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
