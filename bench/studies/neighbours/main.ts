/**
 * `npm run study -- neighbours`: measures the latency of a user with a light load on a secure cluster, while a
 * noisy neighbour uses the same cluster. The neighbour is another user who sends as many requests as
 * possible, or a client that guesses passwords. It also measures one router with a crowd of clients (crowd.ts).
 * bench/README.md describes the method.
 * INVARIANT: a run counts only if no operation of a user has failed and no wrong password was accepted.
 */
import { randomUUID } from 'node:crypto';
import { constants, setPriority } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import { Command, Option } from 'commander';
import { durationIn, integerParser } from '#src/cli/base/index.ts';
import { credentialsOf } from '#src/client/api/index.ts';
import type { AccessOptions } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { createConnector } from '#src/wire/dial/index.ts';
import { Clients } from '../../load/clients.ts';
import { measuredLatencyOf } from '../../load/histogram.ts';
import { decimal } from '../../options.ts';
import type { RunResult } from '../../report/run-result.ts';
import { changeAccess, createUser } from '../../servers/user.ts';
import {
  type Measurement,
  type Metric,
  type NamedCase,
  rotateForRound,
  runCases,
  runStudy,
  type Sequence,
  type Size,
  type Testbed,
} from '../runner/index.ts';
import { CROWD_METRICS, CROWD_STEPS, measureCrowd } from './crowd.ts';
import { ACCEPTED, countGuesses, failureOutcome } from './guesses.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly clients: number;
  readonly only?: 'crowd' | 'neighbours';
  readonly quick: boolean;
}

const SIZE: Size = { records: 1_000, valueBytes: 100, partitions: 12, nodes: 3, inFlight: 256, secure: true };
const PUT_SHARE = 0.5;
/**
 * The warm-up must outlast the burst of a rate limit, which admits one second's worth of requests at once.
 */
const WARM_UP_SECONDS = 1.5;
const NEIGHBOUR_USER = 'neighbour';
/** Operations per second of the lightly loaded user whose latency is measured. */
const MEASURED_USER_RATE = 200;
/**
 * Operations per second that the competing user (the noisy neighbour) sends in one case, and is limited to in
 * another.
 */
const NEIGHBOUR_RATE = 300;
/** Login attempts with a wrong password per second, each on its own connection. */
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
  { key: 'throughput', label: 'replies/s to the neighbour' },
  { key: 'p50Ms', label: 'p50 of the measured user, ms', compare: 'ratio' },
  { key: 'p99Ms', label: 'p99 ms', compare: 'ratio' },
  { key: 'timedOutGuesses', label: 'timed-out logins' },
];

/** The cluster, and the client process and credentials of the competing user (the noisy neighbour). */
interface Setup {
  readonly testbed: Testbed;
  readonly clients: Clients;
  readonly access: AccessOptions;
  readonly seconds: number;
}

function requireNoFailures(run: RunResult): RunResult {
  const [failure] = run.failures;
  if (failure !== undefined)
    throw new RingkeepError('UNAVAILABLE', `an operation failed with ${failure.code}`);
  return run;
}

/**
 * Attempts logins with wrong passwords at a fixed rate. The reported throughput is the number of rejected
 * logins per second.
 */
async function guessPasswords({ testbed, access, seconds }: Setup): Promise<Measurement> {
  const { endpoint } = testbed.cluster;
  const authorization = async () => `Basic ${btoa(`${NEIGHBOUR_USER}:${randomUUID()}`)}`;
  const connector = createConnector({ ...credentialsOf(undefined, access)!, authorization });
  const attemptLogin = (): Promise<string> => {
    const sentAt = performance.now();
    return changeAccess({ ...endpoint, connector }, { order: 'whoami' }).then(
      () => ACCEPTED,
      ({ code }: RingkeepError) => failureOutcome(code, performance.now() - sentAt),
    );
  };
  const startedAt = performance.now();
  const guesses: Promise<string>[] = [];
  while (guesses.length < GUESS_RATE * (WARM_UP_SECONDS + seconds)) {
    guesses.push(attemptLogin());
    await delay(Math.max(0, startedAt + (1_000 * guesses.length) / GUESS_RATE - performance.now()));
  }
  const { refused, timedOut } = countGuesses(await Promise.all(guesses));
  return {
    values: { throughput: (1_000 * refused) / (performance.now() - startedAt), timedOutGuesses: timedOut },
    notes: timedOut === 0 ? [] : [`${timedOut} of ${guesses.length} logins with a wrong password timed out`],
  };
}

