/**
 * Salting. Key copies must not change the result of any call, so the shared keys get them. The increments of
 * a salted counter are not in the journal, so that counter has a key and a model of its own.
 */
import type { Actor } from '../actor.ts';
import { type Period, sawEntry } from '../history.ts';
import { TALLY_KEYSPACE as KEYSPACE, SPACES } from '../keys.ts';
import { codeOf, collect, type Feature, ignoring, isInDoubt, type World } from '../world.ts';

const KEY = 'visits';
/** Salting and unsalting give up while a partition has no leader. */
const GIVES_UP = ['UNAVAILABLE'];

async function unsalt({ db, world }: Actor, key: string, keyspace: string): Promise<void> {
  const options = keyspace === '' ? {} : { keyspace };
  await world.until(() =>
    db.admin.unsalt(key, options).then(
      () => true,
      (error) => ignoring(...GIVES_UP)(error) ?? false,
    ),
  );
}

async function saltCounter({ db, world }: Actor): Promise<void> {
  await db.admin.saltCounter(KEY, { copies: 2, keyspace: KEYSPACE }).catch((error: unknown) => {
    if (!world.hasStandby || !String(error).includes('cannot be salted while a standby')) throw error;
  });
}

async function readCounter({ db }: Actor, how: string): Promise<unknown> {
  if (how === 'get') return db.keyspace(KEYSPACE).get(KEY);
  if (how === 'scan') return (await collect(db.keyspace(KEYSPACE).scan()))[0]?.value;
  const snapshot = await db.snapshot();
  return snapshot
    .keyspace(KEYSPACE)
    .get(KEY)
    .finally(() => snapshot.close());
}

export function salts({ history }: World): Feature {
  const adds = new Set<{ began: number; ended: number }>();
  const checkCounter = (label: string, value: unknown, { began, ended }: Period): void => {
    const min = [...adds].filter((add) => add.ended < began).length;
    const max = [...adds].filter((add) => add.began < ended).length;
    const count = Number(value ?? 0);
    history.expect(
      count >= min && count <= max,
      'wrong read',
      `${label} saw ${count} in the salted counter, not ${min} to ${max}`,
    );
  };
  const read = async (actor: Actor, how: string): Promise<void> => {
    const began = performance.now();
    const value = await readCounter(actor, how);
    checkCounter(how, value, { began, ended: performance.now() });
  };
  let isSalted = false;
  return {
    actions: {
      'key copies': {
        weight: 1,
        isExclusive: true,
        mayFail: GIVES_UP,
        async run(actor) {
          const slot = actor.slot(SPACES);
          const { keyspace } = slot.space;
          try {
            await actor.db.admin.salt(slot.key, { copies: 2, ...(keyspace && { keyspace }) });
            for (let gets = 0; gets < 30; gets++) {
              const began = performance.now();
              const entry = await actor.keyspace(slot.space).getEntry(slot.key);
              history.add('get of a salted key', began, { reads: [sawEntry(slot, entry)] });
            }
          } finally {
            await unsalt(actor, slot.key, keyspace);
          }
        },
      },
      'salt or unsalt the counter': {
        weight: 1,
        isExclusive: true,
        mayFail: GIVES_UP,
        async run(actor) {
          isSalted = !isSalted;
          if (isSalted) await saltCounter(actor);
          else await unsalt(actor, KEY, KEYSPACE);
        },
      },
      'add to the counter': {
        weight: 4,
        async run(actor) {
          const add = { began: performance.now(), ended: Infinity };
          adds.add(add);
          const tally = actor.db.keyspace(KEYSPACE);
          const isPlain = actor.chance(0.7);
          try {
            await (isPlain ? tally.add(KEY) : tally.transaction((tx) => tx.increment(KEY)));
            add.ended = performance.now();
          } catch (error) {
            if (!isInDoubt(error)) adds.delete(add);
            if (isPlain || codeOf(error) !== 'COUNTER_SALTED') throw error;
          }
        },
      },
      'read the counter': {
        weight: 2,
        mayFail: ['VIEW_GONE'],
        run: (actor) => read(actor, actor.pick(['get', 'get', 'scan', 'snapshot'])),
      },
    },
    inspect: async (copy) => checkCounter(copy.label, await copy.db.keyspace(KEYSPACE).get(KEY), copy),
    async finish(actor) {
      await unsalt(actor, KEY, KEYSPACE);
      await read(actor, 'get');
    },
  };
}
