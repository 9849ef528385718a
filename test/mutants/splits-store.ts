/** Deliberate bugs in what a replica shows and deletes after a split. */
import type { Edit } from './edits.ts';
import type { Mutant } from './mutant.ts';

const PROBE = 'a probe reports the split for a moved key';
const SPACE = 'gives the disk space back and halves the replica';
const SALVAGE = 'a salvage keeps a split, and purges again';

function mutant(name: string, breaks: Mutant['breaks'], edit: Edit, test: string): Mutant {
  return { name, breaks, edits: [edit], test };
}

/** A part of list.ts. */
export const SPLIT_STORE_MUTANTS: readonly Mutant[] = [
  mutant(
    'a get reports a purged key as absent',
    ['G2'],
    { in: 'Machine.owns', returns: 'true' },
    'checks ownership when the store answers',
  ),
  mutant(
    'a probe ignores a decided split',
    ['G2'],
    { in: 'QuorumReads.onProbe', call: 'owns', to: 'true' },
    PROBE,
  ),
  mutant(
    'a probe ignores an undecided split',
    ['G2'],
    { in: 'PendingKeys.lastIndexOf', variable: 'isMoved', to: 'false' },
    PROBE,
  ),
  mutant(
    'a purge begins before the store has the split',
    ['G1'],
    { in: 'Purge.tick', read: 'appliedIndex', to: 'Infinity' },
    'begins only after the store has the split',
  ),
  mutant(
    'a purge counts for a later split too',
    ['G2'],
    { in: 'Purge.clear', variable: 'isAbandoned', to: '() => false' },
    'starts again if a second split overtakes it',
  ),
  mutant(
    'a purge compacts all tables of its replica',
    ['G7'],
    { in: 'Purge.tick', variable: 'clientValues', to: 'storeRange(partition, machine.generation)' },
    'clears one table at a time',
  ),
  mutant(
    'a purge does not compact',
    ['G7'],
    { in: 'Removals.removeSelected', call: 'reclaimer.compact', to: 'null' },
    SPACE,
  ),
  mutant(
    'a purge leaves its garbage in the value log',
    ['G7'],
    { in: 'Collector.requestBytes', returns: 'undefined' },
    SPACE,
  ),
  mutant(
    'a leader expires moved keys',
    ['G2'],
    { in: 'Expiry.propose', call: 'owns', to: 'true' },
    'the leader proposes no expiry of a moved key',
  ),
  mutant(
    'the expiry of a moved key is applied',
    ['G2'],
    { in: 'Machine.decide', variable: 'owned', to: 'command.due' },
    'an entry that expires a moved key shows no deletion',
  ),
  mutant(
    'a scrub hashes moved keys',
    ['G8'],
    { in: 'Scrubber.hashPage', call: 'isMovedRow', to: 'false' },
    'a scrub agrees with the replicas that have finished their purge',
  ),
  mutant(
    'a page shows moved keys',
    ['G2'],
    { in: 'selectOwned', call: 'isMovedRow', to: 'false' },
    'lacks the moved keys before the purge too',
  ),
  mutant(
    'a page of moved keys ends its range',
    ['G2'],
    { in: 'selectOwned', read: 'more', to: '($ && rows.length > 0)' },
    'gives an empty page that is not the end',
  ),
  mutant(
    'a waiting page is read after its modulus has ended',
    ['G2'],
    { in: 'scanUnlocked', read: 'ownership.modulus', to: '0' },
    'is refused if its modulus has ended by the time',
  ),
  mutant(
    'a watch that stops at a split seems current',
    ['G2'],
    { in: 'Watches.reply', variable: 'isSplit', to: 'false' },
    'sets more in a reply that stops at the split',
  ),
  mutant(
    'a watch gets the other half of the changes before a split',
    ['G2'],
    { in: 'Watches.withinModulus', returns: 'decided' },
    'gets only its own half of the changes',
  ),
  mutant(
    'a salvage trusts the stored splits',
    ['G8'],
    { in: 'salvageOwnership', returns: 'stored' },
    SALVAGE,
  ),
];
