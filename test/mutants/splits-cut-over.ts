/** Deliberate bugs of the copy, the cut-over and the start of a child. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const SPLIT_CUT_OVER_MUTANTS: readonly Mutant[] = [
  {
    name: 'a child is fed entries that its parent has not committed',
    breaks: [2],
    edits: [{ in: 'LogSender.lastIndexFor', returns: 'this.#replica.log.lastIndex' }],
    test: 'gets no entry that the parent has not committed',
  },
  {
    name: 'a parent splits before its child has the whole log',
    breaks: [6],
    edits: [{ in: 'Splitter.flush', variable: 'copiedIndex', to: 'Infinity' }],
    test: 'waits until every replica of the child has the whole log',
  },
  {
    name: 'a new leader overlooks an undecided split',
    breaks: [6],
    edits: [{ in: 'Replica.readLastModulus', returns: 'this.modulus' }],
    test: 'stops a new leader with an undecided split',
  },
  {
    name: 'the promises of copies count as evidence of a child’s voters',
    breaks: [8],
    edits: [{ in: 'stepRebuild', variable: 'promises', to: '[...reports.values()]' }],
    test: 'takes the voters from the split entry',
  },
  {
    name: 'a child reuses versions after a recovery has committed its split',
    breaks: [18],
    edits: [{ in: 'recoverWithParent', returns: 'false' }],
    test: 'skips the versions of lost leaders',
  },
  {
    name: 'a child starts in an epoch that a leader of its parent may have',
    breaks: [1],
    edits: [{ in: 'adoptOrigin', call: 'recordPromise', to: 'undefined' }],
    test: 'has an epoch above the promise of the replica that reports the split',
  },
];
