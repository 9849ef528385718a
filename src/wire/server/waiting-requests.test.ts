/** Tests that requests which wait for something other than load throttle nobody, and hide no overload. */
import { describe, expect, it } from 'vitest';
import { type Load, type Machine, run } from '../../../test/support/fixtures/queueing-model.ts';

/** A client's rate depends on its requests in flight, so any throttling shows. */
const SLOW_LINKS: Machine = { unitMs: 0.02, syncMs: () => 2, linkMs: 60, stepMs: 1 };
const SATURATED_CPU: Machine = { unitMs: 0.25, syncMs: () => 1, stepMs: 0.5 };
const QUIET: Load = { everyMs: 200 };

/** Returns waits that are spread evenly over a range. */
const between =
  (lowMs: number, highMs: number) =>
  (n: number): number =>
    lowMs + (highMs - lowMs) * ((n * 0.618) % 1);
const TIMES_OUT: Load = { waitMs: () => 2_500, fails: true };
const OWN: Load = { connection: 'busy' };

describe.each(['normal', 'low'])('a busy client of %s priority', (priority) => {
  const busy: Load = { ...OWN, inFlight: 128, lowPriority: priority === 'low', fromMs: 300 };
  const [usual] = run(SLOW_LINKS, [busy, QUIET]);

  it.each<[string, Load[]]>([
    ['a write that waits for a dead voter', [{ ...TIMES_OUT, inFlight: 1 }]],
    ['such a write and a quiet client', [{ ...TIMES_OUT, inFlight: 1 }, QUIET]],
    ['such a write from a router', [{ ...TIMES_OUT, inFlight: 1, connection: 'router' }]],
    ['such a write every 100 ms', [{ ...TIMES_OUT, everyMs: 100 }]],
    ['300 writes without a quorum', [{ inFlight: 300, waitMs: between(2_000, 3_000), fails: true }]],
    ['1,000 reads without a leader', [{ ...TIMES_OUT, inFlight: 1_000, isRead: true }]],
    ['writes that wait for a voter which pauses', [{ inFlight: 4, waitMs: (n) => (n % 8 < 4 ? 1_500 : 0) }]],
    ['a write that waits for a slow voter', [{ inFlight: 1, waitMs: () => 100 }]],
    ['writes that wait briefly for locks', [{ inFlight: 2, waitMs: between(0, 80) }]],
    ['50 reads that wait for locks', [{ inFlight: 50, isRead: true, waitMs: between(0, 1_000) }]],
    ['waits for reservations and a quiet client', [{ inFlight: 2, waitMs: between(200, 900) }, QUIET]],
    [
      'a handover or a snapshot hold every second',
      [{ everyMs: 50, waitMs: (n) => (n % 20 === 0 ? 300 : 0) }],
    ],
    ['200 waiting writes of its own', [{ ...OWN, ...TIMES_OUT, inFlight: 200 }, QUIET]],
    ['200 waiting reads of its own', [{ ...OWN, ...TIMES_OUT, inFlight: 200, isRead: true }]],
    ['a large waiting write of its own', [{ ...OWN, ...TIMES_OUT, inFlight: 1, bytes: 1_000_000 }, QUIET]],
    ['a waiting write of low priority', [{ ...TIMES_OUT, inFlight: 1, lowPriority: true }, QUIET]],
    [
      "its own and another client's waits for locks",
      [
        { ...OWN, inFlight: 16, waitMs: between(100, 900) },
        { inFlight: 4, waitMs: between(100, 900) },
      ],
    ],
  ])('keeps three quarters of its rate beside %s', (_, others) => {
    const [beside] = run(SLOW_LINKS, [busy, ...others.map((load) => ({ ...load, fromMs: 500 }))]);
    expect(beside!.count / usual!.count).toBeGreaterThan(0.75);
  });

  it('reaches its rate if it starts beside a client whose writes always wait for a slow voter', () => {
    const late = { ...busy, fromMs: 1_100 };
    const [alone] = run(SLOW_LINKS, [late, QUIET]);
    const [beside] = run(SLOW_LINKS, [late, { inFlight: 1, waitMs: () => 900 }]);
    // The count includes the first seconds, in which the allowance grows.
    expect(beside!.count / alone!.count).toBeGreaterThan(0.6);
  });
});

