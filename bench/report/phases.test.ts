import { expect, it } from 'vitest';
import { PhaseRecorder } from '../load/phases.ts';
import { phasesOf, toFaultJson } from './phases.ts';

const FAULT = { from: 1_000, to: 2_000 };

function phasesUntil(to: number) {
  const recorder = new PhaseRecorder(FAULT, to);
  for (const [latencyMs, now] of [
    [1, 500],
    [600, 1_500],
    [700, 2_500],
    [2, 2_600],
  ] as const)
    recorder.succeeded(latencyMs, now);
  recorder.failed(1_500, 2_900);
  const gaps = new Map([
    [
      0,
      [
        { partition: 0, from: -500, to: 60 },
        { partition: 0, from: 990, to: 2_190 },
      ],
    ],
    [1, [{ partition: 1, from: 0, to: 3_100 }]],
  ]);
  const phases = phasesOf([recorder.reports(), recorder.reports()], gaps, FAULT, { from: 0, to });
  return toFaultJson([{ fault: { text: 'a split', phases } }])!.phases;
}

it('charges a fault with every operation and outage that overlaps it, but not with an unused partition', () => {
  expect(phasesUntil(3_000)).toMatchObject([
    { phase: 'before', throughput: 2, latency: { count: 2, max: 1 }, failed: 0, outageMs: 60 },
    { phase: 'during', throughput: 2, latency: { count: 4 }, failed: 2, outageMs: 1_200 },
    { phase: 'after', throughput: 4, latency: { count: 2, max: 2 }, failed: 0, outageMs: 0 },
  ]);
});

it('omits a phase that an interrupted run did not reach', () => {
  expect(phasesUntil(1_500)).toMatchObject([{ phase: 'before' }, { phase: 'during', outageMs: 510 }]);
});
