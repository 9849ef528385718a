/** A collection with a unique index, an ordinary one, and one that is dropped and built again under load. */
import type { RingkeepClient } from '../../../src/client/index.ts';
import { call } from '../calls.ts';
import { drawLookup, peopleOf, sawMatches } from '../documents.ts';
import { sawValue } from '../history.ts';
import { DOCUMENTS, type Document, documentId, tokenOf } from '../keys.ts';
import { deleteOf, putOf } from '../operations.ts';
import type { Claims } from '../program.ts';
import { collect, type Feature, type World, type Writer } from '../world.ts';

function writers({ history }: World): Record<string, Writer> {
  const common = {
    weight: 3,
    accepts: ['idempotencyKey', 'ifFence'],
    mayFail: ['UNIQUE_VIOLATION'],
  } as const;
  return {
    'collection put': {
      ...common,
      draw(actor) {
        const slot = actor.slot([DOCUMENTS]);
        const value = actor.document(slot);
        return call({
          send: (options) => peopleOf(actor.db).put(documentId(slot), value, options),
          record: (_, began) => history.add('collection put', began, { writes: [putOf(slot, value)] }),
          doubt: (began) => history.doubtEach('collection put', began, [putOf(slot, value)]),
          summarize: () => 'done',
        });
      },
    },
    'collection delete': {
      ...common,
      draw(actor) {
        const slot = actor.slot([DOCUMENTS]);
        return call({
          identity: `collection delete ${slot.name}`,
          send: (options) => peopleOf(actor.db).delete(documentId(slot), options),
          record: (_, began) => history.addDeletion('collection delete', began, [slot]),
          doubt: (began) => history.doubtEach('collection delete', began, [deleteOf(slot)]),
          summarize: () => 'done',
        });
      },
    },
    'collection update': {
      ...common,
      draw(actor) {
        const slot = actor.slot([DOCUMENTS]);
        const runs = new Map<string, Claims>();
        const compute = (current: Document | undefined): Document => {
          const value = actor.document(slot);
          runs.set(tokenOf(value), { reads: [sawValue(slot, current)], writes: [putOf(slot, value)] });
          return value;
        };
        return call({
          identity: `collection update ${slot.name}`,
          send: (options) => peopleOf(actor.db).update(documentId(slot), compute, options),
          record(value, began) {
            const claims = value && runs.get(tokenOf(value));
            if (claims !== undefined) history.add('collection update', began, claims);
            else
              history.expect(
                false,
                'lost write',
                `collection update of ${slot.name} returned ${value?.id}, which it had not computed`,
              );
          },
          doubt: (began) => history.doubt('collection update', began, () => [...runs.values()]),
          summarize: (value) => value && tokenOf(value),
        });
      },
    },
  };
}

export function collections(world: World): Feature {
  const { history } = world;
  const verify = async (label: string, db: RingkeepClient): Promise<void> => {
    const { problems } = await peopleOf(db).verify();
    history.expect(
      problems.length === 0,
      'wrong index',
      `${label} verify found ${problems.map(({ message }) => message).join('; ')}`,
    );
  };
  return {
    start: (actor) =>
      peopleOf(actor.db)
        .buildIndexes()
        .then(() => undefined),
    writers: writers(world),
    actions: {
      find: {
        weight: 3,
        mayFail: ['INDEX_NOT_READY'],
        async run(actor) {
          const [lookup, began] = [drawLookup(actor, ['email', 'city', 'tags']), performance.now()];
          const found = await collect(peopleOf(actor.db).find(lookup.index, lookup.value));
          history.addEach(`find in ${lookup.index}`, began, sawMatches(lookup, found));
        },
      },
      'unique values': {
        weight: 1,
        mayFail: ['VIEW_GONE'],
        async run({ db }) {
          const snapshot = await db.snapshot();
          const documents = snapshot.keyspace<Document>(DOCUMENTS.keyspace).scan(DOCUMENTS.prefix);
          const emails = (await collect(documents).finally(() => snapshot.close())).flatMap(
            ({ value }) => value.email ?? [],
          );
          history.expect(
            new Set(emails).size === emails.length,
            'wrong index',
            `the unique index allowed ${emails}`,
          );
        },
      },
      'verify and rebuild': {
        weight: 0.5,
        isExclusive: true,
        async run({ db }) {
          await verify('concurrent', db);
          await peopleOf(db).dropIndex('tags');
          await peopleOf(db).buildIndexes();
        },
      },
    },
    async inspect({ label, db, isMoment }) {
      if (isMoment) await verify(label, db);
    },
    finish: ({ db }) => verify('final', db),
  };
}