it("serves a router's writes while 500 of its reads wait", () => {
  const writes: Load = { connection: 'router', inFlight: 128 };
  const [alone] = run(SLOW_LINKS, [writes]);
  const [beside] = run(SLOW_LINKS, [writes, { ...writes, ...TIMES_OUT, inFlight: 500, isRead: true }]);
  expect(beside!.count / alone!.count).toBeGreaterThan(0.9);
});

describe("a client's gets, while 16 of its writes and 4 of another client wait,", () => {
  function keptFraction(waitMs: (n: number) => number): number {
    const gets: Load = { ...OWN, inFlight: 32, isRead: true, fromMs: 300 };
    const writes: Load = { inFlight: 4, waitMs, fromMs: 500 };
    const [alone] = run(SLOW_LINKS, [gets]);
    const [beside] = run(SLOW_LINKS, [gets, { ...writes, ...OWN, inFlight: 16 }, writes]);
    return beside!.count / alone!.count;
  }

  it('keep their rate if the writes wait for a slow voter', () => {
    expect(keptFraction(() => 900)).toBeGreaterThan(0.75);
  });

  it('keep their rate if the writes wait for locks', () => {
    expect(keptFraction(between(100, 900))).toBeGreaterThan(0.75);
  });
});

describe('a light client is still protected', () => {
  const LIGHT: Load = { inFlight: 2 };
  const FLOOD: Load = { inFlight: 1_000, fromMs: 1_000 };

  // Without throttling, each of these floods delays a request by at least 250 ms.
  it.each<[string, Load[], number]>([
    ['a flood beside writes that time out', [FLOOD, { everyMs: 50, waitMs: () => 700, fails: true }], 10],
    ['a flood beside waits for locks', [FLOOD, { inFlight: 4, waitMs: between(0, 400) }], 10],
    ['a flood of which some requests wait', [{ ...FLOOD, waitMs: (n) => (n % 50 === 0 ? 900 : 0) }], 10],
    ['a flood of requests that fail', [{ ...FLOOD, fails: true }], 10],
    ['a flood of reads', [{ ...FLOOD, isRead: true }], 10],
    ['a flood of large values', [{ ...FLOOD, inFlight: 16, bytes: 1_000_000 }], 20],
  ])('from %s', (_, others, p99Ms) => {
    expect(run(SATURATED_CPU, [LIGHT, ...others])[0]!.p99Ms).toBeLessThan(p99Ms);
  });

  it('from a flood whose requests all fail after it has been served quickly', () => {
    const machine: Machine = { ...SATURATED_CPU, unitMs: 0.1 };
    const quick: Load = { ...OWN, inFlight: 12, isRead: true, untilMs: 1_500 };
    const failing: Load = { ...OWN, inFlight: 200, bytes: 100_000, fails: true, fromMs: 1_500 };
    expect(run(machine, [{ everyMs: 20 }, quick, failing])[0]!.p99Ms).toBeLessThan(50);
  });

  it('from writes that fill the disk among far more gets', () => {
    const machine: Machine = { unitMs: 0.005, syncMs: (_, count) => 1 + 10 * count, stepMs: 1 };
    const writes: Load = { ...OWN, inFlight: 64, fromMs: 1_500 };
    const [withoutGets] = run(machine, [LIGHT, writes]);
    const [withGets] = run(machine, [LIGHT, { ...OWN, inFlight: 32, isRead: true }, writes]);
    expect(withGets!.count / withoutGets!.count).toBeGreaterThan(0.75);
  });

  it('from a flood that ran alone and delays it by a second', () => {
    const machine: Machine = { ...SATURATED_CPU, unitMs: 1, stepMs: 1 };
    const [light] = run(machine, [{ inFlight: 1, fromMs: 500 }, { inFlight: 1_000 }]);
    expect(light!.count).toBeGreaterThan(100);
  });
});
