/**
 * Tests moves during other faults: a new controller continues with the knowledge of the last one, and a
 * problem in one partition does not block others.
 */
import { describe, expect, it } from 'vitest';
import {
  configure,
  countPlans,
  countVoters,
  createMovesFixture,
  LIMIT_MS,
  type MovesFixture,
  THREE,
  waitForRebalance,
} from '../../../../test/support/fixtures/moves-fixture.ts';
import type { Controller } from '../controller.ts';

const FIVE = [...THREE, 'n4', 'n5'];

/** Another controller, which knows nothing but the store. */
function takeOver({ cluster }: MovesFixture, seed: number): Controller {
  cluster.stopControllers();
  cluster.run(300);
  return cluster.start({}, seed).controller;
}

describe('a lost node', () => {
  it('stays lost for the next controller, wherever the last one stops: it gets no replica, and no transfer is repeated', () => {
    for (let stop = 0; stop < 3_000; stop += 500) {
      const one = createMovesFixture(FIVE);
      configure(one, { lostAfterSeconds: 5, perNode: 1 });
      const { n5 } = countVoters(one.cluster);
      one.cluster.node('n5').up = false;
      one.cluster.until('a plan', () => countPlans(one.cluster) > 0, LIMIT_MS);
      one.cluster.run(stop);
      const controller = takeOver(one, 70 + stop);
      one.cluster.until('the end', () => controller.moves.status(one.cluster.now).state === 'done', LIMIT_MS);
      one.cluster.run(20_000);
      expect(countVoters(one.cluster).n5).toBe(0);
      expect(one.cluster.eventsNamed('learner_added')).toHaveLength(n5!);
      expect(countPlans(one.cluster)).toBe(1);
    }
  });

  it('gets its share when it registers with the next controller', () => {
    const one = createMovesFixture(FIVE);
    configure(one, { lostAfterSeconds: 5 });
    one.cluster.node('n5').up = false;
    waitForRebalance(one);
    const controller = takeOver(one, 7);
    one.cluster.node('n5').restart();
    waitForRebalance({ ...one, controller }, 1);
    expect(countVoters(one.cluster).n5).toBeGreaterThan(0);
  });
});

describe('a plan', () => {
  it.each([true, false])(
    'is continued although the nodes have changed; its target has not registered yet: %s',
    (stalled) => {
      const one = createMovesFixture();
      // Transfers to n4 do not finish before the controller stops.
      one.cluster.linked = (_from, to) => to !== 'n4';
      const n4 = one.cluster.join('n4');
      const learning = (): number[] =>
        one.cluster.store
          .records()
          .filter(({ learners }) => learners.some(({ node }) => node === 'n4'))
          .map(({ partition }) => partition);
      one.cluster.until('copies', () => learning().length === 2, LIMIT_MS);
      const begun = learning();
      n4.stalled = stalled;
      one.cluster.stopControllers();
      one.cluster.run(300);
      one.cluster.join('n5');
      const { controller } = one.cluster.start({}, 5);
      one.cluster.run(100);
      n4.stalled = false;
      one.cluster.run(2_000);
      expect(countPlans(one.cluster)).toBe(2);
      expect(learning()).toEqual(begun);
      one.cluster.linked = () => true;
      waitForRebalance({ ...one, controller }, 1);
      const copies = one.cluster
        .eventsNamed('learner_added')
        .map(({ partition, instead }) => `${partition} ${instead}`);
      expect(new Set(copies).size).toBe(copies.length);
    },
  );
});

describe('running transfers', () => {
  /** Two transfers to n4 that do not end. */
  function copying() {
    const one = createMovesFixture();
    one.cluster.linked = (_from, to) => to !== 'n4';
    one.cluster.join('n4');
    const copied = () => one.cluster.store.records().filter(({ learners }) => learners.length > 0);
    one.cluster.until('copies', () => copied().length === 2, LIMIT_MS);
    return { ...one, copied };
  }

  it('keep their leaders, while others are handed over for balance', () => {
    const { cluster, copied } = copying();
    const before = copied().map(({ partition, epoch }) => [partition, epoch]);
    const spared = THREE.find((id) => copied().every(({ leader }) => leader!.node !== id))!;
    cluster.node(spared).up = false;
    cluster.run(10_000);
    cluster.node(spared).restart();
    cluster.run(20_000);
    expect(cluster.store.records().filter(({ leader }) => leader!.node === spared)).toHaveLength(4);
    expect(copied().map(({ partition, epoch }) => [partition, epoch])).toEqual(before);
  });

  it('keep their slots while their leaders hand over', () => {
    const { cluster, copied } = copying();
    const { partition, leader } = copied()[0]!;
    cluster.node(leader!.node).draining = true;
    cluster.run(5_000);
    expect(cluster.store.records()[partition]!.leader!.node).not.toBe(leader!.node);
    expect(cluster.eventsNamed('learner_added')).toHaveLength(2);
  });
});

