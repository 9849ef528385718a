/**
 * `npm run bench:compare`: compares Ringkeep with etcd and Redis on this machine, in interleaved rounds. It
 * reports progress on stderr, prints medians and ratios on stdout, and writes all results as one JSON
 * document, with an HTML page and an SVG chart beside it. docs/verify/benchmarks.md describes the method. The exit status is 0 if everything was measured,
 * regardless of the ratios, and 1 if something failed to run.
 */
import { writeFileSync } from 'node:fs';
import { Command, Option } from 'commander';
import { integerParser, printNote } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { subsetParser } from '../options.ts';
import { runStudy } from '../study/index.ts';
import { drawRatios } from './chart.ts';
import { type CompareDocument, createDocument, formatDocument, formatSkipped } from './document.ts';
import { etcdSystem } from './etcd.ts';
import { runComparison } from './measure.ts';
import {
  APPLICATION_NAMES,
  type CompareOptions,
  estimateSeconds,
  NAMES,
  SYSTEMS,
  type SystemName,
  systemsFor,
} from './measurements.ts';
import { renderComparison } from './page.ts';
import { redisSystem } from './redis.ts';
import { ringkeepSystem } from './ringkeep.ts';
import { partitionByInstalled, type SkippedSystem, type SystemUnderTest } from './system.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly records: number;
  readonly only: readonly SystemName[];
  readonly measure?: readonly string[];
  readonly applications?: boolean;
  readonly fill?: number;
  readonly smoke: boolean;
}

const ALL: readonly SystemUnderTest[] = [etcdSystem, redisSystem, ringkeepSystem];
/** The settings of `--smoke`: a run that checks that everything works and is too short to measure speed. */
const SMOKE: CompareOptions = { rounds: 1, seconds: 1, warmUpSeconds: 0.2, records: 1_000 };
const MINUTES_MAX = 30;

const command = new Command()
  .description('compare with etcd and Redis on this machine')
  .option('--rounds <n>', 'number of rounds; each measures every system', integerParser(1, 100), 3)
  .option('--seconds <s>', 'duration of each measurement', integerParser(1, 3_600), 8)
  .option('--warmup <s>', 'seconds of warm-up before each measurement', integerParser(0, 600), 5)
  .option('--records <n>', 'records to load into Ringkeep and Redis', integerParser(1_000, 1e7), 100_000)
  .option('--only <names>', `measure only these systems: ${SYSTEMS.join(',')}`, subsetParser(SYSTEMS), [
    ...SYSTEMS,
  ])
  .option('--measure <names>', `run only these measurements: ${NAMES.join(', ')}`, subsetParser(NAMES))
  .addOption(
    new Option(
      '--applications',
      'run only the loads that applications have: many clients, large values, a steady rate',
    ).conflicts('measure'),
  )
  .option(
    '--fill <megabytes>',
    'before the large-value measurements, fill Ringkeep with this much data and overwrite it until its disk space is steady',
    integerParser(1, 1e6),
  )
  .option('--smoke', 'a short run that only shows that the study works', false);

function logPlan(
  systems: readonly SystemUnderTest[],
  skipped: readonly SkippedSystem[],
  names: readonly string[],
  options: CompareOptions,
): void {
  for (const system of skipped) printNote(formatSkipped(system));
  const minutes =
    estimateSeconds(
      systems.map(({ name }) => name),
      options,
      names,
    ) / 60;
  printNote(`${systems.map(({ name }) => name).join(', ')}: about ${minutes.toFixed(1)} minutes`);
  if (minutes > MINUTES_MAX)
    printNote(`this takes more than ${MINUTES_MAX} minutes; lower --rounds or --seconds to shorten it`);
}

await runStudy<Flags, CompareDocument>({
  name: 'compare',
  command,
  suffix: ({ smoke, only, measure, applications }) =>
    smoke || measure || applications || only.length < SYSTEMS.length ? '-part' : '',
  page: renderComparison,
  async run(flags, context, output) {
    const { only, smoke, rounds, seconds, warmup, records, fill } = flags;
    const measure = flags.applications ? APPLICATION_NAMES : (flags.measure ?? NAMES);
    const wanted = systemsFor(only, measure);
    if (wanted.length === 0) {
      throw new RingkeepError('INVALID_ARGUMENT', 'no system in --only supports a measurement in --measure');
    }
    const { systems, skipped } = partitionByInstalled(ALL.filter(({ name }) => wanted.includes(name)));
    const options = {
      ...(smoke ? SMOKE : { rounds, seconds, warmUpSeconds: warmup, records }),
      ...(fill !== undefined && { fillMegabytes: fill }),
    };
    const compared = systems.map(({ name, setting, versions }) => ({ name, versions: versions(), setting }));
    logPlan(systems, skipped, measure, options);
    const comparison = await runComparison(systems, measure, options, context);
    const document = createDocument(comparison, options, {
      ...output.environment(),
      skipped,
      systems: compared,
    });
    writeFileSync(output.file.replace(/(\.json)?$/, '.svg'), drawRatios(document));
    await output.publish(document, formatDocument(document));
  },
});
