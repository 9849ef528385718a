import { expect, it } from 'vitest';
import { ProgressWatch } from './progress-watch.ts';

/** Returns a node with one entry that is neither fsynced nor committed. `run` samples it once a second. */
function createNode() {
  const watch = new ProgressWatch();
  const wal = { appendedLsn: 11, durableLsn: 10, disk: { isFull: false } };
  const log = { commitIndex: 4, lastIndex: 5 };
  const leader = { isPaused: false, replica: { partition: 7, log } };
  let now = 0;
  const sampleAfter = (ms: number) => {
    now += ms;
    return watch.sample(now, wal, [leader]);
  };
  const run = (seconds: number, each = () => {}) =>
    Array.from({ length: seconds }, () => {
      each();
      return sampleAfter(1_000);
    }).at(-1);
  sampleAfter(0);
  return { wal, log, leader, run, sampleAfter };
}

it('reports a WAL and a partition that make no progress, until they do', () => {
  const { wal, log, run } = createNode();
  expect(run(4, () => wal.appendedLsn++)).toEqual({ unsyncedMs: 4_000, stuck: [] });
  expect(run(1)).toEqual({ unsyncedMs: 5_000, stuck: [7] });
  wal.durableLsn = wal.appendedLsn;
  expect(run(1)).toEqual({ unsyncedMs: 0, stuck: [7] });
  log.commitIndex = log.lastIndex;
  expect(run(10)).toEqual({ unsyncedMs: 0, stuck: [] });
});

it('does not report a busy node that always has entries in flight', () => {
  const { wal, log, run } = createNode();
  const advance = () => {
    wal.durableLsn = wal.appendedLsn++;
    log.commitIndex = log.lastIndex++;
  };
  expect(run(20, advance)).toEqual({ unsyncedMs: 0, stuck: [] });
});

it('does not count the time with a full disk, in a planned change, or as a paused process', () => {
  const { wal, leader, run } = createNode();
  wal.disk.isFull = true;
  expect(run(20)).toEqual({ unsyncedMs: 0, stuck: [] });
  wal.disk.isFull = false;
  expect(run(1)).toEqual({ unsyncedMs: 0, stuck: [] });
  leader.isPaused = true;
  expect(run(20)?.stuck).toEqual([]);
  expect(createNode().sampleAfter(60_000)).toEqual({ unsyncedMs: 2_000, stuck: [] });
});
