/**
 * `npm run bench:reads`: measures the throughput and latency of the four read levels on a healthy cluster, a
 * saturated one, one with a slow follower and one with a paused leader. It reports progress on stderr, prints
 * tables on stdout, and writes a JSON document and an HTML page. docs/verify/benchmarks.md describes the method. The
 * exit status is 0 if everything was measured, regardless of the results, and 1 if something failed to run.
 */
import { Command, Option } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import type { ReadLevel } from '#src/client/index.ts';
import { READ_LEVELS } from '../load/target.ts';
import { decimal, subsetParser } from '../options.ts';
import { runStudy } from '../study/index.ts';
import type { ReadStudyOptions } from './conditions.ts';
import { createDocument, formatDocument, type ReadDocument } from './document.ts';
import { measureReads } from './measure.ts';
import { renderReads } from './page.ts';

interface Flags {
  readonly only: readonly ReadLevel[];
  readonly rounds: number;
  readonly seconds: number;
  readonly warmup: number;
  readonly rate: number;
  readonly records: number;
  readonly processes: number;
  readonly mode: 'routed' | 'direct';
  readonly quick: boolean;
}

const command = new Command()
  .description('measure the read levels')
  .option(
    '--only <levels>',
    `measure only these read levels: ${READ_LEVELS.join(',')}`,
    subsetParser(READ_LEVELS),
    READ_LEVELS,
  )
  .option('--rounds <n>', 'number of rounds; each measures every case', integerParser(1, 100), 3)
  .option('--seconds <s>', 'duration of each measurement, and of the pause of the leader', decimal(60), 3)
  .option('--warmup <s>', 'seconds of warm-up before each measurement', decimal(60), 0.7)
  .option('--rate <n>', 'reads per second in the fixed-rate measurements', integerParser(1, 1e6), 1_000)
  .option('--records <n>', 'number of records', integerParser(1, 1e7), 10_000)
  .option('--processes <n>', 'client processes', integerParser(1, 64), 1)
  .addOption(
    new Option('--mode <mode>', 'straight to the nodes, or through the router')
      .choices(['direct', 'routed'])
      .default('direct'),
  )
  .option('--quick', 'a short run that only shows that the study works', false);

await runStudy<Flags, ReadDocument>({
  name: 'reads',
  command,
  quick: { rounds: 1, seconds: 0.5, warmup: 0.3, rate: 200, records: 500 },
  suffix: ({ quick, only }) => (quick || only.length < READ_LEVELS.length ? '-part' : ''),
  page: renderReads,
  async run(flags, context, output) {
    const { rounds, seconds, rate, records, processes, mode, quick } = flags;
    const { only: levels, warmup: warmUpSeconds } = flags;
    const options: ReadStudyOptions = {
      levels,
      rounds,
      seconds,
      warmUpSeconds,
      rate,
      records,
      processes,
      mode,
      quick,
    };
    const document = createDocument(
      await measureReads({ ...context, options }),
      options,
      output.environment(),
    );
    await output.publish(document, formatDocument(document));
  },
});
