/**
 * Draws the function of a transaction: reads of any kind, writes in all keyspaces and in the collection, and reads of
 * its own writes. `db.transaction` and the completions of messages run such programs.
 */
import type { Transaction } from '../../src/client/index.ts';
import type { Actor } from './actor.ts';
import { drawLookup, peopleOf, sawMatches } from './documents.ts';
import { ABSENT, type Read, sawEntry, sawValue, type Write } from './history.ts';
import { DOCUMENTS, documentId, type Slot, SPACES, type Space, ttlOf } from './keys.ts';
import { deleteOf, incrementOf, putOf, seemsCountable } from './operations.ts';
import { drawQuery, optionsOf, sawRows } from './ranges.ts';
import { collect } from './world.ts';

/** The error codes with which a program may be refused. */
export const PROGRAM_REFUSALS = ['NOT_A_COUNTER', 'UNIQUE_VIOLATION'];

/** The reads and writes of one run of a program. */
export interface Claims {
  readonly reads: Read[];
  readonly writes: Write[];
}

/** Returns the keyspace of a space as a part of a transaction. */
export function spaceIn({ db }: Actor, tx: Transaction, { keyspace }: Space): Transaction {
  return keyspace === '' ? db.within(tx) : tx.keyspace(keyspace);
}

/** Reads in a transaction, and returns the claims. */
type Reader = (tx: Transaction) => Promise<Read[]>;

function drawReader(actor: Actor, slot: Slot): Reader {
  const { space, key } = slot;
  const kind = actor.pick(['get', 'get', 'getMany', 'scan', 'find']);
  if (kind === 'get') return async (tx) => [sawEntry(slot, await spaceIn(actor, tx, space).getEntry(key))];
  if (kind === 'getMany') {
    const slots = actor.slots(3, [space]);
    return async (tx) => {
      const values = await spaceIn(actor, tx, space).getMany(slots.map((each) => each.key));
      return slots.map((each, at) => sawValue(each, values[at]));
    };
  }
  if (kind === 'find' && space === DOCUMENTS) {
    const lookup = drawLookup(actor, ['email', 'city']);
    return async (tx) =>
      sawMatches(lookup, await collect(peopleOf(actor.db).within(tx).find(lookup.index, lookup.value)));
  }
  const query = drawQuery(actor, space, actor.chance(0.9) ? slot.tag : undefined);
  return async (tx) => {
    const rows = await collect(spaceIn(actor, tx, space).scan(query.prefix, optionsOf(query)));
    return sawRows(actor.world.history, 'scan in a transaction', query, rows);
  };
}

function write(actor: Actor, tx: Transaction, slot: Slot, type: string): Write {
  const [keyspace, value, life] = [spaceIn(actor, tx, slot.space), actor.document(slot), actor.life()];
  if (slot.space === DOCUMENTS) {
    const people = peopleOf(actor.db).within(tx);
    if (type === 'delete') people.delete(documentId(slot));
    else people.put(documentId(slot), value);
    return type === 'delete' ? { ...deleteOf(slot), skipsAbsent: true } : putOf(slot, value);
  }
  if (type === 'delete') {
    keyspace.delete(slot.key);
    return deleteOf(slot);
  }
  if (type === 'increment') {
    keyspace.increment(slot.key, 5, ttlOf(life));
    return incrementOf(slot, 5, life);
  }
  keyspace.put(slot.key, value, ttlOf(life));
  return putOf(slot, value, life);
}

/** Draws a program. Each of its runs writes new values, so that the journal shows which run has taken effect. */
export function drawProgram(parent: Actor): (tx: Transaction) => Promise<Claims> {
  const actor = parent.fork();
  const slots = actor.slots(4, SPACES);
  const readers = actor.some([...slots, actor.slot(SPACES)], 2).map((slot) => drawReader(actor, slot));
  // The value of the first put identifies the changes of the other writes.
  const types = slots.map((slot, at) => {
    const countable = slot.space !== DOCUMENTS && seemsCountable(actor, slot);
    return at === 0 ? 'put' : actor.pick(['put', 'delete', countable ? 'increment' : 'put']);
  });
  const [first] = slots;
  const rereads = first!.space !== DOCUMENTS && !types.includes('increment') && actor.chance(0.4);
  const query = drawQuery(actor, first!.space, first!.tag);
  return async (tx) => {
    const reads = (await Promise.all(readers.map((read) => read(tx)))).flat();
    const writes = slots.map((slot, at) => write(actor, tx, slot, types[at]!));
    await actor.world.faults?.disturb(actor.db, 'committing');
    if (!rereads) return { reads, writes };
    const { history } = actor.world;
    const rows = await collect(spaceIn(actor, tx, first!.space).scan(query.prefix, optionsOf(query)));
    for (const read of sawRows(history, 'scan of own writes', query, rows)) {
      const own = writes.find(({ slot }) => slot === read.slot);
      if (own === undefined) reads.push(read);
      else
        history.expect(
          read.accepts({ content: own.next(ABSENT) ?? null, version: 0 }),
          'wrong read',
          `a transaction saw ${read.saw} after its own ${own.type} of ${read.slot.name}`,
        );
    }
    return { reads, writes };
  };
}
