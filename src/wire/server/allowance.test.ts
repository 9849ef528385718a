/** Runs the real admission against a queueing model of a server, on a clock of its own. */
import { describe, expect, it } from 'vitest';
import { type Load, type Machine, run } from '../../../test/support/fixtures/queueing-model.ts';

const SLOW_DISK: Machine = { unitMs: 0.05, syncMs: () => 10 };
const VERY_SLOW_DISK: Machine = { unitMs: 0.05, syncMs: () => 80 };
const SATURATED_CPU: Machine = { unitMs: 0.125, syncMs: () => 1 };
const MACHINES: [string, Machine][] = [
  ['a slow disk', SLOW_DISK],
  ['a very slow disk', VERY_SLOW_DISK],
  ['a saturated CPU', SATURATED_CPU],
];
const BUSY: Load = { inFlight: 256 };
const QUIET: Load = { everyMs: 200 };

describe.each(MACHINES)('with %s', (_, machine) => {
  it.each<[string, Load, Load[]]>([
    ['a quiet client', BUSY, [QUIET]],
    ['a quiet client that comes later', BUSY, [{ ...QUIET, fromMs: 1_000 }]],
    ['a client that sends once a second', BUSY, [{ everyMs: 1_000 }]],
    ['twenty quiet clients', BUSY, Array(20).fill(QUIET)],
    ['a quiet client, with large values', { inFlight: 16, bytes: 256 * 1024 }, [QUIET]],
  ])('a busy client keeps 85 percent of its rate beside %s', (_, busy, others) => {
    const [alone] = run(machine, [busy]);
    const [beside] = run(machine, [busy, ...others]);
    expect(beside!.count / alone!.count).toBeGreaterThan(0.85);
  });

  it.each([1_000, 2_000])('ordinary clients keep three quarters of their rate beside %i puts', (inFlight) => {
    const ordinary: Load[] = Array(8).fill({ inFlight: 32 });
    const [alone] = run(machine, ordinary);
    const [beside] = run(machine, [...ordinary, { inFlight, fromMs: 500 }]);
    expect(beside!.count / alone!.count).toBeGreaterThan(0.75);
  });

  it('low-priority work alone runs as fast as other work', () => {
    expect(run(machine, [{ ...BUSY, lowPriority: true }])).toEqual(run(machine, [BUSY]));
  });

  it.each([
    ['before', 0, 500],
    ['after', 500, 0],
  ])(
    'a modest load that begins %s low-priority work keeps its p99 within three times',
    (_, modestMs, bulkMs) => {
      const modest: Load = { everyMs: 5, fromMs: modestMs };
      const bulk: Load = { inFlight: 1_000, lowPriority: true, fromMs: bulkMs };
      const [alone] = run(machine, [modest]);
      const [bulkAlone] = run(machine, [bulk]);
      const [beside, bulkBeside] = run(machine, [modest, bulk]);
      expect(beside!.p99Ms / alone!.p99Ms).toBeLessThan(3);
      expect(bulkBeside!.count / bulkAlone!.count).toBeGreaterThan(0.4);
    },
  );
});

it('gives a busy client its rate back after the disk has become slow for everybody', () => {
  const machine: Machine = { unitMs: 0.05, syncMs: (now) => (now < 500 ? 5 : 60) };
  const [alone] = run(machine, [BUSY]);
  const [beside] = run(machine, [BUSY, QUIET]);
  expect(beside!.count / alone!.count).toBeGreaterThan(0.85);
});

it.each([
  ['a flood', 2_000, 5],
  ['a busy client that would delay it by 125 ms', 1_000, 80],
])('protects a quiet client from %s', (_, inFlight, p99Ms) => {
  const [quiet] = run(SATURATED_CPU, [{ everyMs: 100 }, { inFlight }]);
  expect(quiet!.p99Ms).toBeLessThan(p99Ms);
});

it('lets low-priority work progress beside a client that saturates the server', () => {
  const [alone] = run(SATURATED_CPU, [BUSY]);
  const [busy, bulk] = run(SATURATED_CPU, [BUSY, { ...BUSY, lowPriority: true }]);
  expect(bulk!.count).toBeGreaterThan(100);
  expect(busy!.count / alone!.count).toBeGreaterThan(0.6);
});
