/** Deliberate bugs of the controller: failover, changes of voters, and a topology store that is lost or put back. */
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
    simulation: 'isolation',
    reason: /invariant [38]/,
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
    test: 'elects nobody without a quorum of the previous voters',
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
    test: 'lets led voters only be swapped or kept',
  },
  {
    name: 'one of two voters is elected alone while the other is only silent',
    breaks: ['G1'],
    edits: [{ in: 'hasLostOneOfTwo', call: 'health', to: "$ === 'healthy' ? 'healthy' : 'lost'" }],
    test: 'wait for one that is only silent',
  },
  {
    name: 'a rebuild needs one replica of each set that is named',
    breaks: ['G1', 8],
    edits: [{ in: 'findVoterSets', variable: 'have', to: '$ > 0 ? Infinity : 0' }],
    test: 'stays fenced, and says for whom it waits',
  },
  {
    name: 'epochs are reserved over a record that was found before its voters are heard',
    breaks: ['G1', 3],
    edits: [{ in: 'checkLoadedRecord', call: 'missingReports', to: "''" }],
    test: 'reserves nothing over what it remembers',
  },
  {
    name: 'a new cluster is formed of nodes that were started to join one',
    breaks: ['G1'],
    edits: [{ in: 'stepFormation', read: 'joins', to: 'false' }],
    test: 'is not formed of nodes that were started to join one',
  },
  {
    name: 'a planned change asks the old leader neither to pause nor for what it has',
    breaks: ['G7'],
    edits: [
      { in: 'stepPrepare', read: 'prepareMs', to: '0' },
      {
        in: 'sendSeals',
        call: 'replicasToSeal',
        to: '$.filter(({ id }) => id !== state.change?.leader.replica)',
      },
      { in: 'awaitsOldLeader', returns: 'false' },
    ],
    test: 'says so when the old leader does not answer the Seal',
  },
  {
    name: 'a plan of moves goes on although its nodes are others',
    breaks: [],
    edits: [{ in: 'sameGoal', returns: 'true' }],
    test: 'is made anew when a target goes for good',
  },
  {
    name: 'a voter is given up though another one has died since it was chosen',
    breaks: ['G7'],
    edits: [{ in: 'unhealthyVoter', returns: 'null' }],
    test: 'not while another one is dead',
  },
];