/** Runs the load of the competing client (the noisy neighbour), and measures that client's throughput. */
async function runNeighbour(setup: Setup, { kind }: Neighbour): Promise<Measurement> {
  if (kind === 'nobody') return { values: { throughput: 0 } };
  if (kind === 'guesser') return guessPasswords(setup);
  const { testbed, clients, access } = setup;
  const rate = kind === 'polite' ? NEIGHBOUR_RATE : null;
  const run = await testbed.run(SIZE, PUT_SHARE, { mode: 'routed', access, rate }, null, clients);
  return { values: { throughput: requireNoFailures(run).throughput } };
}

async function measure(setup: Setup, neighbour: Neighbour): Promise<Measurement> {
  const { testbed } = setup;
  const requests = neighbour.kind === 'limited' ? NEIGHBOUR_RATE : 0;
  await changeAccess(testbed.cluster.endpoint, {
    order: 'setRate',
    of: 'user',
    name: NEIGHBOUR_USER,
    requests,
    bytes: 0,
  });
  const [{ all }, other] = await Promise.all([
    testbed.run(SIZE, PUT_SHARE, { mode: 'routed', rate: MEASURED_USER_RATE }).then(requireNoFailures),
    runNeighbour(setup, neighbour),
  ]);
  const { p50: p50Ms, p99: p99Ms } = measuredLatencyOf(all);
  return { ...other, values: { ...other.values, p50Ms, p99Ms } };
}

const command = new Command()
  .description('measure the latency of one user while another overloads the cluster or guesses passwords')
  .option('--rounds <n>', 'number of runs with each kind of neighbour', integerParser(1, 100), 5)
  .option('--seconds <n>', 'duration of each run', durationIn('s', decimal(600)), 4)
  .option('--clients <n>', 'number of clients in the crowd', integerParser(1, 100_000), 10_000)
  .addOption(new Option('--only <section>', 'measure only this section').choices(['crowd', 'neighbours']));

await runStudy<Flags>({
  name: 'neighbours',
  title: 'A modest user beside others',
  command,
  quick: { rounds: 1, seconds: 0.5, clients: 20 },
  async run({ rounds, seconds, clients: crowd, only, quick }, context) {
    const options = { seconds, warmUpSeconds: WARM_UP_SECONDS, processes: 1 };
    if (only !== 'neighbours') {
      const sequences = [false, true].map((secure): Sequence => {
        const nameOf = (step: string): string => `${step}, ${secure ? 'TLS' : 'plain'}`;
        const plan = {
          // The crowd is larger than the default limit with TLS, and the measuring clients come on top.
          size: { ...SIZE, secure, routerArgs: ['--clients-max', `${crowd + 1_000}`] },
          clients: crowd,
          seconds: 2 * seconds,
          stopped: context.stopped,
        };
        return {
          names: CROWD_STEPS.map(nameOf),
          run: async (record) =>
            void (await runCases([plan.size], { ...context, options }, (testbed) =>
              measureCrowd(testbed, plan, (step, measurement) => record(nameOf(step), measurement)),
            )),
        };
      });
      await context.runSection({
        name: 'crowd',
        description: `${crowd} clients on one router`,
        tables: [{ title: 'step', metrics: CROWD_METRICS }],
        cases: sequences.flatMap(({ names }) => names.map((name) => ({ name }))),
        continueOnFailure: true,
        sequences: () => sequences,
      });
    }
    if (only === 'crowd') return;
    await runCases([SIZE], { ...context, options }, async (testbed) => {
      // The competing user's client process, which starts next, inherits the lowest CPU priority, so that it
      // takes no more CPU from the cluster than it would from another machine. `--quick` keeps the normal
      // priority, because on a loaded machine the calls would time out.
      if (!quick) setPriority(constants.priority.PRIORITY_LOW);
      const clients = new Clients(1);
      try {
        await testbed.load(SIZE);
        const access = await createUser(testbed.cluster.endpoint, testbed.workloadOf(SIZE), NEIGHBOUR_USER);
        await context.runSection({
          name: 'neighbours',
          description: `${MEASURED_USER_RATE} operations/s in runs of ${seconds} s; ratios are relative to the run without a neighbour`,
          tables: [{ title: 'neighbour', metrics: METRICS }],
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
