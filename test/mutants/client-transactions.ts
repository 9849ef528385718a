/** Deliberate bugs in the SDK's side of transactions and cluster snapshots, which seeds must catch. */
import type { Mutant } from './mutant.ts';

const INCONSISTENT = /not strictly serializable|the accounts in .* sum to|an audit has seen/;

/** A part of list.ts. */
export const CLIENT_TRANSACTION_MUTANTS: readonly Mutant[] = [
  // At most one attempt takes effect.
  {
    name: 'a commit with an unknown outcome counts as a conflict',
    breaks: ['G5', 'G11'],
    edits: [
      {
        in: 'Run.commit',
        call: 'requests.commit',
        to: "$.catch((error) => error.outcome === 'unknown' ? { items: [], transaction: { conflict: { ...items[0], reason: 'written' } } } : Promise.reject(error))",
      },
    ],
    simulation: 'sdkTransactions',
    reason: /invariant 11|commits again only after a refusal/,
  },
  {
    name: 'the members of a coalesced commit with an unknown outcome commit alone',
    breaks: ['G5', 'G11'],
    edits: [{ in: 'CommitCoalescer.run', read: 'outcome', to: "$ === 'unknown' ? 'not_applied' : $" }],
    simulation: 'sdkTransactions',
    reason: /invariant 11/,
  },
  {
    name: 'a coalesced commit has a member that writes what another has read',
    breaks: ['G11'],
    edits: [
      { in: 'CoalescedCommit.tryAdd', call: 'read.has', to: 'false' },
      { in: 'CoalescedCommit.tryAdd', call: 'read.some', to: 'false' },
    ],
    simulation: 'sdkTransactions',
    reason: INCONSISTENT,
  },
  // Markers.
  {
    name: 'a transaction writes no marker of its idempotency key',
    breaks: ['G4'],
    edits: [{ in: 'Marker.write', returns: 'undefined' }],
    simulation: 'sdkTransactions',
    reason: /the calls with the idempotency key/,
  },
  {
    name: 'a commit does not require that its marker is still absent',
    breaks: ['G4'],
    edits: [
      {
        in: 'commitSpec',
        first:
          "transact.reads = transact.reads.filter(({ key }) => !Buffer.from(key).includes('@transaction:'))",
      },
    ],
    simulation: 'sdkTransactions',
    reason: /the calls with the idempotency key/,
  },
  // Results and errors come from a consistent state.
  {
    name: 'a transaction without writes is validated in only one partition',
    breaks: ['G11'],
    edits: [{ in: 'TransactionRequests.validate', call: 'conflicts.find', to: 'conflicts[0]' }],
    simulation: 'sdkTransactions',
    reason: INCONSISTENT,
  },
  {
    name: 'a validation without an answer counts as passed',
    breaks: ['G11'],
    edits: [{ in: 'Run.validate', call: 'requests.validate', to: '$.catch(() => null)' }],
    simulation: 'sdkTransactions',
    reason: INCONSISTENT,
  },
  {
    name: "the error of a transaction's function is passed on without a validation",
    breaks: ['G11'],
    edits: [{ in: 'Run.onBodyError', variable: 'conflict', to: 'null' }],
    simulation: 'sdkTransactions',
    reason: /an audit has seen/,
  },
  {
    name: 'a transaction does not record the ranges that it scans',
    breaks: ['G11'],
    edits: [{ in: 'Attempt.scanContext', call: 'record', to: 'undefined' }],
    simulation: 'sdkTransactions',
    reason: INCONSISTENT,
  },
  {
    name: "a transaction's scan omits its own writes",
    breaks: ['G11'],
    edits: [{ in: 'Attempt.scanContext', call: 'patchPage', to: 'page' }],
    simulation: 'sdkTransactions',
    reason: INCONSISTENT,
  },
  {
    name: "a commit leaves its keys in the client's near cache",
    breaks: [12],
    edits: [{ in: 'TransactionRequests.commit', call: 'invalidate', to: 'undefined' }],
    simulation: 'cachedTransactions',
    reason: /cache-client .* after its own write/,
  },
  // The holds and patches of snapshots.
  {
    name: 'a snapshot releases each node as soon as it is held',
    breaks: ['G11'],
    edits: [
      {
        in: 'SnapshotTaker.capture',
        call: 'targets.map',
        to: `$.map(async (hold) => {
          const { view } = await hold;
          const { partitions } = await this.#step({ step: 'SNAPSHOT_RELEASE', partition: 0, view });
          for (const each of partitions) captured.set(each.partition, { ...each, view });
          return hold;
        })`,
      },
      { in: 'SnapshotTaker.capture', call: 'views.map', to: '[]' },
    ],
    simulation: 'sdkTransactions',
    reason: /^snapshot: /,
  },
  {
    name: "a snapshot's pages lack the locked parts of committed transactions",
    breaks: ['G11'],
    edits: [{ in: 'Views.readPage', call: 'patchPage', to: 'page' }],
    simulation: 'sdkTransactions',
    reason: /^snapshot: /,
  },
  {
    name: 'a snapshot adds the parts of transactions that have not committed',
    breaks: ['G11'],
    edits: [{ in: 'findUnfinishedParts', call: 'committed.has', to: 'true' }],
    simulation: 'sdkTransactions',
    reason: /^snapshot: /,
  },
  {
    name: 'a snapshot omits the sub-counters of a salted counter',
    breaks: ['G11'],
    edits: [{ in: 'SnapshotTaker.complete', variable: 'sum', to: '0n' }],
    simulation: 'saltedTransactions',
    reason: /^snapshot: /,
  },
];
