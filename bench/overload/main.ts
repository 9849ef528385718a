/**
 * `npm run bench:overload`: measures the throughput of eight ordinary clients while another client floods the
 * router or never reads its replies. docs/verify/benchmarks.md describes the method.
 * INVARIANT: a run counts only if no operation of an ordinary client has failed.
 */
import { Command } from 'commander';
import { LARGE_VALUE_KEY, startAbusiveClient } from '#lab/chaos/faults/index.ts';
import { alignColumns } from '#lab/report/index.ts';
import { integerParser } from '#src/cli/shared/index.ts';
import { connect } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { VALUE_BYTES_MAX } from '#src/common/limits.ts';
import { formatAddress, parseClusterUrl } from '#src/wire/dial/index.ts';
import { decimal } from '../options.ts';
import { formatSpread, type Spread, spreadOf } from '../report/spread.ts';
import type { Environment } from '../servers/machine.ts';
import { rotateForRound, runStudy, type Size, Testbed } from '../study/index.ts';

const NEIGHBOURS = ['nobody', 'flood', 'slow-reader'] as const;
type Neighbour = (typeof NEIGHBOURS)[number];

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
}

interface Result {
  readonly neighbour: Neighbour;
  /** Operations per second of the well-behaved clients, which run beside the abusive one. */
  readonly throughput: Spread;
}

interface OverloadDocument extends Environment {
  readonly seconds: number;
  readonly results: readonly Result[];
}

const SIZE: Size = { records: 1_000, valueBytes: 100, partitions: 12, nodes: 3, inFlight: 32, clients: 8 };
const PUT_SHARE = 0.5;

/** Writes a large value, which the abusive `slow-reader` client requests without ever reading the replies. */
async function writeLongValue(url: string): Promise<void> {
  const client = connect(url, { codec: 'bytes' });
  try {
    await client.put(LARGE_VALUE_KEY, Buffer.alloc(VALUE_BYTES_MAX, 1));
  } finally {
    client.destroy();
  }
}

/**
 * Resolves with the operations per second of the well-behaved clients while the abusive client of kind
 * `neighbour` is running. With `nobody`, they run alone.
 */
async function measure(testbed: Testbed, neighbour: Neighbour): Promise<number> {
  const server = { name: 'router', address: formatAddress(parseClusterUrl(testbed.cluster.url)[0]!) };
  const target = { server, partitions: SIZE.partitions, keyspace: '', access: {} };
  const abuser = neighbour === 'nobody' ? null : startAbusiveClient(neighbour, target);
  try {
    const { failures, throughput } = await testbed.run(SIZE, PUT_SHARE, { mode: 'routed' });
    if (failures[0] !== undefined)
      throw new RingkeepError(
        'UNAVAILABLE',
        `an ordinary client's operation failed with ${failures[0].code} (abusive client: ${neighbour})`,
      );
    return throughput;
  } finally {
    await abuser?.undo();
  }
}

function formatResults(results: readonly Result[]): string {
  const alone = results[0]!.throughput.median;
  const rows = results.map(({ neighbour, throughput }) => [
    neighbour,
    formatSpread(throughput, (value) => value.toFixed(0)),
    `${((100 * throughput.median) / alone).toFixed(0)} %`,
  ]);
  return alignColumns([['abusive client', 'operations/s', 'relative to no abuse'], ...rows]).join('\n');
}

const command = new Command()
  .description('measure ordinary clients while another floods the router or never reads its replies')
  .option('--rounds <n>', 'number of runs with each kind of abusive client', integerParser(1, 100), 5)
  .option('--seconds <n>', 'duration of each run', decimal(600), 8)
  .option('--quick', 'a short run that only shows that the study works', false);

await runStudy<Flags, OverloadDocument>({
  name: 'overload',
  command,
  quick: { rounds: 1, seconds: 1 },
  suffix: ({ quick }) => (quick ? '-quick' : ''),
  async run({ rounds, seconds }, context, output) {
    const options = { seconds, warmUpSeconds: seconds / 2, processes: 1 };
    const testbed = await Testbed.open(SIZE, { ...context, options });
    try {
      await testbed.load(SIZE);
      await writeLongValue(testbed.cluster.url);
      const runs = new Map<Neighbour, number[]>(NEIGHBOURS.map((neighbour) => [neighbour, []]));
      for (let round = 1; round <= rounds; round += 1) {
        context.log(`round ${round} of ${rounds}`);
        for (const neighbour of rotateForRound(NEIGHBOURS, round))
          runs.get(neighbour)!.push(await measure(testbed, neighbour));
      }
      const results = [...runs].map(([neighbour, all]) => ({ neighbour, throughput: spreadOf(all) }));
      await output.publish({ ...output.environment(), seconds, results }, formatResults(results));
    } finally {
      await testbed.close();
    }
  },
});
