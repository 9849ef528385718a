/**
 * `npm run bench:waits`: measures how long a user waits for CLI commands on a local cluster. It logs each
 * duration on stderr, prints a table on stdout, and writes one JSON document. docs/verify/benchmarks.md describes
 * the method. The exit status is 0 if everything was measured, regardless of the results, and 1 if something
 * failed to run.
 */
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { findRoot } from '../servers/machine.ts';
import { runStudy } from '../study/index.ts';
import { measureRound, writeRecords } from './measure.ts';
import {
  formatResults,
  RECORDS,
  resultsOf,
  type Sample,
  TIMED_OPERATIONS,
  type WaitsDocument,
} from './table.ts';

interface Flags {
  readonly records: number;
  readonly rounds: number;
  readonly checkout?: string;
  readonly quick: boolean;
}

const command = new Command()
  .description('measure how long up, import, export, scan --count and scale take')
  .option('--records <n>', 'number of records, of 126 bytes each', integerParser(1, 1e9), RECORDS)
  .option('--rounds <n>', 'number of rounds; each uses a new cluster', integerParser(1, 100), 3)
  .option('--checkout <dir>', 'measure the build in another checkout')
  .option('--quick', 'a short run that only shows that the study works', false);

await runStudy<Flags, WaitsDocument>({
  name: 'waits',
  command,
  quick: { records: 5_000, rounds: 1 },
  suffix: ({ records, checkout }) => (records === RECORDS && checkout === undefined ? '' : '-part'),
  async run({ records, rounds, checkout }, { directory, stopped, log, failed }, output) {
    const program = resolve(checkout ?? findRoot(), 'bin/ringkeep.js');
    const file = join(directory, 'records.jsonl');
    await writeRecords(file, records);
    const samples: Sample[] = [];
    const measured = (sample: Sample): void => {
      samples.push(sample);
      log(`  ${TIMED_OPERATIONS[sample.wait].title}: ${sample.seconds.toFixed(2)} s`);
    };
    for (let round = 1; round <= rounds; round++) {
      log(`round ${round} of ${rounds}`);
      await measureRound({ program, directory, file, records, stopped, measured }).catch((error: unknown) =>
        failed(`round ${round}`, error),
      );
    }
    const results = resultsOf(samples, records);
    await output.publish({ ...output.environment(), records, rounds, results }, formatResults(results));
  },
});
