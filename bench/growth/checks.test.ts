import { describe, expect, it } from 'vitest';
import { type Check, endsOf, judgeCheck, type MeasuredEnd } from './checks.ts';
import { BASE } from './dimensions.ts';
import type { Figures } from './figures.ts';

const MEBIBYTE = 1024 * 1024;

function end(changes: Partial<Figures> = {}, rest: Partial<MeasuredEnd> = {}): MeasuredEnd {
  const figures: Figures = {
    ...{ throughput: 10_000, p50Ms: 2, p99Ms: 9, errors: 0 },
    ...{ serverCpuUs: 80, clientCpuUs: 20, nodeRssAnonBytes: 200 * MEBIBYTE, ...changes },
  };
  const runs = { puts: figures, gets: figures, 'YCSB A': figures };
  return { ...BASE, x: 1, startSeconds: 4, idleCpuPercent: 2, runs, ...rest };
}

const missed = (check: Check, far: MeasuredEnd) =>
  judgeCheck(check, [end(), far]).flatMap(({ figure, met }) => (met ? [] : figure));

describe('the ends of a check', () => {
  it.each([
    ['keys', 'records', [10_000, 5_000_000], 256],
    ['nodes', 'nodes', [3, 9], 256],
    ['partitions', 'partitions', [12, 1_024], 64],
    ['clients', 'clients', [1, 50], 64],
  ] as const)('%s differ in %s only', (check, field, sizes, inFlight) => {
    expect(endsOf(check, 5_000_000, false)).toEqual(sizes.map((x) => ({ ...BASE, inFlight, [field]: x, x })));
  });
});

describe('judgeCheck', () => {
  it('lets the CPU of servers and clients together grow by a fifth with keys and nodes', () => {
    for (const check of ['keys', 'nodes'] as const) {
      expect(missed(check, end({ clientCpuUs: 40 }))).toEqual([]);
      expect(missed(check, end({ clientCpuUs: 41 }))).toEqual(['CPU µs/op, puts', 'CPU µs/op, gets']);
    }
  });

  it('lets it double with partitions and clients', () => {
    for (const check of ['partitions', 'clients'] as const) {
      expect(missed(check, end({ serverCpuUs: 180 }))).toEqual([]);
      expect(missed(check, end({ serverCpuUs: 181 }))).toEqual(['CPU µs/op, YCSB A']);
    }
  });

  it('bounds memory with keys, the idle cluster and the start with partitions, and allows no errors', () => {
    expect(missed('keys', end({ nodeRssAnonBytes: 600 * MEBIBYTE }))).toEqual([]);
    expect(missed('keys', end({ nodeRssAnonBytes: 601 * MEBIBYTE }))).toEqual(['RssAnon MiB of a node']);
    expect(missed('partitions', end({}, { idleCpuPercent: 4.1 }))).toEqual(['idle CPU, % of a core']);
    expect(missed('partitions', end({}, { startSeconds: 8.1 }))).toEqual(['start, seconds']);
    expect(missed('clients', end({ errors: 1 }))).toEqual(['errors']);
  });

  it('meets nothing that was not measured', () => {
    expect(missed('clients', end({ serverCpuUs: null }))).toEqual(['CPU µs/op, YCSB A']);
    expect(judgeCheck('keys', [end()]).filter(({ met }) => met)).toEqual([]);
  });
});
