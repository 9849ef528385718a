import { expect, it } from 'vitest';
import type { ClusterFacts } from './facts.ts';
import { nodeProblems } from './node-checks.ts';

it('does not warn of a disk that the copies of a split are filling', () => {
  const vitals = { diskFullInMs: 60_000, diskFillBytesPerSecond: 1, followers: [], repairing: [], lost: [] };
  const facts = {
    now: 0,
    nodes: ['n1', 'n2'].map((id) => ({ id, isUp: true, avoided: null, vitals })),
    records: [{ voters: [], learners: [], child: { partition: 1, replicas: [{ id: 'copy', node: 'n1' }] } }],
    nodeAddressTroubles: [],
  } as unknown as ClusterFacts;
  expect(nodeProblems(facts).filter(({ kind }) => kind === 'disk_filling')).toMatchObject([
    { subject: 'n1', severity: 'notice' },
    { subject: 'n2', severity: 'warning' },
  ]);
});
