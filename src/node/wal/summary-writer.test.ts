/**
 * Tests that a start from summaries recovers the same state as reading every segment, and hides no damage for
 * long.
 */
import { describe, expect, test, vi } from 'vitest';
import { meta, payload, seededRandom, WalMachine } from '../../../test/support/fixtures/wal-machine.ts';
import { segmentName, segmentNumber } from './segment.ts';
import { SUMMARY_SUFFIX, summaryName } from './summary.ts';

const PARTITIONS = [0, 1, 2];
const ALL = Number.MAX_SAFE_INTEGER - 1;

/** A log of many segments with records of every kind, closed. */
function writeRandomLog(seed: number, steps = 150): WalMachine {
  const machine = new WalMachine(seed, { segmentBytes: 1_500, backgroundWorkDelayMs: 50 });
  const random = seededRandom(seed);
  const { wal } = machine.open();
  const logs = PARTITIONS.map(() => ({ last: 0, epoch: 1, name: 0 }));
  const begin = (partition: number) =>
    wal.append({ type: 'meta', partition, meta: meta(`r${++logs[partition]!.name}`) });
  PARTITIONS.forEach(begin);
  for (let step = 0; step < steps; step++) {
    const partition = Math.floor(random() * PARTITIONS.length);
    const log = logs[partition]!;
    const choice = random();
    if (choice < 0.05 && log.last > 0) wal.append({ type: 'truncate', partition, index: --log.last });
    if (choice < 0.1) log.epoch++;
    else if (choice < 0.15)
      wal.append({ type: 'meta', partition, meta: meta(`r${log.name}`, { promiseEpoch: step }) });
    else if (choice < 0.16) {
      wal.append({ type: 'drop', partition });
      begin(partition);
      log.last = 0;
    } else if (choice < 0.19) wal.truncateHead(new Map(logs.map(({ last }, at) => [at, last - 1])), 6_000);
    // The last partition is written seldom, so that its entries hold the head back, and are copied.
    const count = partition < 2 || step < 10 || step % 50 === 0 ? 2 : 0;
    machine.entries(partition, log.last + 1, log.last + count, log.epoch, Math.floor(random() * 90));
    log.last += count;
    machine.clock.run(random() * 12);
  }
  machine.clock.run(100);
  machine.close();
  return machine;
}

function summariesOf({ disk }: WalMachine): string[] {
  return disk.listSync('wal').filter((name) => name.endsWith(SUMMARY_SUFFIX));
}

/** Starts on the files as they are, and puts them back. `checkpoint` null: every segment is read. */
function openAndRestore(machine: WalMachine, checkpoint: number | null) {
  const files = machine.disk.contents();
  machine.checkpointOf = checkpoint === null ? null : () => checkpoint;
  const { replicas, lastLsn, problems, entries, summarizedSegments: summarized } = machine.open();
  const logs = replicas.map(({ partition }) =>
    [...entries(partition, 0)].map((entry) => ({ ...entry, payload: [...entry.payload] })),
  );
  machine.crash('process');
  machine.disk.restore(files);
  return { found: { replicas, lastLsn, problems, logs }, summarized };
}

/** Flips a bit in the payload of an entry in a segment before the last one; returns the segment. */
function corruptEntry(machine: WalMachine): number {
  for (const name of machine.disk.listSync('wal')) {
    const bytes = Buffer.from(machine.disk.readSync(`wal/${name}`));
    const at = bytes.indexOf(payload(1, 5, 1));
    if (at < 0) continue;
    machine.disk.flipBit(`wal/${name}`, at + 10);
    return segmentNumber(name)!;
  }
  throw new Error('the entry is not there');
}

/** Sixty entries of one partition, in several segments. */
function writePlainLog(): WalMachine {
  const machine = new WalMachine(1, { segmentBytes: 1_000, backgroundWorkDelayMs: 50 });
  machine.open().wal.append({ type: 'meta', partition: 1, meta: meta('a') });
  for (let index = 1; index <= 60; index++) {
    machine.entries(1, index, index);
    machine.clock.run(2);
  }
  machine.close();
  return machine;
}

