import { describe, expect, it } from 'vitest';
import { drawRatios } from './chart.ts';
import { type CompareEnvironment, createDocument, formatDocument } from './document.ts';
import { MEASUREMENTS, type RoundResult, SYSTEMS } from './measurements.ts';
import { renderComparison } from './page.ts';

const ENVIRONMENT: CompareEnvironment = {
  version: '0.1.0',
  commit: null,
  fileSystem: 'ext4',
  elapsedSeconds: 60,
  startedAt: '1970-01-01T00:00:00.000Z',
  machine: { cpu: 'a cpu', cores: 2, memoryBytes: 1, kernel: 'Linux', node: 'v20' },
  loadAverage: 0.1,
  systems: SYSTEMS.map((name) => ({ name, versions: { [name]: '1' }, setting: 'so' })),
  skipped: [],
};
const PACE = { rounds: 3, seconds: 8, warmUpSeconds: 2, records: 100_000 };

/** All systems in all rounds, Ringkeep three times as fast. */
function measureAll(errors: number | null = 0): RoundResult[] {
  return [1, 2, 3].flatMap((round) =>
    SYSTEMS.flatMap((system) =>
      MEASUREMENTS[system].map(({ name }) => {
        const speed = (system === 'ringkeep' ? 3 : 1) * round;
        const latency = { mean: 1 / speed, p50: 1 / speed, p99: 1 / speed };
        const figures = { count: 1, errors, seconds: 8, throughput: 2_000 * speed, ...latency };
        return { round, system, name, figures };
      }),
    ),
  );
}

describe('createDocument', () => {
  it('lists the ratios by name, with their spread and all measurements', () => {
    const document = createDocument({ measured: measureAll(), idle: [], failures: [] }, PACE, ENVIRONMENT);
    expect(document.rounds).toBe(3);
    expect(Object.keys(document.ratios)).toEqual([
      ...['routed_put_64_16kib_vs_etcd', 'routed_put_256_1kib_vs_etcd', 'routed_put_256_32_clients_vs_etcd'],
      ...['routed_put_64_32_clients_vs_etcd', 'routed_put_256_vs_etcd', 'put_p99_at_2000_vs_etcd'],
      ...['put_quorum_256_vs_etcd', 'put_quorum_1024_vs_etcd', 'get_linearizable_256_vs_etcd'],
      ...['put_1_p50_vs_etcd', 'put_quorum_256_vs_redis_wait'],
      ...['put_quorum_256_vs_redis_wait_64', 'put_quorum_64_vs_redis_wait_64', 'routed_vs_direct'],
      ...['if_version_256_vs_etcd', 'increment_256_vs_etcd'],
    ]);
    expect(document.ratios.put_quorum_256_vs_etcd).toBeCloseTo(3);
    expect(document.ratios.put_1_p50_vs_etcd).toBeCloseTo(1 / 3);
    expect(document.ratios.routed_vs_direct).toBe(1);
    expect(document.spread.get_linearizable_256_vs_etcd).toMatchObject({
      figure: 'throughput',
      required: { atLeast: 3 },
      goal: { atLeast: 8 },
      met: true,
    });
    expect(document.measurements).toHaveLength(3 * (9 + 4 + 17));
    expect(document.measurements[0]).toMatchObject({ round: 1, system: 'etcd', throughput: 2_000 });
    const etcd = document.medians.find(({ system, name }) => system === 'etcd' && name === 'put_256');
    expect(etcd?.throughput).toEqual({ median: 4_000, min: 2_000, max: 6_000 });
    expect(JSON.parse(JSON.stringify(document))).toEqual(document);
  });

  it('has null for a ratio whose peer was skipped, and says how to install it', () => {
    const measured = measureAll().filter(({ system }) => system !== 'redis');
    const skipped = [{ system: 'redis', missing: ['redis-server'], install: 'apt-get install it' }] as const;
    const document = createDocument({ measured, idle: [], failures: [] }, PACE, {
      ...ENVIRONMENT,
      skipped,
    });
    expect(document.ratios.put_quorum_256_vs_redis_wait).toBeNull();
    expect(document.ratios.routed_vs_direct).toBe(1);
    const text = formatDocument(document);
    expect(text).toContain('redis is skipped: redis-server not found; install: apt-get install it');
    expect(text).toMatch(/put_quorum_256_vs_redis_wait +not measured/);
    expect(text).toMatch(/put_quorum_256_vs_etcd +3\.00 +≥ 2 +≥ 4 +met$/m);
    expect(text).toMatch(/put_p99_at_2000_vs_etcd +0\.33 +≤ 1\.2 +≤ 0\.5 +met$/m);
    expect(text).toMatch(/idle CPU, % of a core +not measured/);
  });

  it('leaves a stalled round out of the latencies, counts its throughput, and warns of it', () => {
    const stall = { count: 0, throughput: 0, mean: null, p50: null, p99: null };
    const withStalls = (...rounds: number[]) => {
      const measured = measureAll()
        .filter(({ system, name }) => system === 'ringkeep' && name === 'put_1')
        .map((one) => (rounds.includes(one.round) ? { ...one, figures: { ...one.figures, ...stall } } : one));
      return createDocument({ measured, idle: [], failures: [] }, PACE, ENVIRONMENT);
    };
    const { medians, warnings } = withStalls(2);
    expect(medians).toMatchObject([{ throughput: { min: 0 }, p99: { min: 1 / 9, max: 1 / 3 } }]);
    expect(warnings[0]).toContain('ringkeep put_1 in round 2 has no latency');
    expect(formatDocument(withStalls(1, 2, 3))).toMatch(/^ringkeep put_1 +0 +– +– +– +0$/m);
  });

  it('judges the idle cluster by the median of the rounds that have it', () => {
    const of = (...percents: number[]) => {
      const idle = percents.map((cpuPercent, at) => ({ round: at + 2, cpuPercent }));
      return createDocument({ measured: [], idle, failures: [] }, PACE, ENVIRONMENT);
    };
    expect(of(2, 4).idleCpuPercent).toMatchObject({ median: 3, byRound: [null, 2, 4], met: true });
    expect(formatDocument(of(3.1))).toMatch(/idle CPU, % of a core +3\.10 +≤ 3 +≤ 1 +missed$/m);
  });

  it('judges the bytes written by their median, and omits disk space that was not measured', () => {
    const measured = measureAll()
      .filter(({ system, name }) => system === 'ringkeep' && name === 'routed_put_64_16kib')
      .map((one) => ({ ...one, figures: { ...one.figures, writtenPerValueByte: 1 + one.round } }));
    expect(createDocument({ measured, idle: [], failures: [] }, PACE, ENVIRONMENT).disk).toEqual({
      writtenPerValueByte: {
        median: 3,
        min: 2,
        max: 4,
        required: { atMost: 2.5 },
        goal: { atMost: 1.2 },
        met: false,
      },
    });
  });

  it('warns of errors, rates that were not reached, data in memory and a machine that was busy', () => {
    const slow = measureAll(2).map((one) => ({ ...one, figures: { ...one.figures, throughput: 1_000 } }));
    const facts = { ...ENVIRONMENT, fileSystem: 'tmpfs', loadAverage: 1.5 };
    const failures = [{ round: 2, system: 'etcd', measurement: null, message: 'no disk' }];
    const document = createDocument({ measured: slow, idle: [], failures }, PACE, facts);
    const warnings = document.warnings.join('\n');
    expect(warnings).toContain('etcd put_256 in round 1 had 2 errors');
    expect(warnings).toContain('ringkeep put_at_2000 in round 3 achieved only 1000 of 2000');
    expect(warnings).toContain('tmpfs');
    expect(warnings).toContain('load average was 1.5');
    expect(formatDocument(document)).toContain('failed: etcd start in round 2: no disk');
    expect(createDocument({ measured: [], idle: [], failures: [] }, PACE, ENVIRONMENT).warnings).toHaveLength(
      1,
    );
  });
});

