/** Tests how a voter that has been absent catches up: from the log that its leaders keep, or from snapshots in turn. */
import { describe, expect, it } from 'vitest';
import {
  CoreFixture,
  DISK_RESERVE,
  type FixtureNode,
} from '../../../../test/support/fixtures/core-fixture.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;
const PARTITIONS = 4;

const repeated = (id: string, count: number): string[] => Array.from({ length: count }, () => id);

const countOf = (node: FixtureNode, event: string): number =>
  node.eventNames.filter((name) => name === event).length;

/** `leaders` has the leader of each partition. They have written `count` values of 64 KiB while `c` was cut off. */
function withAbsentVoter(rowsBytes: number, count: number, leaders = repeated('a', PARTITIONS)): CoreFixture {
  let ids = 0;
  const random = (): number => (++ids % 1_000) / 1_000;
  const fixture = new CoreFixture(['a', 'b', 'c'], { partitions: leaders.length, random });
  for (const [partition, id] of leaders.entries()) fixture.lead(id, 1, fixture.nodes, partition);
  fixture.advance(200);
  fixture.cut.add('c');
  for (let sequence = 1; sequence <= count; sequence++) {
    for (const id of new Set(leaders))
      fixture.put(id, { sequence, lowWater: sequence }, Buffer.alloc(64 * KIB));
    fixture.advance(20);
  }
  for (const id of new Set(leaders))
    for (const replica of fixture.node(id).core.host.replicas.byPartition.values())
      replica.rowsBytes = rowsBytes;
  return fixture;
}

/** The same with large partitions, whose leaders have dropped their logs. */
function withoutLogs(leaders: string[], count: number): CoreFixture {
  const fixture = withAbsentVoter(GIB, count, leaders);
  for (const id of leaders) fixture.node(id).wal.length = 0;
  return fixture;
}

/** Lets `c` return to a leader that has dropped its log. Its store completes no write until `resumeWrites`. */
function returnForSnapshots(rowsBytes: number, freeBytes = Number.POSITIVE_INFINITY): CoreFixture {
  const fixture = withAbsentVoter(rowsBytes, 80);
  const [a, , c] = fixture.trio;
  a.wal.length = 0;
  c.measureDisk(freeBytes);
  c.storeWrites = false;
  fixture.cut.delete('c');
  fixture.advance(1_500);
  return fixture;
}

