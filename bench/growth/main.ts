/**
 * `npm run bench:growth`: how throughput, latency, CPU and memory change when one thing grows: keys, partitions, values, nodes,
 * operations in flight; checks of what is promised of it; and a long run that watches the nodes' memory.
 */
import { readFileSync } from 'node:fs';
import { Command } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { decimal, subsetParser } from '../options.ts';
import { describeMachine } from '../servers/machine.ts';
import { type Output, runStudy } from '../study/index.ts';
import { CHECKS, type Check } from './checks.ts';
import { PARTS, type Part } from './dimensions.ts';
import {
  checkText,
  dimensionText,
  FORMAT,
  type GrowthDocument,
  memoryText,
  mergeDocuments,
} from './document.ts';
import { measureCheck, measureDimension, measureMemory } from './measure.ts';
import { renderGrowth } from './page.ts';

interface Flags {
  readonly only?: readonly Part[];
  readonly checks?: readonly Check[];
  readonly seconds: number;
  readonly warmup: number;
  readonly processes: number;
  readonly keys: number;
  readonly minutes: number;
  readonly quick: boolean;
}

const command = new Command()
  .description('measure how figures grow with one dimension at a time')
  .option('--only <names>', `these only: ${PARTS.join(',')} (default: all but memory)`, subsetParser(PARTS))
  .option(
    '--checks <names>',
    `these checks only, and nothing else without --only: ${CHECKS.join(',')}`,
    subsetParser(CHECKS),
  )
  .option('--seconds <s>', 'of each run of puts, and of gets', integerParser(1, 3_600), 5)
  .option('--warmup <s>', 'before each run', integerParser(0, 600), 2)
  .option('--processes <n>', 'client processes', integerParser(1, 64), 1)
  .option(
    '--keys <n>',
    'most keys: of the dimension, its check, and memory',
    integerParser(1_000, 1e8),
    5_000_000,
  )
  .option('--minutes <m>', 'of the run for memory', decimal(1_440), 10)
  .option('--quick', 'a try: two small sizes each, short runs', false);

function partsOf({ only, checks }: Flags): Part[] {
  if (only === undefined && checks === undefined) return PARTS.filter((part) => part !== 'memory');
  return PARTS.filter((part) => only?.includes(part) || (part === 'checks' && checks !== undefined));
}

function readEarlier(file: string): GrowthDocument | null {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch {
    return null;
  }
  try {
    return JSON.parse(text) as GrowthDocument;
  } catch (error) {
    throw new RingkeepError('INVALID_ARGUMENT', `${file} is not a document of bench:growth`, 'not_applied', {
      cause: error,
    });
  }
}

/** Writes what is new into the document: after every part, so that none is lost by a later one. */
function publishPart(
  output: Output<GrowthDocument>,
  part: Pick<GrowthDocument, 'dimensions' | 'checks' | 'memory'>,
  text: string,
): Promise<void> {
  const fresh: GrowthDocument = { format: FORMAT, machine: describeMachine(), ...part };
  return output.publish(mergeDocuments(readEarlier(output.file), fresh), `${text}\n`);
}

await runStudy<Flags, GrowthDocument>({
  name: 'growth',
  command,
  quick: { seconds: 1, warmup: 0.3, keys: 2_000, minutes: 0.1 },
  suffix: ({ quick }) => (quick ? '-quick' : ''),
  page: renderGrowth,
  async run(flags, context, output) {
    const { checks = CHECKS, seconds, warmup, processes, keys, minutes, quick } = flags;
    // A file that is none of its documents is better found now than after the measurements.
    readEarlier(output.file);
    const host = { ...context, pace: { seconds, warmUpSeconds: warmup, processes, quick } };
    for (const part of partsOf(flags)) {
      if (part === 'memory') {
        try {
          const memory = await measureMemory(keys, minutes, host);
          await publishPart(output, { dimensions: [], memory }, memoryText(memory));
        } catch (error) {
          context.failed(part, error);
        }
      } else if (part === 'checks') {
        for (const check of checks) {
          const result = await measureCheck(check, keys, host);
          await publishPart(output, { dimensions: [], checks: [result], memory: null }, checkText(result));
        }
      } else {
        const result = await measureDimension(part, keys, host);
        await publishPart(output, { dimensions: [result], memory: null }, dimensionText(result));
      }
    }
  },
});
