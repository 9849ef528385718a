/**
 * `npm run bench:secure`: what TLS, a token and rights cost. An open and a secure cluster run side by side, and take each load in turns;
 * the one that waits is at rest. docs/BENCHMARKS.md has the method, document.ts the figures.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Command } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { percentileMs } from '../load/histogram.ts';
import { monotonicMs } from '../load/monotonic.ts';
import { decimal } from '../options.ts';
import { readProcessStats } from '../servers/sampler.ts';
import { type Host, rotateForRound, runStudy, type Size, Testbed } from '../study/index.ts';
import {
  costsOf,
  costsText,
  figureText,
  isSingle,
  LOADS,
  type Load,
  type Pair,
  type SecureDocument,
  titleOf,
} from './document.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
}

const SIDES = ['open', 'secure'] as const;
const SIZE: Size = { records: 10_000, valueBytes: 100, partitions: 48, nodes: 3, inFlight: 256 };
/** Of every run: its clients are new, and have to connect. */
const WARM_UP_SECONDS = 0.3;

type Testbeds = Record<(typeof SIDES)[number], Testbed>;

function cpuMsOf({ cluster }: Testbed): number {
  const each = cluster.servers().map(({ pid }) => readProcessStats(pid ?? 0)?.cpuMs);
  if (each.includes(undefined)) throw new RingkeepError('NOT_READY', 'the CPU of a server is not in /proc');
  return each.reduce((sum: number, cpuMs) => sum + cpuMs!, 0);
}

/** Resolves with the result of one run. If no operation completes in it, as on a very busy machine, the run is made longer. */
async function measure(testbed: Testbed, load: Load, durationMs: number): Promise<number> {
  const { operation, mode, inFlight } = load;
  let serversPercent = 0;
  // The samples of the harness are of whole seconds, which need not be those that are measured.
  const during = async ({ measureFrom, endAt }: { measureFrom: number; endAt: number }): Promise<void> => {
    await delay(measureFrom - monotonicMs());
    const [from, before] = [monotonicMs(), cpuMsOf(testbed)];
    await delay(endAt - monotonicMs());
    serversPercent = (100 * (cpuMsOf(testbed) - before)) / (monotonicMs() - from);
  };
  const putShare = operation === 'put' ? 1 : 0;
  const run = await testbed.run({ ...SIZE, inFlight }, putShare, { mode, durationMs }, during);
  const [failure] = run.failures;
  if (failure !== undefined) throw new RingkeepError('UNAVAILABLE', `${titleOf(load)}: ${failure.code}`);
  // This ends: an operation that never completes fails with its timeout.
  if (run.throughput === 0) return measure(testbed, load, 2 * durationMs);
  if (isSingle(load)) return percentileMs(run.all, 50);
  const percent = run.clients.reduce((sum, { cpuPercent }) => sum + cpuPercent, serversPercent);
  return (percent * 10_000) / run.throughput;
}

/** The round before the first is not counted: all processes compile in it. */
async function measurePairs(testbeds: Testbeds, rounds: number, { log: say, pace }: Host): Promise<Pair[]> {
  const pairs: Pair[] = [];
  for (let round = 0; round <= rounds; round += 1) {
    say(round === 0 ? 'warming up' : `round ${round} of ${rounds}`);
    for (const load of LOADS) {
      const pair = { load, open: 0, secure: 0 };
      for (const side of rotateForRound(SIDES, round + 1))
        pair[side] = await measure(testbeds[side], load, pace.seconds * 1_000);
      say(`  ${titleOf(load)}: ${SIDES.map((side) => `${side} ${figureText(load, pair[side])}`).join(', ')}`);
      if (round > 0) pairs.push(pair);
    }
  }
  return pairs;
}

const command = new Command()
  .description('measure what TLS, a token and rights cost, in paired runs')
  .option('--rounds <n>', 'pairs of each load', integerParser(1, 100), 15)
  .option('--seconds <n>', 'of each run', decimal(600), 1)
  .option('--quick', 'a try: one short round', false);

await runStudy<Flags, SecureDocument>({
  name: 'secure',
  command,
  quick: { rounds: 1, seconds: 0.5 },
  suffix: ({ quick }) => (quick ? '-quick' : ''),
  async run({ rounds, seconds }, context, output) {
    const host = { ...context, pace: { seconds, warmUpSeconds: WARM_UP_SECONDS, processes: 1 } };
    const testbeds: Partial<Testbeds> = {};
    try {
      for (const side of SIDES) {
        const directory = join(context.directory, side);
        mkdirSync(directory);
        testbeds[side] = await Testbed.open({ ...SIZE, secure: side === 'secure' }, { ...host, directory });
        await testbeds[side].load(SIZE);
      }
      const pairs = await measurePairs(testbeds as Testbeds, rounds, host);
      const costs = costsOf(pairs);
      await output.publish({ ...output.environment(), seconds, costs, pairs }, costsText(costs));
    } finally {
      await Promise.all(Object.values(testbeds).map((testbed) => testbed.close()));
    }
  },
});
