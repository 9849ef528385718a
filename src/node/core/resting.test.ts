/** Tests nodes with many partitions: what those without work cost, and what wakes them. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { CoreBench } from '../../../test/support/fixtures/core-bench.ts';
import { partitionOf } from '../../common/hash.ts';
import { READY_LAG_MS } from '../../common/limits.ts';
import { IDLE_HEARTBEAT_MS } from '../../common/ticks.ts';
import { LINEARIZABLE_GET, type Request } from '../../wire/protocol/index.ts';
import { ReplicaDriver } from './replica-driver.ts';
import { SWEPT_REPLICAS } from './tick-schedule.ts';

/** The sweep takes four seconds for this many. */
const PARTITIONS = 8 * SWEPT_REPLICAS;
const SWEPT_IN_A_SECOND = (1_000 / (IDLE_HEARTBEAT_MS - 50)) * SWEPT_REPLICAS;
/** A leader that the sweep has visited gets a second tick, to check the answers to its heartbeats. */
const IDLE_TICKS_MAX = 2.2 * SWEPT_IN_A_SECOND;
const KEYS = Array.from({ length: 40 }, (_, at) => Buffer.from(`k${at}`));

afterEach(() => void vi.restoreAllMocks());

/** Three nodes at rest, of which `a` leads all partitions. */
class RestingBench extends CoreBench {
  #sequence = 0;

  constructor(protocols: Record<string, number> = {}) {
    super(['a', 'b', 'c'], { partitions: PARTITIONS, protocols });
    for (let partition = 0; partition < PARTITIONS; partition++) this.lead('a', 1, this.nodes, partition);
    this.advance(4_000);
  }

  /** Sends a request for each key, and returns a function that returns their replies. */
  ask(node: string, fields: Partial<Request>, keys = KEYS) {
    const ids = keys.map((key) => this.put(node, { sequence: ++this.#sequence, key, ...fields }));
    this.pump();
    return () => ids.map((id) => this.node(node).replies.find((reply) => reply.id === id));
  }

  /** Returns the ticks that the replicas of `a` get in a second, and the appends that are delivered in it. */
  costPerSecond(everyTick = (): unknown => null): { ticks: number; appends: number } {
    const tick = vi.spyOn(ReplicaDriver.prototype, 'tick');
    this.delivered.clear();
    for (let ticks = 0; ticks < 200; ticks++) {
      everyTick();
      this.advance(20);
    }
    const own = (tick.mock.contexts as ReplicaDriver[]).filter(
      ({ replica }) => replica.host === this.node('a').core,
    );
    tick.mockRestore();
    return { ticks: own.length / 4, appends: (this.delivered.get('append') ?? 0) / 4 };
  }

  /** Returns the replicas that a node has of the partitions of `KEYS`. */
  driversOf(node: string): ReplicaDriver[] {
    return KEYS.map((key) => this.node(node).core.replicas.drivers.get(partitionOf(key, PARTITIONS))!);
  }
}

const get = (level: 'READ_LINEARIZABLE' | 'READ_STALE'): Partial<Request> => ({
  operation: 'get',
  put: null,
  get: { ...LINEARIZABLE_GET, level },
});

describe('a node with many partitions', () => {
  it('spends a bounded effort on those without work, also beside a busy one', () => {
    const bench = new RestingBench();
    const idle = bench.costPerSecond();
    expect(idle.ticks).toBeLessThan(IDLE_TICKS_MAX);
    expect(idle.appends).toBeLessThan(2 * 1.2 * SWEPT_IN_A_SECOND);
    const busy = bench.costPerSecond(() => bench.ask('a', {}, KEYS.slice(0, 1)));
    expect(busy.ticks).toBeLessThan(IDLE_TICKS_MAX + 50);
  });

  it('serves at once after a long rest, but refuses without a quorum', () => {
    const bench = new RestingBench();
    bench.advance(10_000);
    expect(
      bench
        .ask('a', {})()
        .map((reply) => reply?.result),
    ).toEqual(KEYS.map(() => 'receipt'));
    bench.advance(10_000);
    bench.cut.add('a');
    bench.advance(2_500);
    expect(
      bench
        .ask('a', get('READ_LINEARIZABLE'))()
        .map((reply) => reply?.failure?.code),
    ).toEqual(KEYS.map(() => 'NO_QUORUM'));
  });

  it('rests while a node is dead, and brings it up to date when it answers again', () => {
    const bench = new RestingBench();
    bench.cut.add('c');
    bench.ask('a', {});
    bench.advance(4_000);
    expect(bench.costPerSecond().ticks).toBeLessThan(IDLE_TICKS_MAX);
    bench.cut.clear();
    bench.advance(1_000);
    const commitsOf = (node: string) => bench.driversOf(node).map(({ replica }) => replica.log.commitIndex);
    expect(commitsOf('c')).toEqual(commitsOf('a'));
  });

  it('removes a value on time, long before the sweep comes by', () => {
    const bench = new RestingBench();
    bench.ask('a', { put: { value: Buffer.from('v'), codec: 1, ttlMs: 9_000 } });
    bench.advance(7_000);
    expect(bench.node('a').core.isQuiescent).toBe(true);
    bench.advance(2_200);
    expect(
      bench
        .ask('a', get('READ_LINEARIZABLE'))()
        .map((reply) => reply?.value?.found),
    ).toEqual(KEYS.map(() => false));
  });

  it.each(['a', 'b'])('gives the first stale read at %s a low bound', (node) => {
    const bench = new RestingBench();
    bench.advance(10_000);
    const replies = bench.ask(node, get('READ_STALE'));
    bench.advance(100);
    for (const reply of replies())
      expect(reply?.value?.stalenessMs).toBeLessThanOrEqual(2 * IDLE_HEARTBEAT_MS);
  });

  it('keeps up the lease only of partitions with writes at the level `leader`, and never presumes it', () => {
    const bench = new RestingBench();
    bench.ask('a', { ack: 'ACK_LEADER' }, KEYS.slice(0, 10));
    bench.advance(10_000);
    const isWithinLease = bench
      .driversOf('a')
      .map(({ leadership }) => bench.now - leadership!.leader.quorumContactAt() <= 1_000);
    expect([isWithinLease.slice(0, 10).includes(false), isWithinLease.includes(false)]).toEqual([
      false,
      true,
    ]);
    bench.cut.add('a');
    const replies = bench.ask('a', { ack: 'ACK_LEADER' });
    expect(replies().map((reply) => reply?.receipt?.durability === 'leader')).toEqual(isWithinLease);
  });

  it('counts a follower as caught up while the node of its leader answers', () => {
    const bench = new RestingBench();
    const areCaughtUp = () =>
      new Set(bench.driversOf('b').map(({ follower }) => bench.now - follower.caughtUpAt <= READY_LAG_MS));
    bench.advance(10_000);
    expect(areCaughtUp()).toEqual(new Set([true]));
    bench.cut.add('b');
    bench.advance(READY_LAG_MS + 100);
    expect(areCaughtUp()).toEqual(new Set([false]));
  });

  it('keeps sending heartbeats to a follower of protocol 8', () => {
    const { appends } = new RestingBench({ c: 8 }).costPerSecond();
    expect(appends).toBeGreaterThanOrEqual(2 * 2 * PARTITIONS);
  });
});
