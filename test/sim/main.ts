/**
 * `npm run sim -- --seed N | --seeds A..B [--steps] [--faults LIST] [--with LIST] [--without LIST]
 * [--minutes M] [--jobs J] [--hashes]`: runs seeds in child processes (this file again, with `--child`), and sums up their
 * results. The summary is the last line. Exit status 1 on a violation, which is shrunk and printed first, and
 * 2 on a wrong command line. `--hashes` prints the hash of every trace. `--keep LIST` (places in the plan of
 * the faults) and `--clients N` repeat a run as the shrinker has reduced it. `--with` and `--without` turn
 * features of features.ts on and off in every seed. `--leased`, `--transactions` and `--splits` are short for `--with`
 * and that name. `--no-shrink` prints a failure without shrinking it. `--operator` runs the operator of standbys instead.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import {
  COVERING_SEEDS,
  choose,
  drawFeatures,
  FEATURES,
  type Feature,
  type FeatureChoices,
  formatChoices,
} from './features.ts';
import { type SimulationOptions, simulate } from './run.ts';
import { onlyFaults, shrink } from './shrink.ts';
import { findCoverageGaps, findSplitGaps, findTransactionGaps, Summary } from './summary.ts';
import { SimulationFailure } from './world.ts';

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

interface SeedRange {
  readonly from: number;
  readonly to: number;
}

type Report =
  | { readonly kind: 'seed'; readonly result: Parameters<Summary['add']>[0] }
  | { readonly kind: 'failed'; readonly seed: number; readonly text: string }
  | { readonly kind: 'idle' };

/** A failure is shrunk for about this long. */
const SHRINK_MS = 120_000;

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    steps: { type: 'boolean', default: false },
    faults: { type: 'string' },
    with: { type: 'string', multiple: true, default: [] },
    without: { type: 'string', multiple: true, default: [] },
    leased: { type: 'boolean', default: false },
    transactions: { type: 'boolean', default: false },
    splits: { type: 'boolean', default: false },
    operator: { type: 'boolean', default: false },
    'no-shrink': { type: 'boolean', default: false },
    minutes: { type: 'string' },
    jobs: { type: 'string' },
    keep: { type: 'string' },
    clients: { type: 'string' },
    hashes: { type: 'boolean', default: false },
    child: { type: 'boolean', default: false },
  },
});

function usage(text: string): never {
  process.stderr.write(`sim: ${text}\n`);
  process.exit(2);
}

function parseFeatures(lists: readonly string[]): Feature[] {
  return lists
    .flatMap((list) => list.split(','))
    .map(
      (name) =>
        FEATURES.find((feature) => feature === name.trim()) ??
        usage(`there is no feature "${name}"; the features are ${FEATURES.join(', ')}`),
    );
}

/** The features that the command line turns on or off. */
function featureChoices(): FeatureChoices {
  const short = (['leased', 'transactions', 'splits'] as const).filter((feature) => values[feature]);
  const on = [...short, ...parseFeatures(values.with)];
  const off = parseFeatures(values.without);
  for (const feature of on)
    if (off.includes(feature)) usage(`the feature ${feature} is turned both on and off`);
  return { ...choose(on, true), ...choose(off, false) };
}

/** The options that the command line sets for every run. */
function runOptions(): SimulationOptions {
  const { faults, keep, clients, operator } = values;
  if (operator) {
    if ((faults ?? keep ?? clients) !== undefined || formatChoices(featureChoices()) !== '')
      usage('--operator draws its own faults, and has no features');
    return { operator };
  }
  const options: Mutable<SimulationOptions> = featureChoices();
  try {
    // Choices that conflict do so in every seed.
    drawFeatures(1, options);
    if (faults !== undefined) options.faults = onlyFaults(faults.split(','));
  } catch (error) {
    return usage((error as Error).message);
  }
  const kept = keep?.split(',').filter((index) => index !== '');
  if (kept?.some((index) => !/^\d+$/.test(index))) usage(`--keep takes numbers, not ${keep}`);
  if (kept !== undefined) options.keepFaults = new Set(kept.map(Number));
  if (clients !== undefined && !(Number(clients) >= 1)) usage(`--clients takes a number, not ${clients}`);
  if (clients !== undefined) options.shape = { clients: Number(clients) };
  const given = Object.entries({ faults, keep, clients }).filter(([, value]) => value !== undefined);
  options.flags = given.map(([name, value]) => ` --${name} ${value}`).join('');
  return options;
}

function seedRange(): SeedRange {
  if (values.seed !== undefined) {
    const seed = Number(values.seed);
    if (!Number.isSafeInteger(seed)) usage(`--seed takes a number, not ${values.seed}`);
    return { from: seed, to: seed };
  }
  const match = /^(\d+)\.\.(\d+)$/.exec(
    values.seeds ?? (values.minutes === undefined ? `1..${COVERING_SEEDS}` : '1..999999999'),
  );
  if (match === null || Number(match[1]) > Number(match[2])) usage('--seeds takes FROM..TO');
  return { from: Number(match![1]), to: Number(match![2]) };
}

