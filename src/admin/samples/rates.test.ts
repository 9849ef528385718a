import { describe, expect, it } from 'vitest';
import { callsOf, clusterSample, counters } from '../../../test/support/fixtures/samples.ts';
import { ratesBetween } from './rates.ts';

describe('ratesBetween', () => {
  it('counts a routed call at its router and a direct call at its node', () => {
    const before = clusterSample(0, { r1: counters(5_000) }, { n1: counters(9_000) });
    const node = { ...counters(11_000, { get: callsOf(140, 1) }), directCalls: { get: callsOf(40, 1) } };
    const after = clusterSample(2_000, { r1: counters(7_000, { get: callsOf(100, 4, 6) }) }, { n1: node });
    const { total, operations, routers, nodes, seconds } = ratesBetween(before, after);
    expect(total).toMatchObject({ perSecond: 70, errorsPerSecond: 3, meanMs: 440 / 140 });
    expect(operations).toEqual({ get: total });
    expect([routers[0]!.perSecond, nodes[0]!.perSecond, seconds]).toEqual([50, 70, 2]);
    expect(nodes[0]!.cpuPercent).toBe(10);
  });

  it('takes percentiles from the calls of the interval, over all processes', () => {
    const old = { get: callsOf(1_000, 5_000) };
    const before = clusterSample(0, { r1: counters(5_000, old), r2: counters(5_000) });
    const r1 = counters(6_000, { ...old, put: callsOf(980, 1) });
    const after = clusterSample(1_000, { r1, r2: counters(6_000, { put: callsOf(20, 200) }) });
    const { total, operations } = ratesBetween(before, after);
    expect(Object.keys(operations)).toEqual(['put']);
    expect(total.p50Ms).toBeLessThan(1);
    expect(total.p99Ms).toBeCloseTo(175);
  });

  it('counts from zero for a process that has restarted or joined', () => {
    const before = clusterSample(0, { r1: counters(60_000, { get: callsOf(9_000, 1) }) });
    const restarted = { ...counters(400, { get: callsOf(10, 1) }), run: 'other' };
    const after = clusterSample(1_000, { r1: restarted, r2: counters(900, { get: callsOf(5, 1) }) });
    expect(ratesBetween(before, after).total.perSecond).toBe(15);
  });

  it('has no rates for a process that was unreachable in either sample', () => {
    const reachable = (time: number) =>
      clusterSample(time, { r1: counters(60_000, { get: callsOf(9_000, 1) }) });
    const unreachable = clusterSample(1_000, { r1: null });
    for (const rates of [
      ratesBetween(reachable(0), unreachable),
      ratesBetween(unreachable, reachable(2_000)),
    ]) {
      expect(rates.routers).toEqual([null]);
      expect(rates.total).toMatchObject({ perSecond: 0, meanMs: null, p99Ms: null });
    }
  });

  it('does not depend on the clocks of the routers that took the samples', () => {
    const before = clusterSample(90_000, { r1: counters(1_000) });
    const after = clusterSample(0, { r1: counters(2_000, { get: callsOf(7, 1) }) });
    expect(ratesBetween(before, after).total.perSecond).toBe(7);
    expect(ratesBetween(after, before).routers).toEqual([null]);
    expect(ratesBetween(after, after).routers).toEqual([null]);
  });
});
