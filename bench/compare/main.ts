/**
 * `npm run bench:compare`: compares Ringkeep with etcd and Redis on this machine, in interleaved rounds.
 * bench/README.md describes the method.
 */
import { Command, Option } from 'commander';
import { durationIn, integerParser, printNote, sizeParser } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { subsetParser } from '../options.ts';
import { runStudy } from '../study/index.ts';
import { etcdSystem } from './etcd.ts';
import { planComparison } from './measure.ts';
import {
  APPLICATION_NAMES,
  type CompareOptions,
  estimateSeconds,
  NAMES,
  SYSTEMS,
  type SystemName,
  systemsFor,
} from './measurements.ts';
import { redisSystem } from './redis.ts';
import { ringkeepSystem } from './ringkeep.ts';
import { formatSkipped, partitionByInstalled, type SystemUnderTest } from './system.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly records: number;
  readonly only: readonly SystemName[];
  readonly measure?: readonly string[];
  readonly applications?: boolean;
  readonly fill?: number;
  readonly quick: boolean;
}

const ALL: readonly SystemUnderTest[] = [etcdSystem, redisSystem, ringkeepSystem];
const MINUTES_MAX = 30;

const command = new Command()
  .description('compare with etcd and Redis on this machine')
  .option('--rounds <n>', 'number of rounds; each measures every system', integerParser(1, 100), 3)
  .option('--seconds <s>', 'duration of each measurement', durationIn('s', integerParser(1, 3_600)), 8)
  .option(
    '--warmup <s>',
    'seconds of warm-up before each measurement',
    durationIn('s', integerParser(0, 600)),
    5,
  )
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
    sizeParser(1, 1e6, 'mb'),
  )
  .addOption(new Option('--smoke', 'the same as --quick').implies({ quick: true }));

function logPlan(
  systems: readonly SystemUnderTest[],
  names: readonly string[],
  options: CompareOptions,
): void {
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

await runStudy<Flags>({
  name: 'compare',
  title: 'Ringkeep compared with etcd and Redis',
  command,
  quick: { rounds: 1, seconds: 1, warmup: 0.2, records: 1_000 },
  isPartial: ({ only, measure, applications }) =>
    Boolean(measure || applications) || only.length < SYSTEMS.length,
  async run(flags, context) {
    const { only, rounds, seconds, warmup, records, fill } = flags;
    const measure = flags.applications ? APPLICATION_NAMES : (flags.measure ?? NAMES);
    const wanted = systemsFor(only, measure);
    if (wanted.length === 0) {
      throw new RingkeepError('INVALID_ARGUMENT', 'no system in --only supports a measurement in --measure');
    }
    const { systems, skipped } = partitionByInstalled(ALL.filter(({ name }) => wanted.includes(name)));
    const options = {
      rounds,
      seconds,
      warmUpSeconds: warmup,
      records,
      ...(fill !== undefined && { fillMegabytes: fill }),
    };
    const skipNotes = skipped.map(formatSkipped);
    for (const note of skipNotes) printNote(note);
    logPlan(systems, measure, options);
    const plan = planComparison(systems, measure, options, context);
    await context.runSection({ ...plan, notes: [...plan.notes, ...skipNotes] });
  },
});
