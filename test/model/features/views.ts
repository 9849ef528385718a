/** Reads of one moment: read views and snapshots of the cluster. Both end when one of their nodes stops. */
import { hidingExpired, sawEntry, sawValue } from '../history.ts';
import { SPACES } from '../keys.ts';
import { drawQuery, optionsOf, sawRows } from '../ranges.ts';
import { collect, type Feature, type World } from '../world.ts';

export function views({ faults, history }: World): Feature {
  return {
    actions: {
      view: {
        weight: 2,
        // The simulation's other clients salt counters in the default keyspace.
        mayFail: faults ? ['VIEW_GONE', 'COUNTER_SALTED'] : ['VIEW_GONE'],
        async run(actor) {
          const [slot, began] = [actor.slot(SPACES), performance.now()];
          const view = await actor.keyspace(slot.space).view(slot.key);
          const ended = performance.now();
          try {
            const query = drawQuery(actor, slot.space, slot.tag);
            const reads = sawRows(
              history,
              'view',
              query,
              await collect(view.scan(query.prefix, optionsOf(query))),
            );
            reads.push(sawEntry(slot, await view.getEntry(slot.key)));
            history.steps.push({ label: 'view', began, ended, reads: reads.map(hidingExpired) });
          } finally {
            await view.close();
          }
        },
      },
      snapshot: {
        weight: 1,
        mayFail: ['VIEW_GONE'],
        async run(actor) {
          const began = performance.now();
          const snapshot = await actor.db.snapshot();
          const ended = performance.now();
          try {
            const reads = [];
            for (const space of SPACES) {
              const [keyspace, query, slot] = [
                space.keyspace === '' ? snapshot : snapshot.keyspace(space.keyspace),
                drawQuery(actor, space),
                actor.slot([space]),
              ];
              reads.push(
                ...sawRows(
                  history,
                  'snapshot',
                  query,
                  await collect(keyspace.scan(query.prefix, optionsOf(query))),
                ),
              );
              reads.push(sawValue(slot, await keyspace.get(slot.key)));
            }
            history.steps.push({ label: 'snapshot', began, ended, reads: reads.map(hidingExpired) });
          } finally {
            await snapshot.close();
          }
        },
      },
    },
  };
}
