/** `getOrLoad` of the shared keys. A call does not report whether its value was stored, so the journal decides that. */
import type { Actor } from '../actor.ts';
import { recordWrite } from '../calls.ts';
import { writeBarriers } from '../feeds.ts';
import { type Period, type Read, sawValue } from '../history.ts';
import { type Document, type Life, SLOTS, type Slot, tokenOf, ttlOf, type Value } from '../keys.ts';
import { deleteOf, putOf } from '../operations.ts';
import type { Feature, World } from '../world.ts';

interface LoadCall extends Period {
  readonly slot: Slot;
  readonly life: Life;
  /** Undefined if the call has failed. */
  readonly result: Value | undefined;
  /** The value of each run of the call's loader, and the time at which that run began. */
  readonly runs: readonly { readonly value: Document; readonly at: number }[];
}

async function invalidate(actor: Actor, slot: Slot): Promise<void> {
  await recordWrite(actor.world.history, 'delete', deleteOf(slot), () =>
    actor.keyspace(slot.space).delete(slot.key),
  );
}

async function getOrLoad(actor: Actor, slot: Slot): Promise<LoadCall> {
  const [life, began] = [actor.life(), performance.now()];
  const runs: LoadCall['runs'][number][] = [];
  const load = async (): Promise<Document> => {
    const value = actor.document(slot);
    runs.push({ value, at: performance.now() });
    if (actor.chance(0.3)) await invalidate(actor, slot);
    await actor.world.faults?.disturb(actor.db);
    return value;
  };
  const loading = actor.keyspace(slot.space).getOrLoad(slot.key, load, ttlOf(life));
  const result = (await loading.catch(actor.tolerating())) as Value | undefined;
  return { slot, life, result, runs, began, ended: performance.now() };
}

function record({ faults, history, journal }: World, calls: readonly LoadCall[]): void {
  const unstored = new Set<string>();
  for (const { slot, life, runs, began, ended } of calls)
    for (const { value, at } of runs) {
      const [entries = [], token] = [journal.entries.get(slot.name), tokenOf(value)];
      const index = entries.findIndex(({ content }) => content?.token === token);
      if (index < 0) {
        unstored.add(token);
        continue;
      }
      // The key must not have changed between the start of the loader and the write.
      const previous = entries[index - 1]?.version ?? 0;
      const accepts: Read['accepts'] = ({ content, version }) => content === null && version === previous;
      history.steps.push(
        {
          label: 'loader',
          began,
          ended: at,
          reads: [{ slot, saw: `no value at version ${previous}`, accepts }],
        },
        // A call does not report a write with an unknown outcome either.
        {
          label: 'getOrLoad',
          began: at,
          ended: faults ? Infinity : ended,
          writes: [putOf(slot, value, life)],
        },
      );
    }
  for (const { slot, result, began, ended } of calls) {
    if (result === undefined) continue;
    const reads = [sawValue(slot, unstored.has(tokenOf(result)) ? undefined : result)];
    history.steps.push({ label: 'getOrLoad', began, ended, reads });
  }
}

export function loads(world: World): Feature {
  const [calls, second] = [[] as LoadCall[], world.connect()];
  const run = async (actor: Actor): Promise<void> => {
    const slot = actor.slot();
    if (actor.chance(0.7)) await invalidate(actor, slot);
    const callers = [actor.fork(), actor.fork(), actor.fork(second)];
    await Promise.all(callers.map(async (caller) => calls.push(await getOrLoad(caller, slot))));
  };
  return {
    actions: { getOrLoad: { weight: 3, run } },
    async finish(actor) {
      const barriers = [...(await writeBarriers(actor, SLOTS))];
      await world.until(() =>
        barriers.every(([slot, version]) => (world.journal.latest(slot)?.version ?? 0) >= version),
      );
      record(world, calls);
    },
  };
}
