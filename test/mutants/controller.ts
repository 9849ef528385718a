/**
 * Deliberate bugs of the controller: failover, changes of voters, and a topology store that is lost or rolled
 * back.
 */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const CONTROLLER_MUTANTS: readonly Mutant[] = [
  {
    name: 'an unknown outcome of the topology store counts as a success',
    breaks: ['G2', 1],
    edits: [{ in: 'StoreView.casResult', first: "if (outcome === 'unknown') outcome = 'ok'" }],
    test: 'the key stays busy until then',
  },
  {
    name: 'the winner is chosen by index alone',
    breaks: ['G1', 3],
    edits: [{ in: 'compareLogs', read: 'lastEpoch', to: '0' }],
    test: 'prefers a log that ends in a later epoch to a longer one',
  },
  {
    name: 'one answer to the Seals is enough',
    breaks: ['G1', 3],
    edits: [{ in: 'missingQuorum', variable: 'have', to: '$ > 0 ? Infinity : 0' }],
    simulation: 'splits',
    reason: /invariant 3/,
  },
  {
    name: 'the previous voters are not needed for a failover',
    breaks: ['G1', 3, 8],
    edits: [{ in: 'missingQuorum', read: 'previousVoters', to: '[]' }],
    test: 'elects no leader without a quorum of the previous voters',
  },
  {
    name: 'a reverted pair forgets the voters that were led',
    breaks: ['G1', 8],
    edits: [
      {
        in: 'nextVoterSets',
        first: 'if (sameSet(voters, record.previousVoters)) record = { ...record, led: false }',
      },
    ],
    test: 'lets voters with a past leader only be swapped or kept, and marks the set that is swapped in as led',
  },
  {
    name: 'one of two voters is elected alone while the other is only silent',
    breaks: ['G1'],
    edits: [{ in: 'hasLostOneOfTwo', call: 'health', to: "$ === 'healthy' ? 'healthy' : 'lost'" }],
    test: 'wait for a voter that is only silent',
  },
  {
    name: 'a rebuild needs one replica of each set that is named',
    breaks: ['G1', 8],
    edits: [{ in: 'findVoterSets', variable: 'have', to: '$ > 0 ? Infinity : 0' }],
    test: 'stays fenced, and names the missing nodes, until a quorum has reported',
  },
  {
    name: 'epochs are reserved above a stored record before its voters have reported',
    breaks: ['G1', 3],
    edits: [{ in: 'checkLoadedRecord', call: 'missingReports', to: "''" }],
    test: 'reserves no epoch above its records before a quorum has reported, however often it starts',
  },
  {
    name: 'a new cluster is formed of nodes that were started to join one',
    breaks: ['G1'],
    edits: [{ in: 'stepFormation', read: 'joins', to: 'false' }],
    test: 'is not formed from nodes that were started to join one, because the store may be lost and the others cut off',
  },
  {
    name: 'a planned change neither pauses the old leader nor asks for its log position',
    breaks: ['G7'],
    edits: [
      { in: 'isPrepareOverdue', read: 'prepareMs', to: '0' },
      {
        in: 'sendSeals',
        call: 'replicasToSeal',
        to: '$.filter(({ id }) => id !== state.change?.leader.replica)',
      },
      { in: 'awaitsOldLeader', returns: 'false' },
    ],
    test: 'reports that the old leader does not answer the Seal of a planned change',
  },
  {
    name: 'a plan of moves continues although its nodes have changed',
    breaks: [],
    edits: [{ in: 'sameGoal', returns: 'true' }],
    test: 'is remade around the running moves when a target is lost permanently',
  },
  {
    name: 'a voter is removed although another one has died since it was chosen',
    breaks: ['G7'],
    edits: [{ in: 'unhealthyVoter', returns: 'null' }],
    test: 'waits while another voter is dead, even if it was planned while all were healthy',
  },
  {
    name: 'a controller ignores a reservation that only routers know of',
    breaks: [13],
    edits: [{ in: 'Controller.observeRouterTopology', returns: 'undefined' }],
    test: 'is rebuilt above a reservation that only the router knows of',
  },
  {
    name: 'a partition whose leader was only late stays unavailable',
    breaks: [13],
    edits: [
      { in: 'stepPartition', first: 'const reasonBefore = state.unavailableReason' },
      { in: 'stepPartition', call: 'checkLoadedRecord', to: '(state.unavailableReason = reasonBefore, $)' },
    ],
    test: 'does not report a partition as unavailable if its leader is only late',
  },
  {
    name: 'the repair of one of two voters ignores a removed learner',
    breaks: [13],
    edits: [{ in: 'findStrayReplica', returns: 'null' }],
    test: 'take back a learner that was removed from the record',
  },
];
