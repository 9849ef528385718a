/** Tests the replacement of a voter whose snapshot fits on its disk only in place of its rows. */
import { expect, it } from 'vitest';
import { WELL } from '../../../../test/support/doubles/scripted-node.ts';
import {
  configure,
  countPlans,
  createMovesFixture,
  type MovesFixture,
  waitForRebalance,
} from '../../../../test/support/fixtures/moves-fixture.ts';

/** Lets a follower of a partition ask for its replacement. Returns it, the other follower, and the leader's replica. */
function askForReplacement({ cluster }: MovesFixture, partition = 0) {
  const { leader, voters } = cluster.store.records()[partition]!;
  const [voter, other] = voters.filter(({ id }) => id !== leader!.replica);
  const leading = cluster.replica(leader!.node, partition);
  leading.lag = { laggingVoters: [voter!.id] };
  cluster.replica(voter!.node, partition).lag = { asksForReplacement: true };
  return { voter: voter!, other: other!, leading };
}
type Asked = ReturnType<typeof askForReplacement>;

it('removes the voter, and adds an empty one on its node', () => {
  const fixture = createMovesFixture();
  const { cluster } = fixture;
  const { voter } = askForReplacement(fixture);
  cluster.until('the deletion', () => !cluster.node(voter.node).replicas.has(0));
  expect(cluster.store.records()[0]).toMatchObject({ established: true, voters: { length: 2 } });
  waitForRebalance(fixture);
  const { voters } = cluster.store.records()[0]!;
  expect(voters.map(({ node }) => node).sort()).toEqual(['n1', 'n2', 'n3']);
  expect(voters).not.toContainEqual(voter);
});

it('adds a voter again although a running plan cannot end', () => {
  const fixture = createMovesFixture();
  const { cluster, controller } = fixture;
  cluster.join('n4').diskFull = true;
  cluster.until('a plan', () => countPlans(cluster) > 0);
  cluster.run(2_000);
  const moved = controller.moves.status(cluster.now).moves.map(({ partition }) => partition);
  const { partition } = cluster.store.records().find((record) => !moved.includes(record.partition))!;
  const { voter } = askForReplacement(fixture, partition);
  const voters = () => cluster.store.records()[partition]!.voters;
  cluster.until('the removal', () => voters().length === 2);
  cluster.until('a new voter', () => voters().length === 3);
  expect(voters()).not.toContainEqual(voter);
  const plans = countPlans(cluster);
  cluster.run(5_000);
  expect([controller.moves.status(cluster.now).state, countPlans(cluster)]).toEqual(['running', plans]);
});

it('keeps the voter until a sick follower has recovered', () => {
  const fixture = createMovesFixture();
  const { cluster } = fixture;
  for (const node of cluster.nodes.values()) node.condition = WELL;
  const { leader, voters } = cluster.store.records()[0]!;
  const sick = cluster.node(voters.findLast(({ id }) => id !== leader!.replica)!.node);
  sick.condition = { ...WELL, fsyncMs: 400 };
  cluster.until('the verdict', () => cluster.eventsNamed('node_avoided').length > 0);
  const { voter } = askForReplacement(fixture);
  cluster.run(2_000);
  expect(cluster.store.records()[0]!.voters).toContainEqual(voter);
  sick.condition = WELL;
  cluster.until('the removal', () => cluster.store.records()[0]!.voters.length === 2, 120_000);
});

it('keeps the voter while the node of another one is being stopped', () => {
  const fixture = createMovesFixture();
  const { cluster } = fixture;
  const { leader, voters } = cluster.store.records()[0]!;
  cluster.node(voters.findLast(({ id }) => id !== leader!.replica)!.node).draining = true;
  cluster.run(200);
  const { voter } = askForReplacement(fixture);
  cluster.run(2_000);
  expect(cluster.store.records()[0]!.voters).toContainEqual(voter);
});

it.each<[string, (fixture: MovesFixture, asked: Asked) => unknown]>([
  [
    'another voter is down',
    ({ cluster }, { other }) => Object.assign(cluster.node(other.node), { up: false }),
  ],
  [
    'another voter is behind',
    (_, { leading, voter, other }) =>
      Object.assign(leading, { lag: { laggingVoters: [voter.id, other.id] } }),
  ],
  ['the leader does not find it behind', (_, { leading }) => Object.assign(leading, { lag: {} })],
])('keeps the voter while %s', (_, prepare) => {
  const fixture = createMovesFixture();
  const asked = askForReplacement(fixture);
  prepare(fixture, asked);
  fixture.cluster.run(5_000);
  expect(fixture.cluster.store.records()[0]!.voters).toContainEqual(asked.voter);
});

it('keeps the voter if no plan would add one again, or if only one other would remain', () => {
  const manual = createMovesFixture();
  configure(manual, { automatic: false });
  const two = createMovesFixture();
  configure(two, { replicationFactor: 2 });
  waitForRebalance(two);
  for (const fixture of [manual, two]) {
    const { voter } = askForReplacement(fixture);
    fixture.cluster.run(5_000);
    expect(fixture.cluster.store.records()[0]!.voters).toContainEqual(voter);
  }
});
