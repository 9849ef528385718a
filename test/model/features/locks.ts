/** Locks, whose fences protect any write that accepts one, and leases. */
import type { Fence } from '../../../src/client/index.ts';
import type { Actor } from '../actor.ts';
import { writersOf } from '../calls.ts';
import type { Period } from '../history.ts';
import type { Slot } from '../keys.ts';
import { TIMEOUT_MS } from '../target.ts';
import { codeOf, type Feature, ignoring, type World } from '../world.ts';

/** So long that no lock is lost on a slow machine. */
const LEASE = { ttlMs: TIMEOUT_MS };

/** Sends some write with a fence. A write that was fenced is not recorded, so any effect of it is unexplained. */
async function writeFenced(actor: Actor, near: Slot, ifFence: Fence, isHeld: boolean): Promise<void> {
  const [name, writer] = actor.pick(writersOf(actor.world, 'ifFence'));
  const [drawn, began] = [writer.draw(actor, near), performance.now()];
  const outcome = await drawn.send({ ifFence }).then(
    (result) => ({ result, ...(result as { fenced?: boolean; applied?: boolean }) }),
    (error) =>
      codeOf(error) === 'FENCED'
        ? { result: null, fenced: true, applied: false }
        : ignoring(...(writer.mayFail ?? []))(error),
  );
  if (outcome === undefined) return;
  const { result, fenced = false, applied = true } = outcome;
  const text = `${name} was ${fenced ? 'fenced while its lock was held' : 'applied after its lock was released'}`;
  actor.world.history.expect(isHeld ? !fenced : !applied, 'wrong lock', text);
  if (!fenced) drawn.record(result, began);
}

export function locks({ history }: World): Feature {
  const holds = new Map<string, (Period & { readonly token: number })[]>();
  return {
    actions: {
      lock: {
        weight: 4,
        async run(actor) {
          const near = actor.slot();
          const [keyspace, name] = [actor.keyspace(near.space), `{${near.tag}}`];
          const lock = await (actor.chance(0.5) ? keyspace.lock(name, LEASE) : keyspace.tryLock(name, LEASE));
          if (lock === null) return;
          const [began, id] = [performance.now(), near.space.keyspace + name];
          try {
            await writeFenced(actor, near, lock.fence, true);
          } finally {
            holds.set(id, [
              ...(holds.get(id) ?? []),
              { began, ended: performance.now(), token: lock.fence.token },
            ]);
            history.expect(await lock.release(), 'wrong lock', `the lock ${id} was lost`);
          }
          await writeFenced(actor, near, lock.fence, false);
        },
      },
      lease: {
        weight: 1,
        async run(actor) {
          const id = actor.id();
          const lease = await actor.db.lease('service', id, LEASE);
          const held = await actor.db.get('service');
          await lease.release();
          const released = await actor.db.get('service');
          history.expect(
            held === id && released !== id,
            'wrong lock',
            `the lease of ${id} was ${held}, and then ${released}`,
          );
        },
      },
    },
    async finish() {
      for (const [id, list] of holds)
        for (const [at, { began, token }] of list.entries()) {
          const before = list[at - 1] ?? { ended: 0, token: 0 };
          const text = `the holder of ${id} with token ${token} did not follow the one with token ${before.token}`;
          history.expect(before.ended < began && before.token < token, 'wrong lock', text);
        }
    },
  };
}
