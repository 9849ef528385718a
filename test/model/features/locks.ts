/** Locks, whose fences protect any write that accepts one, and leases. */
import type { Fence } from '../../../src/client/index.ts';
import type { Actor } from '../actor.ts';
import { writersOf } from '../calls.ts';
import type { Period } from '../history.ts';
import type { Slot } from '../keys.ts';
import { codeOf, type Feature, onDoubt, TIMEOUT_MS, type World } from '../world.ts';

/** Sends some write with a fence. A write that was fenced is not recorded, so any effect of it is unexplained. */
async function writeFenced(actor: Actor, near: Slot, ifFence: Fence) {
  const [name, writer] = actor.pick(writersOf(actor.world, 'ifFence'));
  const [drawn, began] = [writer.draw(actor, near), performance.now()];
  try {
    const result = await drawn.send({ ifFence }).catch(onDoubt(() => drawn.doubt(began)));
    const { fenced = false, applied = true } = { ...(result as { fenced?: boolean; applied?: boolean }) };
    if (!fenced) drawn.record(result, began);
    return { name, fenced, applied };
  } catch (error) {
    actor.tolerating(['FENCED', ...(writer.mayFail ?? [])])(error);
    return { name, fenced: codeOf(error) === 'FENCED', applied: false };
  }
}

export function locks({ faults, history }: World): Feature {
  // Only faults may end a lock early, not a slow machine.
  const options = { ttlMs: faults?.leaseMs ?? TIMEOUT_MS };
  const expect = (holds: boolean, text: string): void => history.expect(holds, 'wrong lock', text);
  /** The periods of the holders that have kept each lock until its release. */
  const holds = new Map<string, (Period & { readonly token: number })[]>();
  const highestTokens = new Map<string, number>();

  async function useLock(actor: Actor): Promise<void> {
    const near = actor.slot();
    const [keyspace, name] = [actor.keyspace(near.space), `{${near.tag}}`];
    const lock = await (actor.chance(0.5) ? keyspace.lock(name, options) : keyspace.tryLock(name, options));
    if (lock === null) return;
    const [began, id, { token }] = [performance.now(), near.space.keyspace + name, lock.fence];
    highestTokens.set(id, Math.max(token, highestTokens.get(id) ?? 0));
    await faults?.disturb(actor.db);
    const isSuperseded = highestTokens.get(id)! > token;
    const first = await writeFenced(actor, near, lock.fence);
    expect(
      !isSuperseded || !first.applied,
      `${first.name} was applied after another client had taken its lock`,
    );
    const ended = performance.now();
    if (!(await lock.release())) return expect(faults !== null, `the lock ${id} was lost`);
    holds.set(id, [...(holds.get(id) ?? []), { began, ended, token }]);
    expect(!first.fenced, `${first.name} was fenced while its lock was held`);
    const second = await writeFenced(actor, near, lock.fence);
    expect(!second.applied, `${second.name} was applied after its lock was released`);
  }

  async function useLease(actor: Actor): Promise<void> {
    const [{ db }, id] = [actor, actor.id()];
    const lease = await db.lease('service', id, options);
    const reading = db.get('service');
    await Promise.allSettled([reading]);
    if (!(await lease.release())) return expect(faults !== null, `the lease of ${id} was lost`);
    const [held, released] = [await reading, await db.get('service')];
    expect(held === id && released !== id, `the lease of ${id} was ${held}, and then ${released}`);
  }

  return {
    actions: { lock: { weight: 4, run: useLock }, lease: { weight: 1, run: useLease } },
    async finish() {
      for (const [id, list] of holds)
        for (const [at, { began, token }] of list.sort((left, right) => left.began - right.began).entries()) {
          const before = list[at - 1] ?? { ended: 0, token: 0 };
          const text = `the holder of ${id} with token ${token} did not follow the one with token ${before.token}`;
          expect(before.ended < began && before.token < token, text);
        }
    },
  };
}
