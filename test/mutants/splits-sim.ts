/** Deliberate bugs of splits that show the simulation's checks working. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const SPLIT_SIMULATION_MUTANTS: readonly Mutant[] = [
  {
    name: 'in a simulated split, a copy gets uncommitted entries',
    breaks: [2],
    edits: [{ in: 'LogSender.lastIndexFor', returns: 'this.#replica.log.lastIndex' }],
    simulation: 'resharding',
    reason: /split invariant 1/,
  },
  {
    name: 'in a simulated split, a child repeats the client id of its parent',
    breaks: ['G4', 11],
    edits: [{ in: 'SequenceWindows.derivedClientId', returns: 'NO_BYTES' }],
    simulation: 'resharding',
    reason: /invariant (6|10|11)/,
  },
  {
    name: 'in a simulated split, a purge deletes nothing',
    breaks: ['G7'],
    edits: [{ in: 'Purge.clear', call: 'isMovedRow', to: 'false' }],
    simulation: 'resharding',
    reason: /has not purged/,
  },
];
