/** Deliberate bugs of backups across splits (docs/internals/backup.md). */
import { WRONG_RESTORE } from './backups.ts';
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const SPLIT_BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: "a restore includes a child's entries without the parent's before the split",
    breaks: ['G11'],
    edits: [{ in: 'Frontier.addChild', variable: 'links', to: '[]' }],
    test: 'restores no write of a child without the',
    simulation: 'backupsOfSplitTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: "a restore judges a child's changes by the log of its ancestor",
    breaks: ['G11'],
    edits: [{ in: 'RestoredState.addRows', property: 'fingerprint', to: 'image' }],
    test: 'restores no write of a child without the',
    simulation: 'backupsOfSplitTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'the copy of a split partition leaves the child out',
    breaks: ['G11'],
    edits: [{ in: 'SlicePages.readPage', property: 'next', to: 'null' }],
    test: 'stores no key again because a split has moved it',
    simulation: 'backupsOfSplits',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a node with a child keeps no log for the archive',
    breaks: ['G11'],
    edits: [
      {
        in: 'ArchiveRetention.wanted',
        read: 'usable',
        to: '($ && partition < 2) || (floors.clear(), false)',
      },
    ],
    test: 'has no gap if the service is down during several splits',
    simulation: 'backupsOfSplits',
    reason: /without a cause: history_lost/,
  },
];
