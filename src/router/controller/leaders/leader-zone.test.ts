/** Tests the preferred zone for leaders, with scripted nodes on virtual time. */
import { describe, expect, it } from 'vitest';
import {
  configure,
  createMovesFixture,
  LIMIT_MS,
  type MovesFixture,
  PARTITIONS,
} from '../../../../test/support/fixtures/moves-fixture.ts';
import { CONTROLLER_DEFAULTS } from '../state/index.ts';

const SIX = ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'];

/** The first letter of a node is its zone. */
function zoned(nodes: readonly string[]): MovesFixture {
  return createMovesFixture(
    nodes,
    {},
    nodes.map((id) => id[0]!),
  );
}

function leaders({ cluster }: MovesFixture): string[] {
  return cluster.store.records().map(({ leader }) => leader?.node ?? '');
}

function ledIn(one: MovesFixture, prefix: string): number {
  return leaders(one).filter((id) => id.startsWith(prefix)).length;
}

/** Lets leaders go where they belong, and checks that they stay there. */
function expectStableLeaders({ cluster }: MovesFixture, ms = 8_000): void {
  cluster.run(ms);
  const changes = cluster.eventsNamed('leader_chosen').length;
  cluster.run(ms);
  expect(cluster.eventsNamed('leader_chosen')).toHaveLength(changes);
  expect(cluster.settled()).toBe(true);
}

describe('a leader zone', () => {
  it('gets all leaders, and gives them back when it is cleared', () => {
    const one = zoned(['a1', 'b1', 'c1']);
    configure(one, { leaderZone: 'b' });
    expectStableLeaders(one);
    expect(ledIn(one, 'b')).toBe(PARTITIONS);
    expect(one.cluster.eventsNamed('planned_change_started')).toHaveLength(8);
    configure(one, { leaderZone: '' });
    expectStableLeaders(one);
    expect(['a', 'b', 'c'].map((zone) => ledIn(one, zone))).toEqual([4, 4, 4]);
  });

  it('also gets the leaders whose transfers do not end', () => {
    const one = zoned(['a1', 'b1', 'c1']);
    one.cluster.linked = (_from, to) => to !== 'c2';
    one.cluster.join('c2');
    one.cluster.until('transfers', () => one.cluster.eventsNamed('learner_added').length === 2, LIMIT_MS);
    const { leader } = one.cluster.store.records().find(({ learners }) => learners.length > 0)!;
    const zone = leader!.node === 'a1' ? 'b' : 'a';
    configure(one, { leaderZone: zone });
    one.cluster.run(8_000);
    expect(ledIn(one, zone)).toBe(PARTITIONS);
  });

  it('balances leaders among its nodes by number and load, without moving any out of the zone', () => {
    const one = zoned(['a1', 'a2', 'b1']);
    configure(one, { leaderZone: 'a' });
    expectStableLeaders(one);
    expect([ledIn(one, 'a1'), ledIn(one, 'a2')]).toEqual([6, 6]);
    const hot = [...leaders(one).keys()].filter((partition) => leaders(one)[partition] === 'a1').slice(0, 2);
    for (const node of one.cluster.nodes.values()) node.loadOf = (at) => (hot.includes(at) ? 5_000 : 10);
    expectStableLeaders(one, CONTROLLER_DEFAULTS.loadSteadyMs + 5_000);
    expect(hot.map((partition) => leaders(one)[partition]).sort()).toEqual(['a1', 'a2']);
    expect([ledIn(one, 'a1'), ledIn(one, 'a2')]).toEqual([6, 6]);
  });

  it('is replaced by the other zones while it is down, and leads again when it is back', () => {
    const one = zoned(SIX);
    configure(one, { leaderZone: 'a', lostAfterSeconds: 0 });
    expectStableLeaders(one);
    expect(ledIn(one, 'a')).toBe(PARTITIONS);
    for (const id of ['a1', 'a2']) one.cluster.node(id).up = false;
    expectStableLeaders(one);
    expect(SIX.map((id) => ledIn(one, id))).toEqual([0, 0, 3, 3, 3, 3]);
    for (const id of ['a1', 'a2']) one.cluster.node(id).restart();
    expectStableLeaders(one);
    expect(ledIn(one, 'a')).toBe(PARTITIONS);
  });

  it.each(['fails', 'drains'])('keeps the leaders of a node in it that %s', (how) => {
    const one = zoned(['a1', 'a2', 'b1']);
    configure(one, { leaderZone: 'a' });
    expectStableLeaders(one);
    const before = one.cluster.eventsNamed('leader_chosen').length;
    if (how === 'fails') one.cluster.node('a1').up = false;
    else one.cluster.node('a1').draining = true;
    expectStableLeaders(one);
    const chosen = one.cluster.eventsNamed('leader_chosen').slice(before);
    expect(chosen.map(({ node }) => node)).toEqual(new Array(6).fill('a2'));
  });

  it('must be the zone of a node', () => {
    const { moves } = zoned(SIX).controller;
    expect(() => moves.configure({ leaderZone: 'd' })).toThrow('no node is in zone d; there are a, b, c');
    expect(() =>
      createMovesFixture(['n1'], {}, ['']).controller.moves.configure({ leaderZone: 'd' }),
    ).toThrow('no node is in zone d; none was started with --zone');
  });
});
