/** Reads of the current state: gets at every level, the near cache, scans and counts. */
import type { Actor } from '../actor.ts';
import { recordWrite } from '../calls.ts';
import { hidingExpired, type Read, sawEntry, sawValue } from '../history.ts';
import { lifeOf, PLAIN_SPACES, SPACES, TAGS } from '../keys.ts';
import { putOf } from '../operations.ts';
import { drawQuery, optionsOf, type Query, sawRows, wholeOf } from '../ranges.ts';
import { type Action, collect, type Feature, keyspaceOf, type World } from '../world.ts';

const CACHE = { maxStalenessMs: 150, entriesMax: 8 };
const CACHED = PLAIN_SPACES[1]!;

/** Narrows a read to the states from a version on. */
function notBefore(read: Read, version: number): Read {
  const saw = `${read.saw} after its own write of version ${version}`;
  return { ...read, saw, accepts: (state) => state.version >= version && read.accepts(state) };
}

function drawRange(actor: Actor): [ReturnType<Actor['keyspace']>, Query] {
  const space = actor.pick(SPACES);
  return [actor.keyspace(space), drawQuery(actor, space, actor.chance(0.5) ? actor.pick(TAGS) : undefined)];
}

function gets({ history }: World): Record<string, Action> {
  return {
    getEntry: {
      weight: 8,
      async run(actor) {
        const [slot, read, began] = [
          actor.slot(SPACES),
          actor.pick(['linearizable', 'quorum'] as const),
          performance.now(),
        ];
        const entry = await actor.keyspace(slot.space).getEntry(slot.key, { read });
        history.add(`${read} get`, began, { reads: [sawEntry(slot, entry)] });
      },
    },
    getMany: {
      weight: 3,
      async run(actor) {
        const [space, began] = [actor.pick(SPACES), performance.now()];
        const slots = actor.slots(20, [space]);
        const values = await actor.keyspace(space).getMany(slots.map(({ key }) => key));
        history.addEach(
          'getMany',
          began,
          slots.map((slot, at) => sawValue(slot, values[at])),
        );
      },
    },
    'session and stale gets': {
      weight: 2,
      async run(actor) {
        const [slot, session] = [actor.slot(), actor.db.session()];
        const [keyspace, value] = [actor.keyspace(slot.space), actor.document(slot)];
        const { version } = await recordWrite(history, 'put in a session', putOf(slot, value), () =>
          keyspace.put(slot.key, value, { session }),
        );
        const own = sawEntry(slot, await keyspace.getEntry(slot.key, { session, read: 'session' }));
        const stale = sawEntry(slot, await keyspace.getEntry(slot.key, { read: 'stale' }));
        history.add('lagging get', -Infinity, {
          reads: [notBefore(own, version), hidingExpired(stale)],
          mayLag: true,
        });
      },
    },
    'near cache': {
      weight: 6,
      async run(actor) {
        const cached = actor.db.keyspace(CACHED.keyspace, { cache: CACHE });
        const [slot] = actor.slots(1, [CACHED], actor.pick(TAGS.slice(0, 2)));
        let version = 0;
        for (const writesFirst of [false, actor.chance(0.3)]) {
          if (writesFirst) {
            const value = actor.document(slot!);
            ({ version } = await recordWrite(history, 'put through the near cache', putOf(slot!, value), () =>
              cached.put(slot!.key, value),
            ));
          }
          const began = performance.now() - CACHE.maxStalenessMs;
          const read = sawEntry(slot!, await cached.getEntry(slot!.key));
          history.add('near cache', began, { reads: [notBefore(read, version)], mayLag: true });
        }
      },
    },
  };
}

function scans({ history }: World): Record<string, Action> {
  return {
    'scan or keys': {
      weight: 6,
      async run(actor) {
        const [[keyspace, query], method, began] = [
          drawRange(actor),
          actor.pick(['scan', 'keys'] as const),
          performance.now(),
        ];
        const rows = await collect(keyspace[method](query.prefix, optionsOf(query)));
        history.addEach(method, began, sawRows(history, method, query, rows));
      },
    },
    count: {
      weight: 2,
      async run(actor) {
        const [[keyspace, { prefix, bounds, slots }], began] = [drawRange(actor), performance.now()];
        const count = await keyspace.count(prefix, bounds);
        const period = { began, ended: performance.now() };
        history.checks.push((model) => {
          const presence = slots.map((slot) =>
            model.statesDuring(slot, period).map(({ content }) => content !== null),
          );
          const min = presence.filter((states) => !states.includes(false)).length;
          const max = presence.filter((states) => states.includes(true)).length;
          history.expect(
            count >= min && count <= max,
            'wrong read',
            `count of ${prefix} was ${count}, not ${min} to ${max}`,
          );
        });
      },
    },
  };
}

export function reads(world: World): Feature {
  const { history } = world;
  return {
    actions: { ...gets(world), ...scans(world) },
    async inspect({ db, label, began, ended, isMoment }) {
      const all: Read[] = [];
      for (const space of SPACES) {
        const rows = await collect(keyspaceOf(db, space.keyspace).scan(space.prefix));
        // A copy has its own versions, and a short-lived value may have expired since the copy was made.
        for (const read of sawRows(
          history,
          label,
          wholeOf(space),
          rows.map((row) => ({ ...row, version: 0 })),
        ))
          all.push(hidingExpired(read));
      }
      for (const reads of isMoment ? [all] : all.map((read) => [read]))
        history.steps.push({ label, began, ended, reads });
    },
    async finish(actor) {
      for (const space of SPACES) {
        await world.until(async () => {
          const began = performance.now();
          const rows = await collect(actor.keyspace(space).scan(space.prefix));
          history.addEach('final scan', began, sawRows(history, 'final scan', wholeOf(space), rows));
          return rows.every(({ expiresAt }) => lifeOf(expiresAt) !== 'short');
        });
      }
    },
  };
}
