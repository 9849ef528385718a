/**
 * `npm run bench:neighbours`: measures the latency of a modest user of a secure cluster, beside a greedy user
 * and beside a client that guesses passwords. docs/BENCHMARKS.md describes the method.
 * INVARIANT: a run counts only if no operation of a user has failed and no wrong password was accepted.
 */
import { randomUUID } from 'node:crypto';
import { constants, setPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { Command } from 'commander';
import { integerParser } from '#src/cli/shared/index.ts';
import { credentialsOf } from '#src/client/api/index.ts';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { createConnector } from '#src/wire/dial/index.ts';
import { Clients } from '../load/clients.ts';
import { percentileMs } from '../load/histogram.ts';
import { decimal } from '../options.ts';
import type { RunResult } from '../report/run-result.ts';
import { changeAccess, createUser } from '../servers/user.ts';
import {
  type Measurement,
  type Metric,
  type NamedCase,
  rotateForRound,
  runCases,
  runSectionStudy,
  type Size,
  type Testbed,
} from '../study/index.ts';
import { ACCEPTED, countGuesses, failureOutcome } from './guesses.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
}

const SIZE: Size = { records: 1_000, valueBytes: 100, partitions: 12, nodes: 3, inFlight: 256, secure: true };
const PUT_SHARE = 0.5;
/**
 * The warm-up must outlast the burst of a rate limit, which admits one second's worth of requests at once.
 */
const WARM_UP_SECONDS = 1.5;
const NAME = 'neighbour';
/** Operations per second of the modest user. */
const MODEST_RATE = 200;
/** Operations per second that a neighbour requests or is limited to. */
const NEIGHBOUR_RATE = 300;
/** Wrong passwords per second, each on its own connection. */
const GUESS_RATE = 100;

interface Neighbour extends NamedCase {
  readonly kind: 'nobody' | 'polite' | 'limited' | 'greedy' | 'guesser';
}

const baseline = 'nobody';
const NEIGHBOURS: readonly Neighbour[] = [
  { kind: 'nobody', name: baseline },
  { kind: 'polite', name: `a user who asks for ${NEIGHBOUR_RATE} a second`, baseline },
  { kind: 'limited', name: `a greedy user with a rate of ${NEIGHBOUR_RATE}`, baseline },
  { kind: 'greedy', name: 'a greedy user without a rate', baseline },
  { kind: 'guesser', name: `${GUESS_RATE} wrong passwords a second`, baseline },
];

const METRICS: readonly Metric[] = [
  { key: 'throughput', label: 'its answers/s' },
  { key: 'p50Ms', label: 'p50 of the modest user, ms', compare: 'ratio' },
  { key: 'p99Ms', label: 'p99 ms', compare: 'ratio' },
  { key: 'timedOutGuesses', label: 'timed-out guesses' },
];

/** The cluster, and the neighbour's client process and credentials. */
interface Setup {
  readonly testbed: Testbed;
  readonly clients: Clients;
  readonly access: AccessOptions;
  readonly seconds: number;
}

function requireNoFailures(run: RunResult): RunResult {
  const [failure] = run.failures;
  if (failure !== undefined)
    throw new RingkeepError('UNAVAILABLE', `an operation has failed: ${failure.code}`);
  return run;
}

/** Sends wrong passwords. The throughput is the number of refusals per second. */
async function guess({ testbed, access, seconds }: Setup): Promise<Measurement> {
  const { reach } = testbed.cluster;
  const authorization = async () => `Basic ${btoa(`${NAME}:${randomUUID()}`)}`;
  const connector = createConnector({ ...credentialsOf(undefined, access)!, authorization });
  const once = (): Promise<string> => {
    const sentAt = performance.now();
    return changeAccess({ ...reach, connector }, { order: 'whoami' }).then(
      () => ACCEPTED,
      ({ code }: RingkeepError) => failureOutcome(code, performance.now() - sentAt),
    );
  };
  const began = performance.now();
  const guesses: Promise<string>[] = [];
  while (guesses.length < GUESS_RATE * (WARM_UP_SECONDS + seconds)) {
    guesses.push(once());
    await delay(began + (1_000 * guesses.length) / GUESS_RATE - performance.now());
  }
  const { refused, timedOut } = countGuesses(await Promise.all(guesses));
  return {
    values: { throughput: (1_000 * refused) / (performance.now() - began), timedOutGuesses: timedOut },
    notes: timedOut === 0 ? [] : [`${timedOut} of ${guesses.length} guesses timed out`],
  };
}

/** Runs the neighbour's load and measures its throughput. */
async function runNeighbour(setup: Setup, { kind }: Neighbour): Promise<Measurement> {
  if (kind === 'nobody') return { values: { throughput: 0 } };
  if (kind === 'guesser') return guess(setup);
  const { testbed, clients, access } = setup;
  const rate = kind === 'polite' ? NEIGHBOUR_RATE : null;
  const run = await testbed.run(SIZE, PUT_SHARE, { mode: 'routed', access, rate }, null, clients);
  return { values: { throughput: requireNoFailures(run).throughput } };
}

async function measure(setup: Setup, neighbour: Neighbour): Promise<Measurement> {
  const { testbed } = setup;
  const requests = neighbour.kind === 'limited' ? NEIGHBOUR_RATE : 0;
  await changeAccess(testbed.cluster.reach, { order: 'setRate', of: 'user', name: NAME, requests, bytes: 0 });
  const [{ all }, other] = await Promise.all([
    testbed.run(SIZE, PUT_SHARE, { mode: 'routed', rate: MODEST_RATE }).then(requireNoFailures),
    runNeighbour(setup, neighbour),
  ]);
  const latency = { p50Ms: percentileMs(all, 50), p99Ms: percentileMs(all, 99) };
  return { ...other, values: { ...other.values, ...latency } };
}

const command = new Command()
  .description('measure a modest user beside a greedy one, and beside wrong passwords')
  .option('--rounds <n>', 'runs beside each neighbour', integerParser(1, 100), 5)
  .option('--seconds <n>', 'of each run', decimal(600), 4);

await runSectionStudy<Flags>({
  name: 'neighbours',
  title: 'A modest user beside others',
  command,
  quick: { rounds: 1, seconds: 0.5 },
  async run({ rounds, seconds, quick }, context) {
    const pace = { seconds, warmUpSeconds: WARM_UP_SECONDS, processes: 1 };
    await runCases([SIZE], { ...context, pace }, async (testbed) => {
      // The neighbour's process inherits the lowest priority, so that it takes no more CPU from the cluster
      // than it would from another machine. A quick run skips this: on a busy machine, calls would time out.
      if (!quick) setPriority(constants.priority.PRIORITY_LOW);
      const clients = new Clients(1);
      try {
        await testbed.load(SIZE);
        const access = await createUser(testbed.cluster.reach, testbed.workloadOf(SIZE), NAME);
        await context.runSection({
          name: 'neighbours',
          description: `${MODEST_RATE} operations/s in runs of ${seconds} s; ratios are to no neighbour`,
          tables: [{ title: 'beside', metrics: METRICS }],
          cases: NEIGHBOURS,
          warmUp: NEIGHBOURS.filter(({ kind }) => kind === 'greedy'),
          rounds,
          order: (round) => rotateForRound(NEIGHBOURS, round),
          measure: (neighbour) => measure({ testbed, clients, access, seconds }, neighbour),
        });
      } finally {
        await clients.close();
      }
    });
  },
});
