/**
 * `npm run bench:secure`: measures the cost of TLS, a token and access rights. An open cluster (without TLS
 * and authentication) and a secure cluster run side by side. Each load runs on one of them and directly
 * afterwards on the other, so that other activity on the machine affects the two runs alike. The cluster that
 * is not being measured is idle. bench/README.md describes the method.
 * INVARIANT: a run counts only if no operation has failed.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Command } from 'commander';
import { durationIn, integerParser } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { percentileMs } from '../load/histogram.ts';
import { monotonicMs } from '../load/monotonic.ts';
import { decimal } from '../options.ts';
import { readProcessStats } from '../servers/sampler.ts';
import {
  type Measurement,
  type NamedCase,
  rotateForRound,
  runStudy,
  type Size,
  type Table,
  Testbed,
} from '../study/index.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
}

const SIDES = ['open', 'secure'] as const;
const SIZE: Size = { records: 10_000, valueBytes: 100, partitions: 48, nodes: 3, inFlight: 256 };
/** The warm-up before each run. Every run creates new SDK clients, which need time to connect. */
const WARM_UP_SECONDS = 0.3;

type Side = (typeof SIDES)[number];

interface Load {
  readonly operation: 'put' | 'get';
  readonly mode: 'direct' | 'routed';
  readonly inFlight: number;
}

interface SecureCase extends NamedCase, Load {
  readonly side: Side;
}

const LOADS = (['direct', 'routed'] as const).flatMap((mode): Load[] => [
  { operation: 'put', mode, inFlight: 256 },
  { operation: 'get', mode, inFlight: 256 },
  { operation: 'put', mode, inFlight: 1 },
]);

/**
 * For each load, the two cases to compare: one on the cluster without TLS and authentication, and one on the
 * secure cluster.
 */
const PAIRS = LOADS.map((load): SecureCase[] => {
  const name = `${load.operation}, ${load.inFlight} in flight, ${load.mode}`;
  return [
    { ...load, name: `${name}, open`, side: 'open' },
    { ...load, name: `${name}, secure`, side: 'secure', baseline: `${name}, open` },
  ];
});

/**
 * The result tables. Loads with many operations in flight are compared by CPU time per operation, and loads
 * with one operation in flight by latency.
 */
const TABLES: readonly Table[] = [
  { metrics: [{ key: 'cpuUs', label: 'CPU µs/op', compare: 'ratio' }] },
  { metrics: [{ key: 'p50Ms', label: 'p50 ms', compare: 'difference' }] },
];

function cpuMsOf({ cluster }: Testbed): number {
  const each = cluster.servers().map(({ pid }) => readProcessStats(pid ?? 0)?.cpuMs);
  if (each.includes(undefined))
    throw new RingkeepError('NOT_READY', 'cannot read the CPU time of a server from /proc');
  return each.reduce((sum: number, cpuMs) => sum + cpuMs!, 0);
}

/**
 * Measures one run. If no operation completes, as on a very busy machine, retries with twice the duration.
 */
async function measure(testbed: Testbed, load: SecureCase, durationMs: number): Promise<Measurement> {
  const { name, operation, mode, inFlight } = load;
  let serversPercent = 0;
  // Read the servers' CPU time directly, because the harness's one-second samples may not align with the
  // measured period.
  const measureServerCpu = async ({
    measureFrom,
    endAt,
  }: {
    measureFrom: number;
    endAt: number;
  }): Promise<void> => {
    await delay(measureFrom - monotonicMs());
    const [from, before] = [monotonicMs(), cpuMsOf(testbed)];
    await delay(endAt - monotonicMs());
    serversPercent = (100 * (cpuMsOf(testbed) - before)) / (monotonicMs() - from);
  };
  const putShare = operation === 'put' ? 1 : 0;
  const run = await testbed.run({ ...SIZE, inFlight }, putShare, { mode, durationMs }, measureServerCpu);
  const [failure] = run.failures;
  if (failure !== undefined)
    throw new RingkeepError('UNAVAILABLE', `${name}: an operation failed with ${failure.code}`);
  // This recursion terminates, because an operation that never completes eventually fails with a timeout.
  if (run.throughput === 0) return measure(testbed, load, 2 * durationMs);
  if (inFlight === 1) return { values: { p50Ms: percentileMs(run.all, 50) } };
  const percent = run.clients.reduce((sum, { cpuPercent }) => sum + cpuPercent, serversPercent);
  return { values: { cpuUs: (percent * 10_000) / run.throughput } };
}

const command = new Command()
  .description('measure the cost of TLS, token authentication and access rights, in paired runs')
  .option('--rounds <n>', 'pairs of runs (open and secure) for each load', integerParser(1, 100), 15)
  .option('--seconds <n>', 'duration of each run', durationIn('s', decimal(600)), 1);

await runStudy<Flags>({
  name: 'secure',
  title: 'The cost of security',
  command,
  quick: { rounds: 1, seconds: 0.5 },
  async run({ rounds, seconds }, context) {
    const study = { ...context, options: { seconds, warmUpSeconds: WARM_UP_SECONDS, processes: 1 } };
    const testbeds: Partial<Record<Side, Testbed>> = {};
    try {
      for (const side of SIDES) {
        const directory = join(context.directory, side);
        mkdirSync(directory);
        testbeds[side] = await Testbed.open({ ...SIZE, secure: side === 'secure' }, { ...study, directory });
        await testbeds[side].load(SIZE);
      }
      await context.runSection({
        name: 'open and secure clusters',
        description: `runs of ${seconds} s; each secure run is compared with the open run of the same round`,
        tables: TABLES,
        cases: PAIRS.flat(),
        // Run every case once before the first round, so that all processes have JIT-compiled their hot code.
        warmUp: PAIRS.flat(),
        rounds,
        order: (round) => PAIRS.flatMap((pair) => rotateForRound(pair, round + 1)),
        measure: (load) => measure(testbeds[load.side]!, load, seconds * 1_000),
      });
    } finally {
      await Promise.all(Object.values(testbeds).map((testbed) => testbed.close()));
    }
  },
});
