/**
 * Plain and other writes that meet on one key. A leader leaves the byte path while a transaction holds a lock, so the run
 * also begins with a phase of such writes, before the features that use transactions start.
 */
import type { Actor } from '../actor.ts';
import { attempt, complete, writersOf } from '../calls.ts';
import { sawEntry } from '../history.ts';
import type { Feature, World } from '../world.ts';

/** The writers of a burst. Most puts and deletes have no condition, and so are plain, with or without a time to live. */
const BURST_WRITERS = ['put', 'put', 'put', 'put', 'delete', 'expire or persist'];
/** The other writers of the first phase. */
const OTHER_WRITERS = ['putMany or deleteMany', 'batch', 'increment', 'update'];
const ROUNDS = 12;

export function bytePath(world: World): Feature {
  const pickWriter = (actor: Actor, names: readonly string[]) =>
    new Map(writersOf(world)).get(actor.pick(names))!;

  /** Sends several writes and a get of one key at once. */
  async function burst(actor: Actor): Promise<void> {
    const [slot, began] = [actor.slot(), performance.now()];
    const calls = Array.from({ length: actor.between(2, 10) }, () =>
      pickWriter(actor, BURST_WRITERS).draw(actor, slot),
    );
    await Promise.all([
      ...calls.map(complete),
      actor
        .keyspace(slot.space)
        .getEntry(slot.key)
        .then((entry) => world.history.add('get in a burst', began, { reads: [sawEntry(slot, entry)] })),
    ]);
  }

  async function playRounds(actor: Actor): Promise<void> {
    for (let round = 0; round < (world.faults ? 1 : ROUNDS); round++)
      await Promise.all([burst(actor), attempt(actor, pickWriter(actor, OTHER_WRITERS))]);
  }

  return {
    async start(actor) {
      const clients = [world.connect(), world.connect({ mode: 'direct' })];
      await Promise.all(clients.map((db) => playRounds(actor.fork(db))));
    },
    actions: { 'burst on one key': { weight: 2, run: burst } },
  };
}
