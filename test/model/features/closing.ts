/** A client that is closed while writes of any kind are pending. `close` must wait for them, and none may fail. */
import { attempt, writersOf } from '../calls.ts';
import type { Feature, World } from '../world.ts';

export function closing(world: World): Feature {
  return {
    actions: {
      close: {
        weight: 1,
        async run(parent) {
          const db = world.connect();
          if (parent.chance(0.5)) await db.ready();
          const pending = parent
            .some(writersOf(world), 5)
            .map(([name, writer]) =>
              attempt(parent.fork(db), writer).catch((error) => world.fail(`${name} before close`, error)),
            );
          await Promise.all([db.close(), ...pending]);
        },
      },
    },
  };
}