describe('a voter that needs snapshots', () => {
  it.each([
    ['two large ones', GIB, Number.POSITIVE_INFINITY, 2],
    ['all small ones', MIB, Number.POSITIVE_INFINITY, PARTITIONS],
    ['one if only one fits', GIB, 1.5 * GIB, 1],
    ['one if none seems to fit', GIB, 0.5 * GIB, 1],
  ])('fetches %s at a time, and gives none up', (_, rowsBytes, freeBytes, started) => {
    const fixture = returnForSnapshots(rowsBytes, freeBytes);
    const [a, , c] = fixture.trio;
    expect(countOf(c, 'snapshot_started')).toBe(started);
    // The leader keeps no view for a snapshot that waits, and does not keep offering it.
    const offers = fixture.delivered.get('snapshotOffer');
    fixture.advance(400);
    expect(fixture.delivered.get('snapshotOffer')).toBe(offers);
    expect(a.core.host.leaderships().filter(({ leader }) => leader.sendsSnapshot)).toHaveLength(started);
    c.resumeWrites();
    fixture.advance(4_000);
    expect(countOf(c, 'snapshot_installed')).toBe(PARTITIONS);
    expect(countOf(c, 'snapshot_given_up')).toBe(0);
  });

  it('starts the next one on a tight disk only after the replaced rows have given their space back', () => {
    const fixture = returnForSnapshots(GIB, 0.5 * GIB);
    const c = fixture.node('c');
    c.storeClears = false;
    c.resumeWrites();
    fixture.advance(4_000);
    expect(countOf(c, 'snapshot_started')).toBe(1);
    expect(c.waitingClears).toMatchObject([{ collectsValues: true }]);
    c.resumeClears();
    fixture.advance(4_000);
    expect(countOf(c, 'snapshot_installed')).toBe(PARTITIONS);
  });

  it.each([
    ['asks to be replaced if its own rows are in the way', 0.5 * GIB, GIB, true, true],
    ['keeps its rows if deleting them would not help', 0.5 * GIB, 0.1 * GIB, true, false],
    ['does not blame a snapshot that fitted at its start', 1.5 * GIB, GIB, false, false],
  ])('and runs out of space %s', (_, freeBytes, ownBytes, isShort, asksForReplacement) => {
    const fixture = returnForSnapshots(GIB, freeBytes);
    const c = fixture.node('c');
    const driver = [...c.core.host.replicas.drivers.values()].find(
      ({ replica }) => replica.snapshotBytes !== null,
    )!;
    driver.replica.rowsBytes = ownBytes;
    const observe = () => [driver.replica.snapshotFit.isShort, driver.report().asksForReplacement ?? false];
    expect(observe()).toEqual([false, false]);
    c.measureDisk(1.5 * DISK_RESERVE);
    fixture.advance(100);
    expect(observe()).toEqual([isShort, asksForReplacement]);
    // Some space is not enough, but room for the rest of the running snapshot is.
    c.measureDisk(0.5 * GIB);
    fixture.advance(100);
    expect(observe()).toEqual([isShort, asksForReplacement]);
    c.measureDisk(10 * GIB);
    fixture.advance(100);
    expect([driver.replica.snapshotBytes === null, ...observe()]).toEqual([false, false, false]);
    c.resumeWrites();
    fixture.advance(4_000);
    expect(observe()).toEqual([false, false]);
    expect(countOf(c, 'snapshot_does_not_fit')).toBe(Number(isShort));
  });

  it('fetches all at once if its partitions lose their quorum without it', () => {
    const fixture = returnForSnapshots(GIB);
    fixture.cut.add('b');
    fixture.advance(11_000);
    expect(countOf(fixture.node('c'), 'snapshot_started')).toBe(PARTITIONS);
  });

  it('gets them all although its invitations are lost', () => {
    const fixture = returnForSnapshots(GIB);
    const c = fixture.node('c');
    fixture.cut.add('c');
    c.resumeWrites();
    fixture.advance(500);
    fixture.cut.delete('c');
    fixture.advance(12_000);
    expect(countOf(c, 'snapshot_installed')).toBe(PARTITIONS);
  });

  it('is reported as lagging until it has them', () => {
    const fixture = returnForSnapshots(GIB);
    const [a, , c] = fixture.trio;
    const reports = () => [...a.core.host.replicas.drivers.values()].map((driver) => driver.report());
    for (const { partition, laggingVoters } of reports())
      expect(laggingVoters).toEqual([c.nameOf(partition).id]);
    expect(reports().filter(({ sendsSnapshot }) => sendsSnapshot)).toHaveLength(2);
    c.resumeWrites();
    fixture.advance(2_000);
    expect(reports().flatMap(({ laggingVoters = [] }) => laggingVoters)).toEqual([]);
  });
});

it.each([
  [100, false],
  [160, true],
])('a voter that lacks %i values of 64 KiB is reported as lagging: %s', (count, isLagging) => {
  const { laggingVoters = [] } = withAbsentVoter(0, count, ['a']).node('a').driver.report();
  expect(laggingVoters.length > 0).toBe(isLagging);
});

