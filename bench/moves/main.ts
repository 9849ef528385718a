/**
 * `npm run bench:moves`: what clients see while a cluster of three nodes becomes one of five and one of three again. Tells its progress
 * on stderr, prints a table on stdout, and writes one JSON document and a page. docs/BENCHMARKS.md has the method. Exit status: 0 when
 * all was measured, whatever the figures are; 1 when something failed to run.
 */
import { Command } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { decimal } from '../options.ts';
import { runStudy } from '../study/index.ts';
import { createDocument, documentText, type MovesDocument } from './document.ts';
import { type MovesPace, measureMoves } from './measure.ts';
import { renderMoves } from './page.ts';

interface Flags {
  readonly records: number;
  readonly valueSize: number;
  readonly partitions: number;
  readonly puts: number;
  readonly rate?: number;
  readonly window: number;
  readonly warmup: number;
  readonly quietWindows: number;
  readonly processes: number;
  readonly quick: boolean;
}

const command = new Command()
  .description('measure what clients see while replicas move')
  .option('--records <n>', 'records', integerParser(1, 1e8), 1_000_000)
  .option('--value-size <bytes>', 'bytes of a value', integerParser(1, 1e6), 100)
  .option('--partitions <n>', 'of the cluster', integerParser(1, 4_096), 12)
  .option('--puts <share>', 'part of the operations that are puts', decimal(1), 0.5)
  .option('--rate <n>', 'operations per second (default: half of the lower knee)', integerParser(1, 1e6))
  .option('--window <s>', 'seconds that are measured at a time', decimal(600), 5)
  .option('--warmup <s>', 'before the first window of a phase', decimal(60), 2)
  .option('--quiet-windows <n>', 'windows on the quiet cluster at each size', integerParser(1, 1_000), 6)
  .option('--processes <n>', 'client processes', integerParser(1, 64), 1)
  .option('--quick', 'a try: few records, short windows', false);

await runStudy<Flags, MovesDocument>({
  name: 'moves',
  command,
  quick: { records: 2_000, partitions: 6, rate: 100, window: 1, warmup: 0.3, quietWindows: 1 },
  suffix: ({ quick }) => (quick ? '-part' : ''),
  page: renderMoves,
  async run(flags, context, output) {
    const { records, valueSize, partitions, puts, quietWindows, processes, quick } = flags;
    const pace: MovesPace = {
      ...{ records, valueBytes: valueSize, partitions, putShare: puts, quietWindows, processes, quick },
      ...{ rate: flags.rate ?? null, seconds: flags.window, warmUpSeconds: flags.warmup },
    };
    const document = createDocument(await measureMoves({ ...context, pace }), pace, output.environment());
    await output.publish(document, documentText(document));
  },
});
