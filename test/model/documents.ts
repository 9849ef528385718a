/** The model of the collection's indexes: which documents a lookup must return. */
import type { Collection, RingkeepClient, ScannedEntry } from '../../src/client/index.ts';
import { type Actor, CITIES, DOCUMENT_TAGS, EMAILS } from './actor.ts';
import { type Read, sawValue } from './history.ts';
import { COLLECTION, DOCUMENTS, type Document, documentId, slotsOf } from './keys.ts';

const INDEXES = {
  email: { on: 'email', unique: true, ignoreCase: true },
  city: { on: 'city', ignoreCase: true },
  tags: { on: 'tags', each: true },
};
const VALUES = { email: EMAILS, city: CITIES, tags: DOCUMENT_TAGS };

/** A lookup of one value in the index of the field with the same name. */
export interface Lookup {
  readonly index: keyof typeof INDEXES;
  readonly value: string;
}

export function peopleOf(db: RingkeepClient): Collection<Document> {
  return db.collection<Document>(COLLECTION, { indexes: INDEXES });
}

export function drawLookup(actor: Actor, indexes: readonly Lookup['index'][]): Lookup {
  const index = actor.pick(indexes);
  return { index, value: actor.pick(VALUES[index]) };
}

/** Returns the state that a lookup shows for each document: a match that was returned, or no match. */
export function sawMatches({ index, value }: Lookup, found: readonly ScannedEntry<Document>[]): Read[] {
  return slotsOf(DOCUMENTS).flatMap((slot): Read[] => {
    const matches: Read['accepts'] = ({ content }) =>
      content !== null && [(content.value as Document)[index]].flat().includes(value);
    const own = found
      .filter(({ key }) => key === documentId(slot))
      .map((entry) => sawValue(slot, entry.value));
    if (own.length === 0)
      return [{ slot, saw: `no match for ${value}`, accepts: (state) => !matches(state) }];
    return own.map(({ saw, accepts }) => ({
      slot,
      saw: `${saw} as a match for ${value}`,
      accepts: (state) => matches(state) && accepts(state),
    }));
  });
}
