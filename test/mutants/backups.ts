/** Deliberate bugs of backups. Each removes one of the last two rules of docs/internals/transactions.md. */
import type { Mutant } from './mutant.ts';

const HYBRID_CLOCK_TEST = 'includes the same entries as the hybrid logical clock';

/** A part of list.ts. */
export const BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: 'the hybrid time of a commit ignores its votes',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.advancePartition', call: 'links.every', to: "step.kind === 'commit' || $" }],
    test: HYBRID_CLOCK_TEST,
  },
  {
    name: 'the hybrid time of a finish ignores its commit',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.advancePartition', call: 'links.every', to: "step.kind === 'finish' || $" }],
    test: HYBRID_CLOCK_TEST,
  },
  {
    name: 'a restore includes a commit although the archive lacks one of its parts',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.lacksFinish', returns: 'false' }],
    test: HYBRID_CLOCK_TEST,
  },
  {
    name: 'a restore drops the later finish entries of its commits',
    breaks: ['G11'],
    edits: [{ in: 'Frontier.includes', variable: 'commit', to: 'undefined' }],
    test: HYBRID_CLOCK_TEST,
  },
  {
    name: 'the cut of a backup has no patches',
    breaks: ['G11'],
    edits: [{ in: 'ClusterReader.cut', variable: 'rows', to: '[]' }],
    test: 'has the locked part of a transaction that committed before its cut',
  },
];
