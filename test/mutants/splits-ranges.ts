/** Deliberate bugs in how scans, watches, the near cache, consumer groups and exports follow a split. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const SPLIT_RANGE_MUTANTS: readonly Mutant[] = [
  {
    name: 'the halves of a scan start over',
    breaks: ['G2'],
    edits: [{ in: 'partitionPages', variable: 'cursor', to: 'NO_BYTES' }],
    test: 'continues both halves of a scan at its cursor',
  },
  {
    name: 'an empty page ends a scan',
    breaks: ['G2'],
    edits: [{ in: 'partitionPages', variable: 'isLast', to: '$ || page.rows.length === 0' }],
    test: 'does not take an empty page for the end',
  },
  {
    name: 'a watch token passes a split before the caller has taken the earlier changes',
    breaks: ['G2'],
    edits: [{ in: 'WatchBuffer.advance', variable: 'hasEnded', to: 'source.halves.length > 0' }],
    test: 'forks a position only when the caller has taken all changes before the split',
  },
  {
    name: "a watch's initial scan forks before it has reached the split",
    breaks: ['G2'],
    edits: [{ in: 'WatchFeed.nextInitialItems', call: 'unlessSplit', to: 'this.#nextPage(cursor)' }],
    test: 'asks the parent for the changes before a split',
  },
  {
    name: 'a reply that stops at a split counts as the end of the log',
    breaks: ['G2'],
    edits: [{ in: 'upToDateTimeAfter', read: 'more', to: 'false' }],
    test: 'is not current after a reply that stops at a split',
  },
  {
    name: "the near cache trusts a parent's watch for a key that has moved",
    breaks: ['G2'],
    edits: [{ in: 'CacheState.endFetch', read: 'result.partition', to: 'subscription.partition' }],
    test: 'does not store a result from a partition that a split created during the get',
  },
  {
    name: "a group stores a child's offset after its parent's",
    breaks: ['G12'],
    edits: [{ in: 'Ownership.passSplit', variable: 'existing', to: '(await this.store(offset), $)' }],
    test: 'first offset in one transaction with its parent',
  },
  {
    name: 'a group reads a child before it has reached the split',
    breaks: ['G12'],
    edits: [{ in: 'readPhase', variable: 'hasPassed', to: 'true' }],
    test: 'reads a child only after the handlers of the changes before its split',
  },
  {
    name: "a group's reset passes the splits in place of the readers",
    breaks: ['G12'],
    edits: [{ in: 'resetOffsets', variable: 'modulus', to: 'offset.modulus' }],
    test: 'starts no child at a reset while its parent handles an older change',
  },
  {
    name: 'the bulk loader resends the values of a request that has taken effect',
    breaks: ['G4'],
    edits: [{ in: 'asCoalescedReceipt', call: 'isProbeReply', to: 'true' }],
    test: 'of the bulk loader is probed after a lost',
  },
  {
    name: 'the keys of offsets depend on the current count',
    breaks: ['G12'],
    edits: [{ in: 'partitionKeys', variable: 'modulus', to: 'context.cluster.partitions' }],
    test: 'finds the offsets from before a split under their old keys',
  },
  {
    name: 'an export resumes with the current count',
    breaks: ['G2'],
    edits: [{ in: 'pagesFrom', variable: 'partitions', to: 'cluster.partitions' }],
    test: 'resumes an export with the partition count at which it began',
  },
];
