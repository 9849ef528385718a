/** The state machine of the circuit breaker. */
import { describe, expect, it } from 'vitest';
import { CIRCUIT_BREAKER_DEFAULTS, type CircuitChange, Circuits, type ProbeResult } from './circuits.ts';

const PARTITION = 2;

/** Returns circuits in which a call has been waiting for the partition since time 0. */
function waiting(): Circuits {
  const circuits = new Circuits(CIRCUIT_BREAKER_DEFAULTS);
  circuits.recordWaiting(PARTITION, 0);
  return circuits;
}

/** Runs a probe that is due at `now` and ends a second later. */
function probe(circuits: Circuits, now: number, result: ProbeResult): CircuitChange | null {
  expect(circuits.dueProbes(now)).toEqual([PARTITION]);
  circuits.beginProbe(PARTITION);
  expect(circuits.dueProbes(now + 60_000)).toEqual([]);
  return circuits.endProbe(PARTITION, result, now + 1_000);
}

/** Returns circuits in which the partition's circuit has opened at 3,500 ms. */
function opened(): Circuits {
  const circuits = waiting();
  const changes = [500, 1_500, 2_500].map((now) => probe(circuits, now, 'failed'));
  expect(changes).toEqual([null, null, { partition: PARTITION, state: 'open', previous: 'closed' }]);
  return circuits;
}

describe('a closed circuit', () => {
  it('is probed once the oldest call has waited for probeAfterMs, unless an answer comes first', () => {
    const circuits = waiting();
    circuits.recordWaiting(PARTITION, 400);
    expect([circuits.dueProbes(499), circuits.dueProbes(500)]).toEqual([[], [PARTITION]]);
    circuits.recordAnswer(PARTITION);
    expect(circuits.isIdle).toBe(true);
  });

  it('opens after probeFailures failed probes, and leaves the other circuits closed', () => {
    const circuits = opened();
    expect([1, PARTITION].map((partition) => circuits.stateOf(partition))).toEqual(['closed', 'open']);
    expect(circuits.areAllClosed).toBe(false);
  });

  it('forgets its failures after a successful probe', () => {
    const circuits = waiting();
    probe(circuits, 500, 'failed');
    probe(circuits, 1_500, 'failed');
    expect(probe(circuits, 2_500, 'succeeded')).toBeNull();
    circuits.recordWaiting(PARTITION, 4_000);
    expect(probe(circuits, 4_500, 'failed')).toBeNull();
  });

  it('ignores a failed probe during which a call was answered', () => {
    const circuits = waiting();
    probe(circuits, 500, 'failed');
    probe(circuits, 1_500, 'failed');
    circuits.beginProbe(PARTITION);
    circuits.recordAnswer(PARTITION);
    expect(circuits.endProbe(PARTITION, 'failed', 3_500)).toBeNull();
    expect(circuits.isIdle).toBe(true);
  });

  it('repeats an inconclusive probe without counting it', () => {
    const circuits = waiting();
    const results = ['failed', 'inconclusive', 'failed', 'inconclusive', 'failed'] as const;
    const states = results.map((result, index) => probe(circuits, 500 + index * 1_000, result)?.state);
    expect(states).toEqual([undefined, undefined, undefined, undefined, 'open']);
  });
});

describe('an open circuit', () => {
  it('becomes half-open after probeIntervalMs, and closes if the probe succeeds', () => {
    const circuits = opened();
    expect([circuits.dueProbes(3_999), circuits.dueProbes(4_000)]).toEqual([[], [PARTITION]]);
    expect(circuits.beginProbe(PARTITION)).toMatchObject({ previous: 'open', state: 'half-open' });
    const change = circuits.endProbe(PARTITION, 'succeeded', 4_001);
    expect(change).toMatchObject({ previous: 'half-open', state: 'closed' });
    expect([circuits.areAllClosed, circuits.isIdle]).toEqual([true, true]);
  });

  it.each(['failed', 'inconclusive'] as const)('opens again after a probe that ends as %s', (result) => {
    const circuits = opened();
    expect(probe(circuits, 4_000, result)).toMatchObject({ previous: 'half-open', state: 'open' });
    expect(circuits.dueProbes(5_499)).toEqual([]);
    probe(circuits, 5_500, 'succeeded');
    expect(circuits.areAllClosed).toBe(true);
  });

  it('is not closed by the answer to a call', () => {
    const circuits = opened();
    circuits.recordAnswer(PARTITION);
    circuits.beginProbe(PARTITION);
    circuits.recordAnswer(PARTITION);
    expect(circuits.endProbe(PARTITION, 'failed', 5_000)?.state).toBe('open');
  });

  it('tells callers to wait for the next probe', () => {
    const circuits = opened();
    expect([3_500, 3_799.5, 4_020].map((now) => circuits.retryAfterMs(PARTITION, now))).toEqual([
      500, 201, 1,
    ]);
    circuits.beginProbe(PARTITION);
    expect(circuits.retryAfterMs(PARTITION, 4_030)).toBe(500);
  });
});
