/** Deliberate bugs of transactions, cluster snapshots and salted keys in a cluster whose partitions split. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const SPLIT_TRANSACTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'a range from before a split stays valid',
    breaks: ['G11'],
    edits: [{ in: 'findSplitConflict', returns: 'null' }],
    test: 'a range that was read before a split is invalid in',
  },
  {
    name: 'a splitting partition grants new locks',
    breaks: ['G11'],
    edits: [{ in: 'isHinderedBySplit', read: 'isSplitting', to: 'false' }],
    test: 'a splitting partition lets its locks finish',
  },
  {
    name: 'a parent prepares a moved key',
    breaks: ['G11'],
    edits: [{ in: 'isHinderedBySplit', variable: 'hasMoved', to: '() => false' }],
    test: 'a moved key is written in the child although',
  },
  {
    name: 'a home ignores its own split until its topology has it',
    breaks: ['G11'],
    edits: [{ in: 'knownMap', returns: 'partitionMap' }],
    test: 'a moved key is written in the child although',
  },
  {
    name: 'a duplicate commit is divided by the current count',
    breaks: ['G4'],
    edits: [{ in: 'Coordinator.onResult', variable: 'map', to: 'attempt.map' }],
    test: 'a commit that is retried after a split gets',
  },
  {
    name: 'a child takes an inherited commit for its own',
    breaks: ['G4'],
    edits: [{ in: 'Coordinator.onResult', variable: 'home', to: 'replica.partition' }],
    test: 'a commit that is retried after a split gets',
  },
  {
    name: 'a commit does not store its count',
    breaks: ['G4'],
    edits: [{ in: 'dividedBy', returns: 'result' }],
    test: 'a commit that is retried after a split gets',
  },
  {
    name: 'a child keeps the decisions of its parent',
    breaks: ['G11'],
    edits: [{ in: 'TransactionState.keepDecisionsOf', returns: 'undefined' }],
    test: 'and the child neither keeps nor delivers it',
  },
  {
    name: 'a finish writes a moved key in the parent',
    breaks: ['G11'],
    edits: [{ in: 'Machine.valuesFor', call: 'owns', to: 'true' }],
    test: 'a lock that outlives a lost split',
  },
  {
    name: 'a snapshot misses a child without a leader',
    breaks: ['G11'],
    edits: [{ in: 'SnapshotTaker.mapOf', call: 'slicesOf', to: '[]' }],
    test: 'uses no capture whose moduli do not fit one count',
    simulation: 'sdkTransactions',
    reason: /one view of each partition/,
  },
  {
    name: 'a leader inherits the salts of keys that it does not own',
    breaks: ['G1'],
    edits: [{ in: 'Salting.inherit', call: 'owns', to: 'true' }],
    test: 'owner keeps its salts after a split',
  },
  {
    name: 'a split leaves all salts on both sides',
    breaks: ['G1'],
    edits: [{ in: 'SaltSets.keepOwned', returns: 'undefined' }],
    test: 'owner keeps its salts after a split',
  },
  {
    name: 'a parent says whether the sub-counters of a moved counter are in use',
    breaks: ['G1'],
    edits: [{ in: 'SubCounters.replyAsHome', call: 'owns', to: 'true' }],
    test: 'a parent does not call the sub-counters of a moved counter unused',
  },
  {
    name: 'a child keeps the sub-counters of its parent',
    breaks: ['G1'],
    edits: [{ in: 'HomeCounters.usesSubCounter', call: 'includes', to: 'true' }],
    test: 'the row of a sub-counter that a child has inherited',
  },
];
