/** More calls of a collection: `putMany`, `ifAbsent`, and lookups in pages and in another case. */
import { BulkError, type DocumentResult, type FoundEntry } from '../../../src/client/index.ts';
import { call } from '../calls.ts';
import { drawLookup, peopleOf, sawMatches } from '../documents.ts';
import { sawEntry } from '../history.ts';
import { DOCUMENTS, type Document, documentId, type Slot } from '../keys.ts';
import { putOf } from '../operations.ts';
import { collect, type Feature, isInDoubt, type World } from '../world.ts';

const PAGE_DOCUMENTS = 2;

function effectOf(slot: Slot, value: Document, ifAbsent: boolean, applied: boolean) {
  return {
    reads: ifAbsent ? [sawEntry(slot, applied ? undefined : {})] : [],
    writes: applied || !ifAbsent ? [putOf(slot, value)] : [],
  };
}

function resultsOf(error: unknown): readonly DocumentResult[] {
  if (error instanceof BulkError) return error.results;
  throw error;
}

export function collectionBatches({ history }: World): Feature {
  return {
    writers: {
      'collection put if absent': {
        weight: 2,
        accepts: ['idempotencyKey', 'ifFence'],
        mayFail: ['UNIQUE_VIOLATION'],
        draw(actor) {
          const slot = actor.slot([DOCUMENTS]);
          const value = actor.document(slot);
          return call({
            send: (options) =>
              peopleOf(actor.db).put(documentId(slot), value, { ...options, ifAbsent: true }),
            record: ({ applied }, began) =>
              history.add('collection put if absent', began, effectOf(slot, value, true, applied)),
            doubt: (began) =>
              history.doubt('collection put if absent', began, () => [effectOf(slot, value, true, true)]),
            summarize: (receipt) => receipt,
          });
        },
      },
      'collection putMany': {
        weight: 1,
        accepts: [],
        draw(actor) {
          const [slots, ifAbsent] = [actor.slots(6, [DOCUMENTS]), actor.chance(0.5)];
          const entries = slots.map((slot) => [documentId(slot), actor.document(slot)] as const);
          const doubt = (at: number, began: number): void =>
            history.doubt('collection putMany', began, () => [
              effectOf(slots[at]!, entries[at]![1], ifAbsent, true),
            ]);
          return call({
            send: () => peopleOf(actor.db).putMany(entries, { ifAbsent }).catch(resultsOf),
            record(results, began) {
              for (const [at, result] of results.entries()) {
                if (result.ok)
                  history.add(
                    'collection putMany',
                    began,
                    effectOf(slots[at]!, entries[at]![1], ifAbsent, result.receipt.applied),
                  );
                else if (isInDoubt(result.error)) doubt(at, began);
              }
              for (const result of results)
                if (!result.ok) actor.tolerating(['UNIQUE_VIOLATION'])(result.error);
            },
            doubt(began) {
              for (const at of slots.keys()) doubt(at, began);
            },
          });
        },
      },
    },
    actions: {
      'find in pages': {
        weight: 2,
        async run(actor) {
          const [lookup, began] = [drawLookup(actor, ['email', 'city']), performance.now()];
          const range = {
            prefix: [lookup.value.toUpperCase()],
            limit: PAGE_DOCUMENTS,
            reverse: actor.chance(0.5),
          };
          const found: FoundEntry<Document>[] = [];
          for (let pages = 0; found.length === pages * PAGE_DOCUMENTS; pages++)
            found.push(
              ...(await collect(
                peopleOf(actor.db).findRange(lookup.index, { ...range, after: found.at(-1)?.cursor }),
              )),
            );
          const keys = found.map(({ key }) => key);
          history.expect(
            new Set(keys).size === keys.length,
            'wrong index',
            `pages have repeated a key: ${keys}`,
          );
          history.addEach(`pages of ${lookup.index}`, began, sawMatches(lookup, found));
        },
      },
    },
  };
}