/** Runs one seed in this process. Returns its result, or the text of its failure. */
async function runSeed(seed: number): Promise<Report> {
  const [options, startedAt] = [runOptions(), performance.now()];
  try {
    const print = values.steps ? { print: (line: string) => void process.stdout.write(`${line}\n`) } : {};
    const result = await simulate(seed, { ...options, ...print });
    return { kind: 'seed', result: { ...result, counts: [...result.counts] } };
  } catch (error) {
    if (!(error instanceof SimulationFailure)) throw error;
    const triesMax = Math.ceil(SHRINK_MS / (performance.now() - startedAt));
    const mayShrink = values.keep === undefined && !values['no-shrink'] && !values.operator;
    const smaller = mayShrink ? await shrink(seed, options, triesMax) : null;
    const shrinkReport =
      smaller === null
        ? ''
        : `\nshrunk in ${smaller.tries} runs to ${smaller.keepFaults.length} faults (${smaller.keepFaults.join(' ')}) ` +
          `and ${smaller.clients} clients:\n${smaller.failure.message}`;
    return { kind: 'failed', seed, text: `${error.message}${shrinkReport}` };
  }
}

function serve(): void {
  process.on('message', async (seed: number) => {
    process.send!(await runSeed(seed));
    process.send!({ kind: 'idle' });
  });
  process.on('disconnect', () => process.exit(0));
}

/** Hands the seeds to child processes until they, or the minutes, are used up. */
async function runInChildren(seeds: SeedRange, jobs: number, untilMs: number): Promise<Summary> {
  const summary = new Summary();
  let next = seeds.from;
  const work = (child: ChildProcess, done: () => void): void => {
    if (next > seeds.to || performance.now() > untilMs) {
      child.disconnect();
      return done();
    }
    child.send(next);
    next += 1;
  };
  const job = (): Promise<void> =>
    new Promise((resolve, reject) => {
      const child = fork(process.argv[1]!, ['--child', ...process.argv.slice(2)]);
      child.on('error', reject);
      child.on('exit', (code) => (code === 0 ? resolve() : reject(new Error(`a child ended with ${code}`))));
      child.on('message', (report: Report) => {
        if (report.kind === 'seed') {
          summary.add(report.result);
          const { seed, traceHash } = report.result;
          if (values.hashes) process.stdout.write(`seed ${seed} trace ${traceHash}\n`);
        } else if (report.kind === 'idle') work(child, () => {});
        else {
          summary.failures.push(report.seed);
          process.stdout.write(`${report.text}\n\n`);
        }
      });
      work(child, () => {});
    });
  await Promise.all(Array.from({ length: jobs }, job));
  return summary;
}

async function main(): Promise<void> {
  if (values.child) return serve();
  runOptions();
  const seeds = seedRange();
  const startedAt = performance.now();
  const minutes = values.minutes === undefined ? Number.POSITIVE_INFINITY : Number(values.minutes);
  if (!(minutes > 0)) usage(`--minutes takes a number, not ${values.minutes}`);
  let summary = new Summary();
  if (seeds.from === seeds.to) {
    const report = await runSeed(seeds.from);
    if (report.kind === 'seed') {
      summary.add(report.result);
      process.stdout.write(`trace ${report.result.traceHash}\n`);
    } else if (report.kind === 'failed') {
      summary.failures.push(report.seed);
      process.stdout.write(`${report.text}\n\n`);
    }
  } else {
    const jobs = Math.min(Number(values.jobs ?? availableParallelism()), seeds.to - seeds.from + 1);
    if (!(jobs >= 1)) usage(`--jobs takes a number, not ${values.jobs}`);
    summary = await runInChildren(seeds, jobs, startedAt + minutes * 60_000);
  }
  const seconds = (performance.now() - startedAt) / 1_000;
  process.stdout.write(`${summary.describe()}\n`);
  const isPlain =
    values.faults === undefined && values.keep === undefined && !values.leased && values.without.length === 0;
  const isDrawn = formatChoices(featureChoices()) === '' && !values.operator;
  const missing = isPlain
    ? [
        ...(isDrawn ? findCoverageGaps(summary) : []),
        ...findTransactionGaps(summary),
        ...findSplitGaps(summary),
      ]
    : [];
  const unmet = isDrawn && summary.seeds > 1 ? summary.describeUnmetPairs() : [];
  for (const text of new Set([...missing, ...unmet])) process.stdout.write(`${text}\n`);
  process.stdout.write(`${summary.formatLine(seconds)}\n`);
  // A range drawn at random may miss a rare path by chance, so only the fixed ranges fail for that.
  const lacksCoverage = missing.length > 0 && seeds.from === 1;
  process.exitCode = summary.failures.length > 0 || lacksCoverage ? 1 : 0;
}

await main();
