/**
 * `npm run bench:overload`: measures the throughput of eight ordinary clients while another client floods the
 * router or never reads its replies. bench/README.md describes the method.
 * INVARIANT: a run counts only if no operation of an ordinary client has failed.
 */
import { Command } from 'commander';
import { LARGE_VALUE_KEY, startAbusiveClient } from '#lab/chaos/faults/index.ts';
import { durationIn, integerParser } from '#src/cli/shared/index.ts';
import { connect } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { VALUE_BYTES_MAX } from '#src/common/limits.ts';
import { formatAddress, parseClusterUrl } from '#src/wire/dial/index.ts';
import { decimal } from '../options.ts';
import { rotateForRound, runCases, runStudy, type Size, type Testbed } from '../study/index.ts';

const NEIGHBOURS = ['nobody', 'flood', 'slow-reader'] as const;
type Neighbour = (typeof NEIGHBOURS)[number];
const CASES = NEIGHBOURS.map((name) => ({ name, baseline: name === 'nobody' ? undefined : 'nobody' }));

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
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

const command = new Command()
  .description('measure ordinary clients while another floods the router or never reads its replies')
  .option('--rounds <n>', 'number of runs with each kind of abusive client', integerParser(1, 100), 5)
  .option('--seconds <n>', 'duration of each run', durationIn('s', decimal(600)), 8);

await runStudy<Flags>({
  name: 'overload',
  title: 'Beside an abusive client',
  command,
  quick: { rounds: 1, seconds: 1 },
  async run({ rounds, seconds }, context) {
    const options = { seconds, warmUpSeconds: seconds / 2, processes: 1 };
    await runCases([SIZE], { ...context, options }, async (testbed) => {
      await testbed.load(SIZE);
      await writeLongValue(testbed.cluster.url);
      await context.runSection({
        name: 'overload',
        description: `${SIZE.clients} routed clients with ${SIZE.inFlight} operations in flight, half of them puts; runs of ${seconds} s`,
        tables: [
          { title: 'abusive client', metrics: [{ key: 'throughput', label: 'ops/s', compare: 'ratio' }] },
        ],
        cases: CASES,
        rounds,
        order: (round) => rotateForRound(CASES, round),
        measure: async ({ name }) => ({ values: { throughput: await measure(testbed, name) } }),
      });
    });
  },
});
