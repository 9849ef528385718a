/**
 * `npm run bench:salts`: what copies of hot keys gain, and what a write of such a key costs. Tells its progress on stderr, prints tables on
 * stdout, and writes one JSON document and a page. docs/BENCHMARKS.md has the method. Exit status: 0 when all was measured, whatever the
 * figures are; 1 when something failed to run.
 */
import { Command, Option } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { decimal } from '../options.ts';
import { runStudy } from '../study/index.ts';
import { createDocument, documentText, type SaltsDocument } from './document.ts';
import { measureSalts, type SaltsPace } from './measure.ts';
import { renderSalts } from './page.ts';

interface Flags {
  readonly records: number;
  readonly valueSize: number;
  readonly partitions: number;
  readonly inFlight: number;
  readonly windows: number;
  readonly window: number;
  readonly warmup: number;
  readonly writes: number;
  readonly processes: number;
  readonly mode: SaltsPace['mode'];
  readonly quick: boolean;
}

const command = new Command()
  .description('measure hot keys with and without copies')
  .option('--records <n>', 'records', integerParser(1, 1e7), 100_000)
  .option('--value-size <bytes>', 'bytes of a value', integerParser(1, 1e6), 256)
  .option('--partitions <n>', 'of the cluster', integerParser(5, 4_096), 20)
  .option('--in-flight <n>', 'gets in flight', integerParser(1, 1e5), 256)
  .option('--windows <n>', 'windows of each load, with and without copies each', integerParser(1, 1_000), 4)
  .option('--window <s>', 'seconds that are measured at a time', decimal(600), 6)
  .option('--warmup <s>', 'before each window', decimal(60), 2)
  .option('--writes <n>', 'writes whose cost is told', integerParser(1, 1e6), 300)
  .option('--processes <n>', 'client processes', integerParser(1, 64), 1)
  .addOption(new Option('--mode <mode>', 'of the clients').choices(['direct', 'routed']).default('direct'))
  .option('--quick', 'a try: few records, short windows', false);

await runStudy<Flags, SaltsDocument>({
  name: 'salts',
  command,
  quick: { records: 500, windows: 1, window: 1, warmup: 0.3, writes: 10 },
  suffix: ({ quick }) => (quick ? '-part' : ''),
  page: renderSalts,
  async run(flags, context, output) {
    const { records, valueSize, partitions, inFlight, windows, writes, processes, mode, quick } = flags;
    const pace: SaltsPace = {
      ...{ records, valueBytes: valueSize, partitions, inFlight, windows, writes, processes, mode, quick },
      ...{ seconds: flags.window, warmUpSeconds: flags.warmup },
    };
    const document = createDocument(await measureSalts({ ...context, pace }), pace, output.environment());
    await output.publish(document, documentText(document));
  },
});
