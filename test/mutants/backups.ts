/** Deliberate bugs of backups. Each removes a rule of docs/internals/backup.md. */
import type { Mutant } from './mutant.ts';

const HYBRID_CLOCK_TEST = 'includes the same entries as the hybrid logical clock';

/** The failure of a simulation whose restored keys differ from the ghost logs. */
export const WRONG_RESTORE = /a restore (lacks a|has a later) write/;

/** A part of list.ts. */
export const BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: 'the hybrid time of a commit ignores its votes',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.advancePartition', call: 'links.every', to: "step.kind === 'commit' || $" }],
    test: HYBRID_CLOCK_TEST,
    simulation: 'backupsOfTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'the hybrid time of a finish ignores its commit',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.advancePartition', call: 'links.every', to: "step.kind === 'finish' || $" }],
    test: HYBRID_CLOCK_TEST,
    simulation: 'backupsOfTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a restore includes a commit although the archive lacks one of its parts',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.lacksFinish', returns: 'false' }],
    test: HYBRID_CLOCK_TEST,
    simulation: 'backupsOfTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a restore drops the later finish entries of its commits',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.includes', variable: 'commit', to: 'undefined' }],
    test: HYBRID_CLOCK_TEST,
    simulation: 'backupsOfTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'the cut of a backup has no patches',
    breaks: ['G11'],
    edits: [{ in: 'ClusterReader.cut', variable: 'rows', to: '[]' }],
    test: 'has the locked part of a transaction that committed before its cut',
    simulation: 'backupsOfTransactions',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a backup is derived from an archive of another history than its base',
    breaks: ['G11'],
    edits: [{ in: 'ArchivedChanges.sort', read: 'junction.isOneHistory', to: 'true' }],
    test: 'a backup drops the undone writes of its base',
  },
  {
    name: "a derived backup leaves out the changes in its base's log",
    breaks: ['G11'],
    edits: [{ in: 'ArchivedChanges.sort', read: 'this.base.log', to: '$.slice(0, 0)' }],
    test: 'has the writes after the end of the archive',
  },
  {
    name: 'the service releases the entries that it has only read',
    breaks: ['G11'],
    edits: [{ in: 'LogFollower.read', property: 'archivedIndex', to: 'position.index' }],
    simulation: 'backupService',
    reason: /releases p\d/,
  },
  {
    name: 'a segment counts as stored although its write has failed',
    breaks: ['G11'],
    edits: [{ in: 'Archiver.storePending', call: 'repository.write', to: '$.catch(() => {})' }],
    simulation: 'backupService',
    reason: /releases p\d/,
  },
  {
    name: 'a restarted service begins a new chain',
    breaks: ['G11'],
    edits: [{ in: 'Archiver.open', variable: 'newest', to: 'undefined' }],
    simulation: 'backupService',
    reason: /without a cause: history_lost/,
  },
  {
    name: 'a segment has the time of its newest partition',
    breaks: ['G11'],
    edits: [{ in: 'LogFollower.take', call: 'minOf', to: 'maxOf(this.#progress.map(({ time }) => time))' }],
    simulation: 'backupService',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a stopping service archives nothing more',
    breaks: ['G11'],
    edits: [{ in: 'Archiver.finish', returns: '{ indexes: [], hasSubCounters: false }' }],
    simulation: 'backupService',
    reason: WRONG_RESTORE,
  },
  {
    name: 'a restore applies again what a second service has archived',
    breaks: ['G11'],
    edits: [
      {
        in: 'RestoredState.addPart',
        read: 'entry.index',
        to: '$ > (this.point.backup.cut[partition]?.index ?? 0) ? Infinity : 0',
      },
    ],
    test: 'restores no older value from a second service whose segment is listed later',
  },
  {
    name: 'a stopping service takes no backup although the archive has no base',
    breaks: ['G11'],
    edits: [{ in: 'finishArchive', variable: 'hasBase', to: 'true' }],
    simulation: 'backupService',
    reason: /no complete backup yet|a restore lacks a write/,
  },
  {
    name: 'pruning removes the files of a backup before its manifest',
    breaks: ['G11'],
    edits: [{ in: 'prune', variable: 'isCut', to: '(await repository.target.delete(namesOf(data)), $)' }],
    simulation: 'backupService',
    reason: /the target is damaged/,
  },
  {
    name: 'pruning removes the backup from which the kept moments begin',
    breaks: ['G11'],
    edits: [{ in: 'keptByRules', variable: 'older', to: 'backups' }],
    simulation: 'backupService',
    reason: /has lost the moments/,
  },
];