describe('a node that is lost while it is the target of moves', () => {
  it('gets its share when it comes back, although the plan had no moves left without it', () => {
    const one = createMovesFixture();
    configure(one, { lostAfterSeconds: 5 });
    const n4 = one.cluster.join('n4');
    one.cluster.linked = (_from, to) => to !== 'n4';
    one.cluster.until('a plan', () => countPlans(one.cluster) > 0, LIMIT_MS);
    n4.up = false;
    one.cluster.linked = () => true;
    const status = () => one.controller.moves.status(one.cluster.now);
    one.cluster.until('nothing to do', () => status().state === 'done', LIMIT_MS);
    n4.restart();
    waitForRebalance(one, 1);
    expect(countVoters(one.cluster).n4).toBeGreaterThanOrEqual(7);
  });
});

describe('removing a voter', () => {
  it('waits while another voter is dead, even if it was planned while all were healthy', () => {
    const one = createMovesFixture(THREE, { plannedMax: 1 });
    configure(one, { replicationFactor: 2, lostAfterSeconds: 0 });
    one.cluster.until('a plan', () => countPlans(one.cluster) > 0, LIMIT_MS);
    // All are chosen, one is begun.
    one.cluster.run(40);
    one.cluster.node('n2').up = false;
    one.cluster.run(15_000);
    const started = (): number =>
      one.cluster.eventsNamed('planned_change_started').filter(({ reason }) => reason === 'move').length;
    const before = started();
    one.cluster.run(120_000);
    expect(started()).toBe(before);
    // Every partition that can have a leader has one, so an impossible move takes none down.
    for (const { voters, previousVoters, established } of one.cluster.store.records())
      expect({ pending: previousVoters.length, established, least: voters.length >= 2 }).toEqual({
        pending: 0,
        established: true,
        least: true,
      });
    const { moves } = one.controller.moves.status(one.cluster.now);
    const reasons = new Set(moves.filter(({ state }) => state !== 'done').map(({ reason }) => reason));
    expect([...reasons]).toEqual(['n2 must be healthy before a voter is removed']);
    one.cluster.node('n2').restart();
    waitForRebalance(one);
    for (const { voters } of one.cluster.store.records()) expect(voters).toHaveLength(2);
  });
});

describe('a partition without a quorum', () => {
  /**
   * Two of five nodes are down permanently, so that some partitions have lost their quorum, and a sixth
   * joins.
   */
  function halfDown(): MovesFixture {
    const one = createMovesFixture(FIVE);
    configure(one, { lostAfterSeconds: 0 });
    for (const id of ['n1', 'n2']) one.cluster.node(id).up = false;
    one.cluster.run(3_000);
    one.cluster.join('n6');
    one.cluster.until('a plan', () => countPlans(one.cluster) > 0, LIMIT_MS);
    return one;
  }

  it('no longer blocks the moves of other partitions, and says why its own moves wait', () => {
    const one = halfDown();
    one.cluster.run(30_000);
    const { state, moves } = one.controller.moves.status(one.cluster.now);
    const served = new Set(
      one.cluster.store
        .records()
        .filter((record) => one.cluster.isServed(record))
        .map(({ partition }) => partition),
    );
    expect(served.size).toBeLessThan(12);
    expect(state).toBe('running');
    for (const move of moves) {
      if (served.has(move.partition)) expect(move).toMatchObject({ state: 'done', reason: '' });
      else
        expect(move).toMatchObject({ state: 'waiting', reason: expect.stringContaining('voters answered') });
    }
  });

  it('does not keep an abort from finishing', () => {
    const one = halfDown();
    one.controller.moves.abort();
    one.cluster.until(
      'aborted',
      () => one.controller.moves.status(one.cluster.now).state === 'aborted',
      LIMIT_MS,
    );
    for (const { learners } of one.cluster.store.records()) expect(learners).toEqual([]);
  });
});

describe('a target whose disk fills up during a transfer', () => {
  it('gets its space back, is reported, and is retried with growing delays', () => {
    const one = createMovesFixture();
    const n4 = one.cluster.join('n4');
    // Nothing arrives there, so that transfers continue until the disk is full.
    one.cluster.linked = (_from, to) => to !== 'n4';
    const learning = (): number =>
      one.cluster.store.records().filter(({ learners }) => learners.length > 0).length;
    one.cluster.until('copies', () => learning() > 0, LIMIT_MS);
    for (let round = 1; round <= 4; round += 1) {
      n4.diskFull = true;
      one.cluster.until('rolled back', () => learning() === 0);
      expect(one.cluster.eventsNamed('move_rolled_back').at(-1)).toMatchObject({
        target: 'n4',
        reason: 'the disk of n4 is full',
      });
      // The space is free at once, and no transfer uses it for a while.
      n4.diskFull = false;
      one.cluster.run(1_000);
      expect(learning()).toBe(0);
      const { moves } = one.controller.moves.status(one.cluster.now);
      for (const { reason } of moves) expect(reason).toMatch(/^the disk of n4 was full; retrying in \d+ s$/);
      const before = one.cluster.now;
      one.cluster.until('another try', () => learning() > 0, LIMIT_MS);
      expect(one.cluster.now - before).toBeGreaterThanOrEqual(2_000 * 2 ** (round - 1) - 1_200);
    }
    one.cluster.linked = () => true;
    waitForRebalance(one);
    expect(countVoters(one.cluster).n4).toBeGreaterThanOrEqual(7);
  });
});
