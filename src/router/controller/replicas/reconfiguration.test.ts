/** Tests the replacement of a voter whose snapshot fits on its disk only in place of its rows. */
import { expect, it } from 'vitest';
import {
  configure,
  createMovesFixture,
  type MovesFixture,
  waitForRebalance,
} from '../../../../test/support/fixtures/moves-fixture.ts';

/** Lets a follower of partition 0 ask for its replacement. Returns it, the other follower, and the leader's replica. */
function askForReplacement({ cluster }: MovesFixture) {
  const { leader, voters } = cluster.store.records()[0]!;
  const [voter, other] = voters.filter(({ id }) => id !== leader!.replica);
  const leading = cluster.replica(leader!.node, 0);
  leading.lag = { laggingVoters: [voter!.id] };
  cluster.replica(voter!.node, 0).lag = { asksForReplacement: true };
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