describe.each([
  ['its log', withAbsentVoter.bind(null, GIB, 400, ['a'])],
  ['a snapshot', withoutLogs.bind(null, ['a'], 400)],
])('a voter that lacks 25 MiB and is sent %s', (_, createFixture) => {
  /** Lets `c` return while clients wait for a second. `turn` runs every 20 ms. Returns the ms until it has caught up. */
  function returnAmidDelays(fixture: CoreFixture, turn: (count: number) => void = () => {}): number {
    const a = fixture.node('a');
    const advance = (latencyMs: number): void => {
      a.core.host.transfers.recordLatency(latencyMs);
      fixture.advance(20);
    };
    for (let count = 0; count < 50; count++) advance(1);
    fixture.cut.delete('c');
    let count = 0;
    for (; count < 1_500 && a.driver.report().laggingVoters !== undefined; count++) {
      turn(count);
      advance(1_000);
    }
    expect(a.driver.report().laggingVoters).toBeUndefined();
    return 20 * count;
  }

  it('catches up at once if no client is delayed', () => {
    const fixture = createFixture();
    fixture.advance(1_500);
    fixture.cut.delete('c');
    fixture.advance(1_000);
    expect(fixture.node('a').driver.report().laggingVoters).toBeUndefined();
  });

  it('does not yield to the writes at `all` that wait for it', () => {
    const fixture = createFixture();
    const put = (sequence: number): number =>
      fixture.put('a', { sequence, ack: 'ACK_ALL', timeLeftMs: 3_000 });
    put(401);
    fixture.advance(2_900);
    const waiting = put(402);
    fixture.advance(1_400);
    fixture.cut.delete('c');
    fixture.advance(1_000);
    expect(fixture.outcome('a', waiting)).toBe('all');
  });

  it('yields to delayed clients', () => {
    expect(returnAmidDelays(createFixture())).toBeGreaterThan(5_000);
  });

  it('gains on writers that exceed its budget', () => {
    const fixture = createFixture();
    const write = (count: number): void => {
      const sequence = 1_000 + count;
      fixture.put('a', { sequence, lowWater: sequence }, Buffer.alloc(64 * KIB));
    };
    expect(returnAmidDelays(fixture, write)).toBeLessThan(15_000);
  });

  it('does not yield if a write waits for all voters', () => {
    const fixture = createFixture();
    const request = fixture.put('a', { sequence: 1_000, lowWater: 1_000, ack: 'ACK_ALL' });
    expect(returnAmidDelays(fixture)).toBeLessThan(1_500);
    expect(fixture.outcome('a', request)).toBe('all');
  });

  it('does not yield once the quorum needs it', () => {
    const fixture = createFixture();
    const cutOther = (count: number): void => void (count === 25 && fixture.cut.add('b'));
    expect(returnAmidDelays(fixture, cutOther)).toBeLessThan(4_000);
  });

  it('does not yield once a commit waits for the hung disk of the other voter', () => {
    const fixture = createFixture();
    const hangOther = (count: number): void => {
      if (count !== 25) return;
      fixture.node('b').fsyncs = false;
      fixture.put('a', { sequence: 1_000, lowWater: 1_000 });
    };
    expect(returnAmidDelays(fixture, hangOther)).toBeLessThan(1_500);
  });

  it('does not yield if the disk of its leader has no room for more log', () => {
    const fixture = createFixture();
    fixture.node('a').measureDisk(1.5 * DISK_RESERVE);
    expect(returnAmidDelays(fixture)).toBeLessThan(1_500);
  });
});

it('a voter that is behind catches up at once after a failover, because the new epoch needs it', () => {
  const fixture = withAbsentVoter(GIB, 400, ['a']);
  const [, b, c] = fixture.trio;
  fixture.cut.clear();
  fixture.cut.add('a');
  fixture.lead('b', 2, [b, c]);
  const request = fixture.put('b', { sequence: 1_000, lowWater: 1_000 });
  fixture.advance(100);
  expect(fixture.outcome('b', request)).toBe('quorum');
});

describe('a queued snapshot', () => {
  it('is not given up although it waits longer than a stalled one may', () => {
    const fixture = withoutLogs(['a', 'a', 'a', 'a'], 80);
    const c = fixture.node('c');
    fixture.cut.clear();
    for (let round = 0; round < 12 && countOf(c, 'snapshot_installed') < 4; round++) {
      c.storeWrites = false;
      fixture.advance(12_000);
      c.resumeWrites();
    }
    const events = ['snapshot_started', 'snapshot_installed', 'snapshot_given_up'];
    expect(events.map((event) => countOf(c, event))).toEqual([4, 4, 0]);
  });

  it('does not wait for each of the earlier ones whose leader cannot be reached', () => {
    const last = 23;
    const fixture = withoutLogs([...repeated('a', last), 'b'], 400);
    const [, b, c] = fixture.trio;
    const appliedAt = ({ core }: FixtureNode): number =>
      core.host.replicas.byPartition.get(last)!.machine.appliedIndex;
    fixture.relays = false;
    fixture.cutConnections.add('b c');
    c.storeWrites = false;
    fixture.cut.clear();
    fixture.advance(1_500);
    expect(countOf(c, 'snapshot_started')).toBe(2);
    expect(appliedAt(c)).toBeLessThan(appliedAt(b));
    fixture.cutConnections.clear();
    fixture.cutConnections.add('a c');
    c.resumeWrites();
    // This allows for the two stalled snapshots, and for three unanswered invitations.
    fixture.advance(32_000);
    expect(appliedAt(c)).toBe(appliedAt(b));
  });
});

