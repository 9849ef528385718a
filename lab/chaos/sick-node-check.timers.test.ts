/** Runs the check of G13 on virtual time against scripted write latencies, and reads its verdict. */
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RingkeepError } from '#src/common/errors.ts';
import { type CheckedFault, SickNodeCheck, type SickNodeResult } from './sick-node-check.ts';
import { judgeSickNodes } from './sick-node-verdict.ts';
import { nowUs } from './workload/index.ts';

const sleep = (ms = 0): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

beforeEach(() => {
  vi.useFakeTimers();
  // Fake timers do not replace this module.
  vi.spyOn(timers, 'setTimeout').mockImplementation(sleep);
  syncBuiltinESMExports();
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

const FAST_MS = 5;
const TIMEOUT_MS = 10_000;
const HUNG: CheckedFault = { kind: 'hung-disk', family: 'disk', impairment: { nodes: ['a'] } };
const SLOW: CheckedFault = { kind: 'slow-disk', family: 'disk', impairment: { nodes: ['a'], delayMs: 400 } };
const PLACEMENTS = [
  { partition: 0, leader: 'a', voters: ['a', 'b', 'c'] },
  { partition: 1, leader: 'a', voters: ['a'] },
];

interface Script {
  readonly faults: readonly CheckedFault[];
  /** The latency of a direct write to partition 0 that begins `atMs` after the faults. Infinity is a timeout. */
  readonly latencyMs?: (atMs: number) => number;
  /** The latency of the writes before the faults. */
  readonly calmMs?: number;
  /** The test runner is stalled for this long after the faults. */
  readonly stalledMs?: number;
  /** The stall repeats at this interval. */
  readonly stallEveryMs?: number;
  readonly slack?: number;
  readonly doubtfulKinds?: readonly string[];
}

/** Runs a round, in which partition 1 has no healthy quorum and never acknowledges a write. */
async function runRound(script: Script): Promise<SickNodeResult | null> {
  const { faults, latencyMs = () => FAST_MS, calmMs = FAST_MS, stalledMs = 0, slack = 1 } = script;
  const from = nowUs();
  const put = async (key: string): Promise<void> => {
    const scripted = key.startsWith('direct-0-') ? latencyMs((nowUs() - from) / 1_000) : FAST_MS;
    const ms = /^\w+-1-/.test(key) ? Infinity : scripted;
    await sleep(Math.min(ms, TIMEOUT_MS));
    if (ms === Infinity) throw new RingkeepError('UNAVAILABLE', 'no leader answered');
  };
  const history = [{ key: 'probe-0-0', call: from - calmMs * 1_000, return: from, output: { result: 'ok' } }];
  const harness = {
    options: { paceMs: 12 },
    history,
    client: () => ({ put }),
    nextValue: String,
  };
  const monitor = {
    map: { basePartitions: 2, partitions: 2 },
    layout: { placements: PLACEMENTS, routers: ['r'] },
    harnessStalls: Array.from({ length: script.stallEveryMs === undefined ? 1 : 300 }, (_, at) => {
      const start = from + at * (script.stallEveryMs ?? 0) * 1_000;
      return { from: start, to: start + stalledMs * 1_000 };
    }),
  };
  const check = new SickNodeCheck(1, { harness: harness as never, monitor, slack });
  for (const fault of faults) check.onFault(fault);
  const result = check.finish(script.doubtfulKinds ?? []).finally(() => check.stop());
  await vi.runAllTimersAsync();
  return result;
}

const stoppedUntil = (endMs: number) => (atMs: number) => Math.max(FAST_MS, endMs - atMs);
const slowUntil = (endMs: number) => (atMs: number) => (atMs < endMs ? 400 : FAST_MS);

it('measures both times in the partitions that have a healthy quorum', async () => {
  const result = (await runRound({ faults: [HUNG], latencyMs: stoppedUntil(2_500) }))!;
  expect(result.covered).toEqual([{ partition: 0, isLeaderHit: true }]);
  expect(result.bounds).toMatchObject([
    { what: 'time until writes resume', limit: 3_000, measured: 2_500, result: 'met' },
    { what: 'time until latency is normal', limit: 10_000, measured: 2_500, result: 'met' },
  ]);
  expect(judgeSickNodes([result]).result).toBe('held');
});

it.each<[string, Script, string[]]>([
  ['writes that resume late', { faults: [HUNG], latencyMs: stoppedUntil(3_200) }, ['missed', 'met']],
  ['writes that never resume', { faults: [HUNG], latencyMs: () => Infinity }, ['missed', 'missed']],
  ['writes that resume but stay slow', { faults: [HUNG], latencyMs: () => 400 }, ['met', 'missed']],
  ['latency that is normal in time', { faults: [SLOW], latencyMs: slowUntil(9_400) }, ['met']],
  ['latency that is normal too late', { faults: [SLOW], latencyMs: slowUntil(10_400) }, ['missed']],
  [
    'a node that answers quickly for a quarter of the time',
    { faults: [SLOW], latencyMs: (atMs) => Math.max(FAST_MS, 900 - (atMs % 1_200)) },
    ['missed'],
  ],
  [
    'a slow write now and then',
    { faults: [SLOW], latencyMs: (atMs) => (atMs % 1_000 > 890 ? 150 : FAST_MS) },
    ['met'],
  ],
  [
    'a delay that a stall of the test runner explains',
    { faults: [HUNG], latencyMs: stoppedUntil(3_500), stalledMs: 600 },
    ['undecided', 'met'],
  ],
  [
    'a delay that is longer than a stall of the test runner',
    { faults: [HUNG], latencyMs: stoppedUntil(3_500), stalledMs: 400 },
    ['missed', 'met'],
  ],
  [
    'a write that hangs on a machine whose writes are always slow',
    { faults: [HUNG], latencyMs: () => Infinity, calmMs: 1_500 },
    ['missed', 'missed'],
  ],
  [
    'writes that are slow only while the test runner is stalled',
    { faults: [SLOW], latencyMs: () => 150, stalledMs: 100, stallEveryMs: 200 },
    ['undecided'],
  ],
  [
    'a round in which the test runner hardly runs',
    { faults: [HUNG], latencyMs: () => Infinity, stalledMs: 950, stallEveryMs: 1_000 },
    ['undecided', 'undecided'],
  ],
  ['a delay within the slack', { faults: [SLOW], latencyMs: slowUntil(15_000), slack: 2 }, ['met']],
])('judges %s', async (_, script, results) => {
  const result = (await runRound(script))!;
  expect(result.bounds.map((bound) => bound.result)).toEqual(results);
  const { result: verdict, breaches } = judgeSickNodes([result]);
  const missed = results.filter((one) => one === 'missed');
  expect(verdict).toBe(
    missed.length > 0 ? 'broken' : results.includes('undecided') ? 'not exercised' : 'held',
  );
  expect(breaches.map(({ key }) => key)).toEqual(missed.map(() => expect.stringMatching(/^direct-0-/)));
});

it.each<[string, Script]>([
  [
    'which nodes stay healthy under flood is not known',
    { faults: [HUNG, { kind: 'flood', family: 'clients', impairment: undefined }] },
  ],
  ['hung-disk was not confirmed', { faults: [HUNG], doubtfulKinds: ['hung-disk'] }],
  ['no partition has a healthy quorum', { faults: [HUNG, { ...SLOW, impairment: { nodes: ['b'] } }] }],
  ['slow-disk adds 400 ms, and writes of up to 450 ms are normal', { faults: [SLOW], calmMs: 150 }],
])('does not judge a round, and says why: %s', async (reason, script) => {
  const verdict = judgeSickNodes([(await runRound(script))!]);
  expect(verdict).toMatchObject({ result: 'not exercised', reason: expect.stringContaining(reason) });
});

it('has no result for a round without a sick node', async () => {
  expect(await runRound({ faults: [{ kind: 'join', family: 'members', impairment: undefined }] })).toBeNull();
});