describe('the chart and the page', () => {
  const measured = measureAll()
    .filter(({ name }) => name === 'routed_put_64_16kib')
    .map((one) => ({
      ...one,
      figures: { ...one.figures, throughput: one.system === 'etcd' ? 4 : 2 ** one.round },
    }));
  const failures = [{ round: 1, system: 'etcd', measurement: null, message: '<script>' }];
  const document = createDocument({ measured, idle: [], failures }, PACE, ENVIRONMENT);

  it('draws only measured ratios, with median, range, target and goal on a logarithmic axis', () => {
    const svg = drawRatios(document);
    expect(svg).toContain('puts of 16 KiB, 64 in flight');
    expect(svg).not.toContain('32 clients');
    expect(svg).toContain('1.00 (0.50–2.00)');
    // The axis runs from 0.5 at x = 370 to 2 at x = 770.
    for (const mark of ['cx="570"', 'M370 79L770 79', 'M570 69L570 89', 'M770 73l'])
      expect(svg).toContain(mark);
  });

  it('draws a ratio of 0 at the left end of the axis', () => {
    const stalled = measured.map((one) =>
      one.system === 'etcd' ? one : { ...one, figures: { ...one.figures, throughput: 0 } },
    );
    const svg = drawRatios(createDocument({ measured: stalled, idle: [], failures }, PACE, ENVIRONMENT));
    expect(svg).toContain('cx="370"');
    expect(svg).not.toMatch(/NaN|Infinity/);
  });

  it('shows the chart on the page, and escapes error messages', () => {
    const page = renderComparison(document);
    expect(page).toContain(drawRatios(document));
    expect(page).toContain('failed: etcd start in round 1');
    expect(page).not.toContain('<script>');
  });
});