it('snapshots that keep breaking off leave no rows behind', () => {
  const fixture = withoutLogs(['a'], 80);
  const [a, , c] = fixture.trio;
  const storedBytes = (): number => [...c.rows.values()].reduce((sum, { length }) => sum + length, 0);
  for (let round = 0; round < 3; round++) {
    c.storeWrites = false;
    fixture.cut.clear();
    fixture.advance(3_000);
    fixture.cut.add('c');
    c.resumeWrites();
    expect(storedBytes()).toBeGreaterThan(64 * KIB);
    fixture.advance(40_000);
    expect(storedBytes()).toBeLessThan(64 * KIB);
    expect(a.driver.leadership!.leader.sendsSnapshot).toBe(false);
  }
  fixture.cut.clear();
  fixture.advance(5_000);
  expect(c.replica.machine.appliedIndex).toBe(a.replica.machine.appliedIndex);
  expect(storedBytes()).toBeLessThan(81 * 64 * KIB);
});

it('a voter that has returned is reported as lagging until it has caught up, however little it lacks', () => {
  const fixture = withAbsentVoter(0, 100, ['a']);
  const [a, , c] = fixture.trio;
  c.fsyncs = false;
  fixture.cut.clear();
  fixture.reconnect('c');
  fixture.advance(1_000);
  expect(a.driver.report().laggingVoters).toEqual([c.nameOf(0).id]);
  c.fsyncs = true;
  fixture.advance(1_000);
  expect(a.driver.report().laggingVoters).toBeUndefined();
  c.fsyncs = false;
  fixture.put('a', { sequence: 101, lowWater: 101 }, Buffer.alloc(KIB));
  fixture.advance(100);
  expect(a.driver.report().laggingVoters).toBeUndefined();
});

describe('the WAL that an absent voter lacks', () => {
  /** Returns what a checkpoint keeps if the entries that the voter lacks take `tailBytes`. The usual retention is 1 MiB. */
  function keptBytes(fixture: CoreFixture, tailBytes: number, firstIndex = 1): number | undefined {
    const a = fixture.node('a');
    a.core.checkRetention({ firstIndex: () => firstIndex, tailBytes: () => tailBytes });
    a.core.host.dropWalBelow(new Map());
    a.settle();
    return a.walFloors?.keepBytes;
  }

  it('is kept while it is smaller than the snapshots, and until the voter has caught up', () => {
    const fixture = withAbsentVoter(10 * MIB, 20);
    expect(keptBytes(fixture, 40 * MIB)).toBe(40 * MIB);
    expect(keptBytes(fixture, 42 * MIB)).toBe(MIB);
    fixture.cut.delete('c');
    fixture.advance(1_500);
    expect(keptBytes(fixture, 40 * MIB)).toBe(MIB);
  });

  it('ends the yielding to clients at half of its limit', () => {
    const fixture = withAbsentVoter(10 * MIB, 20);
    const canKeepMoreAt = (bytes: number): boolean => {
      keptBytes(fixture, bytes);
      return fixture.node('a').core.host.canKeepMoreLog;
    };
    expect([20 * MIB, 22 * MIB, MIB].map(canKeepMoreAt)).toEqual([true, false, true]);
  });

  it('is not kept beyond its limit, beyond half of the spare disk space, or once a part of it is gone', () => {
    const fixture = withAbsentVoter(GIB, 20);
    expect(keptBytes(fixture, 66 * MIB)).toBe(MIB);
    expect(keptBytes(fixture, 40 * MIB, 100)).toBe(MIB);
    fixture.node('a').measureDisk(2 * DISK_RESERVE + 60 * MIB);
    expect(keptBytes(fixture, 40 * MIB)).toBe(MIB);
    expect(keptBytes(fixture, 30 * MIB)).toBe(30 * MIB);
  });

  it('is dropped without further writes once the voter has caught up', () => {
    const fixture = withAbsentVoter(GIB, 20);
    const a = fixture.node('a');
    const reportWal = (): number | undefined => {
      a.core.onWalSize(GIB, GIB, () => 1);
      a.core.checkRetention({ firstIndex: () => 1, tailBytes: () => 40 * MIB });
      fixture.advance(1_000);
      return a.walFloors?.keepBytes;
    };
    expect(reportWal()).toBe(40 * MIB);
    fixture.cut.delete('c');
    fixture.advance(1_500);
    expect(reportWal()).toBe(MIB);
  });
});
