/** Deliberate bugs in the path of a write: acknowledgements, retries, outcomes, conditions and bounds. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'a write is acknowledged at quorum when its leader has it',
    breaks: ['G1', 6],
    edits: [
      // The SDK's puts at quorum are plain, and would otherwise bypass `submit`.
      { in: 'WritePath.acceptsPlain', returns: 'false' },
      { in: 'WritePath.submit', variable: 'acksEarly', to: '$ || (isBlind(command) && id.sessionTime > 0)' },
      { in: 'WritePath.succeed', first: "if (durability === 'leader') durability = arguments[0].ack" },
    ],
    simulation: 'splits',
    reason: /invariant 6/,
  },
  {
    name: 'a leader acknowledgement does not wait for the fsync',
    breaks: ['G3'],
    edits: [
      { in: 'WritePath.acknowledgeEarly', read: 'durableIndex', to: 'Infinity' },
      { in: 'WritePath.assertMayAcknowledgeEarly', returns: 'undefined' },
    ],
    simulation: 'splits',
    reason: /which is not durable there/,
  },
  {
    name: 'writes at leader that are lost are not counted',
    breaks: ['G3'],
    edits: [{ in: 'Follower.logLostWrites', returns: 'undefined' }],
    test: 'counts as lost the writes that it acknowledged early as leader, and none as a follower',
  },
  {
    name: 'deduplication is off',
    breaks: ['G4', 11],
    edits: [{ in: 'DedupTable.lookup', variable: 'seen', to: 'undefined' }],
    test: 'lets a request take effect once and gives a retry',
  },
  {
    name: 'a session is opened however old its time is',
    breaks: ['G4', 11],
    edits: [{ in: 'DedupTable.lookup', read: 'windowMs', to: 'Infinity' }],
    test: 'opens a session only with a session time of less',
  },
  {
    name: 'a retry has a new request id',
    breaks: ['G4'],
    edits: [
      {
        in: 'OperationRunner.applyDecision',
        call: 'park',
        to: 'operation.sequence !== 0 && this.#windows.renew(operation), $',
      },
    ],
    test: 'carries the same request id, and takes effect once',
    simulation: 'crashes',
    reason: /invariant 11/,
  },
  {
    name: 'a call gives up its record as soon as it is sent',
    breaks: ['G1', 'G4'],
    edits: [{ in: 'PlainRecord.asRequest', call: 'endPlainRequest', to: '$, this.release()' }],
    test: 'keep their bytes for a retry while other calls reuse memory',
    simulation: 'crashes',
    reason: /invariant 1[01]/,
  },
  {
    name: 'the record of a write at all has the client id of the other writes',
    breaks: ['G4'],
    edits: [{ in: 'writePlainAttempt', read: 'clientId.length', to: '0' }],
    test: 'say the same as ordinary requests, with the same results',
  },
  {
    name: 'a put with a fence is sent as a plain put',
    breaks: ['G2'],
    edits: [{ in: 'hasPlainOptions', first: 'if (options?.ifFence) return true;' }],
    test: 'has the fields of the ordinary spec of its call',
  },
  {
    name: 'an idempotency key is forgotten',
    breaks: ['G4', 11],
    edits: [{ in: 'applyRequest', call: 'current', to: 'null' }],
    simulation: 'plain',
    reason: /committed is|invariant 11|invariant 6/,
  },
  {
    name: 'the totals of sub-counters are added before all are closed',
    breaks: ['G4', 11],
    edits: [
      { in: 'HomeCounters.fold', read: 'partitions.length', to: 'Math.max(1, salted.finalValues.size)' },
    ],
    test: 'continues at the next leader, which finds a closed sub-counter',
  },
  {
    name: 'a deposed leader reports not applied for a write that it had appended',
    breaks: ['G5', 11],
    edits: [
      { in: 'WritePath.end', read: 'fail', to: "(handle) => this.#refuse(handle, 'INTERNAL', 'deposed')" },
    ],
    simulation: 'splits',
    reason: /invariant 11: .* was told not_applied/,
  },
  {
    name: 'a router reports a write whose connection broke as not applied',
    breaks: ['G5', 11],
    edits: [{ in: 'Dispatcher.onLost', call: 'isWrite', to: 'false' }],
    test: 'leaves a sent write unknown and a read not applied when its connection breaks',
  },
  {
    name: 'a write that may have been applied is reported as not applied',
    breaks: ['G5'],
    edits: [{ in: 'Operation.outcome', read: 'maybeApplied', to: 'false' }],
    test: 'is unknown if one attempt was lost',
    simulation: 'sdkTransactions',
    reason: /invariant 11/,
  },
  {
    name: 'a version condition accepts any version',
    breaks: ['G2'],
    edits: [{ in: 'conditionHolds', read: 'condition.version', to: 'current.version' }],
    test: 'decides and stores the same as a simple model, whenever the store answers',
  },
  {
    name: 'a batch applies some writes although a condition fails',
    breaks: ['G2'],
    edits: [{ in: 'applyBatch', read: 'result.kind', to: "$ === 'condition' ? 'applied' : $" }],
    test: 'decides and stores the same as a simple model, whenever the store answers',
  },
  {
    name: 'a fence passes regardless of the holder of the lock',
    breaks: ['G2'],
    edits: [
      {
        in: 'encodeItems',
        call: 'fenceChecks',
        to: "$.map((check) => ({ ...check, condition: { kind: 'CONDITION_NONE', version: 0 } }))",
      },
    ],
    test: 'holds no longer than the lock, even if no other holder has taken it',
  },
  {
    name: 'a partition keeps any number of sessions',
    breaks: ['G9'],
    edits: [{ in: 'DedupTable.lookup', read: 'sessionsMax', to: 'Infinity' }],
    test: 'refuses a session beyond the bound',
  },
  {
    name: 'a request that is refused with OVERLOADED is still forwarded',
    breaks: ['G9'],
    edits: [
      { in: 'ServerRequestStream.dispatch', call: 'overloaded', to: 'accepted.push(request), $' },
      {
        in: 'StreamAdmission.resumeLane',
        call: 'expired.push',
        to: '$, resumed.requests.push({ ...request, timeLeftMs: 0 })',
      },
    ],
    test: 'hands over at most twice the credit',
  },
  {
    name: 'a direct client does not ask nodes for the topology',
    breaks: ['G10'],
    edits: [{ in: 'TopologyWatch.onTopology', call: 'addresses', to: '[]' }],
    test: 'keeps working when all routers are gone, for old clients and for new ones that know only nodes',
  },
];