describe('a start from summaries', () => {
  test('recovers the same state as reading every segment', () => {
    let copies = 0;
    for (let seed = 1; seed <= 40; seed++) {
      const machine = writeRandomLog(seed);
      const quick = openAndRestore(machine, ALL);
      expect(quick.summarized, `seed ${seed}`).toBeGreaterThan(2);
      expect(quick.summarized, `seed ${seed}`).toBe(summariesOf(machine).length);
      expect(quick.found, `seed ${seed}`).toEqual(openAndRestore(machine, null).found);
      copies += machine.copies().alone;
    }
    expect(copies).toBeGreaterThan(0);
  });

  test('reads only the segment that a clean stop has begun, and all the others once it runs', () => {
    const machine = writePlainLog();
    const { disk } = machine;
    const read = vi.spyOn(disk, 'readSync');
    const segments = disk.listSync('wal').filter((name) => segmentNumber(name) !== null);
    machine.checkpointOf = () => 60;
    machine.open();
    expect(read.mock.calls.flat().filter((path) => path.endsWith('.wal'))).toEqual([
      `wal/${segments.at(-1)}`,
    ]);
    const opened = vi.spyOn(disk, 'openSync');
    machine.clock.run(1_000);
    expect(opened.mock.calls.map(([path]) => path)).toEqual(
      segments.slice(0, -1).map((name) => `wal/${name}`),
    );
    expect(machine.damage).toEqual([]);
  });

  test('ignores and rewrites a summary that has a flipped bit, is truncated, or belongs to another segment', () => {
    const machine = writePlainLog();
    const { disk } = machine;
    const { found, summarized } = openAndRestore(machine, ALL);
    const [first, second] = summariesOf(machine).map((name) => `wal/${name}`) as [string, string];
    const good = disk.readSync(first);
    const flipped = [...good.keys()].map((at) => good.with(at, good[at]! ^ (1 << (at % 8))));
    for (const bad of [...flipped, good.subarray(0, -8), new Uint8Array(0), disk.readSync(second)]) {
      disk.replaceSync(first, bad);
      expect(openAndRestore(machine, ALL)).toEqual({ found, summarized: summarized - 1 });
    }
    machine.open();
    machine.clock.run(1_000);
    expect([disk.readSync(first), machine.damage]).toEqual([good, []]);
  });

  test('finds damage above the checkpoint before the start has ended', () => {
    const machine = writePlainLog();
    corruptEntry(machine);
    machine.checkpointOf = () => 4;
    expect(machine.open().summarizedSegments).toBe(0);
    expect(machine.replica(1)?.damage).toMatch(/payload damaged/);
  });

  test('finds damage below the checkpoint once while it runs, and the next start knows its partition', () => {
    const machine = writePlainLog();
    const segment = corruptEntry(machine);
    machine.checkpointOf = () => 60;
    machine.open();
    expect(machine.replica(1)).toMatchObject({ damage: null, lastIndex: 60 });
    expect(() => machine.read(1, 5)).toThrow(/damaged/);
    machine.clock.run(1_000);
    expect(machine.damage).toEqual([`${segmentName(segment)} does not match its summary`]);
    machine.close();
    machine.open();
    expect(machine.replica(1)?.damage).toMatch(/payload damaged/);
    machine.clock.run(1_000);
    expect(machine.damage).toHaveLength(1);
    expect(summariesOf(machine)).not.toContain(summaryName(segment));
  });

  test('reports damage in a segment of this process when it reads it back, and not again after the next start', () => {
    const machine = new WalMachine(1, { segmentBytes: 1_000, backgroundWorkDelayMs: 50 });
    machine.open().wal.append({ type: 'meta', partition: 1, meta: meta('a') });
    machine.entries(1, 1, 6);
    machine.clock.run(100);
    const segment = corruptEntry(machine);
    for (let index = 7; index <= 20; index++) {
      machine.entries(1, index, index);
      machine.clock.run(20);
    }
    machine.close();
    machine.open();
    machine.clock.run(1_000);
    expect(machine.damage).toEqual([`${segmentName(segment)} fails its checksums`]);
  });

  test('detects a missing or truncated segment although its summary exists', () => {
    for (const length of [null, 300]) {
      const machine = writePlainLog();
      const path = `wal/${segmentName(machine.firstSegment + 1)}`;
      if (length === null) machine.disk.removeSync(path);
      else machine.disk.truncate(path, length);
      machine.checkpointOf = () => 60;
      machine.open();
      expect(machine.replica(1)?.damage).toMatch(/unreadable/);
    }
  });
});

describe('summaries', () => {
  test('are deleted with their segments, also with those that an earlier build has dropped', () => {
    const machine = writePlainLog();
    machine.disk.replaceSync(`wal/${summaryName(999)}`, new Uint8Array(30));
    machine.open().wal.truncateHead(new Map([[1, 61]]), 0);
    machine.clock.run(1_000);
    expect(summariesOf(machine)).toEqual([]);
  });

  test('are not written to a full disk, and a stop still completes', () => {
    const machine = writePlainLog();
    for (const name of summariesOf(machine)) machine.disk.removeSync(`wal/${name}`);
    machine.open();
    machine.disk.limitFreeBytes(0);
    machine.entries(1, 61, 61, 1, 600);
    machine.clock.run(1_000);
    expect([machine.full, summariesOf(machine), machine.failure]).toEqual([true, [], null]);
    expect(() => machine.close()).toThrow(/ENOSPC/);
  });
});
