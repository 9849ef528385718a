/**
 * `npm run bench:neighbours`: the times of a modest user of a secure cluster, beside a greedy one and beside somebody who guesses passwords.
 * docs/BENCHMARKS.md has the method, document.ts the figures.
 * INVARIANT: a run counts only if no operation of a user has failed, and every guess was refused.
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
import { rotateForRound, runStudy, type Size, Testbed } from '../study/index.ts';
import {
  type Figures,
  GUESS_RATE,
  MODEST_RATE,
  NEIGHBOUR_RATE,
  NEIGHBOURS,
  type Neighbour,
  type NeighboursDocument,
  resultsOf,
  resultsText,
} from './document.ts';

interface Flags {
  readonly rounds: number;
  readonly seconds: number;
  readonly quick: boolean;
}

const SIZE: Size = { records: 1_000, valueBytes: 100, partitions: 12, nodes: 3, inFlight: 256, secure: true };
const PUT_SHARE = 0.5;
/** Longer than the second's worth that a rate lets through at once. */
const WARM_UP_SECONDS = 1.5;
const NAME = 'neighbour';

/** The cluster, and the neighbour's way into it. */
interface Street {
  readonly testbed: Testbed;
  readonly clients: Clients;
  readonly access: AccessOptions;
  readonly seconds: number;
}

function whole(run: RunResult): RunResult {
  const [failure] = run.failures;
  if (failure !== undefined)
    throw new RingkeepError('UNAVAILABLE', `an operation has failed: ${failure.code}`);
  return run;
}

/** Resolves with the refusals per second. */
async function guess({ testbed, access, seconds }: Street): Promise<number> {
  const { reach } = testbed.cluster;
  const authorization = async () => `Basic ${btoa(`${NAME}:${randomUUID()}`)}`;
  const connector = createConnector({ ...credentialsOf(undefined, access)!, authorization });
  const once = (): Promise<string> =>
    changeAccess({ ...reach, connector }, { order: 'whoami' }).then(
      () => 'was let in',
      ({ code }: RingkeepError) => code,
    );
  const began = performance.now();
  const guesses: Promise<string>[] = [];
  while (guesses.length < GUESS_RATE * (WARM_UP_SECONDS + seconds)) {
    guesses.push(once());
    await delay(began + (1_000 * guesses.length) / GUESS_RATE - performance.now());
  }
  const other = (await Promise.all(guesses)).find(
    (end) => !/UNAUTHENTICATED|RATE_LIMITED|OVERLOADED/.test(end),
  );
  if (other !== undefined) throw new RingkeepError('INTERNAL', `a wrong password: ${other}`);
  return (1_000 * guesses.length) / (performance.now() - began);
}

/** Resolves with what the neighbour has been answered per second. */
async function act(street: Street, neighbour: Neighbour): Promise<number> {
  if (neighbour === 'nobody') return 0;
  if (neighbour === 'guesser') return guess(street);
  const { testbed, clients, access } = street;
  const rate = neighbour === 'polite' ? NEIGHBOUR_RATE : null;
  return whole(await testbed.run(SIZE, PUT_SHARE, { mode: 'routed', access, rate }, null, clients))
    .throughput;
}

async function measure(street: Street, neighbour: Neighbour): Promise<Figures> {
  const { testbed } = street;
  const requests = neighbour === 'held' ? NEIGHBOUR_RATE : 0;
  await changeAccess(testbed.cluster.reach, { order: 'setRate', of: 'user', name: NAME, requests, bytes: 0 });
  const [{ all }, throughput] = await Promise.all([
    testbed.run(SIZE, PUT_SHARE, { mode: 'routed', rate: MODEST_RATE }).then(whole),
    act(street, neighbour),
  ]);
  return { neighbour, throughput, p50: percentileMs(all, 50), p99: percentileMs(all, 99) };
}

const command = new Command()
  .description('measure a modest user beside a greedy one, and beside wrong passwords')
  .option('--rounds <n>', 'runs beside each neighbour', integerParser(1, 100), 5)
  .option('--seconds <n>', 'of each run', decimal(600), 4)
  .option('--quick', 'a try: one short round', false);

await runStudy<Flags, NeighboursDocument>({
  name: 'neighbours',
  command,
  quick: { rounds: 1, seconds: 0.5 },
  suffix: ({ quick }) => (quick ? '-quick' : ''),
  async run({ rounds, seconds, quick }, context, output) {
    const pace = { seconds, warmUpSeconds: WARM_UP_SECONDS, processes: 1 };
    const testbed = await Testbed.open(SIZE, { ...context, pace });
    // Neighbours begin here, and are to take from the cluster's processors no more than they would from another machine.
    // A quick run measures nothing, and at the lowest priority its calls would time out on a busy machine.
    if (!quick) setPriority(constants.priority.PRIORITY_LOW);
    const clients = new Clients(1);
    try {
      await testbed.load(SIZE);
      const access = await createUser(testbed.cluster.reach, testbed.workloadOf(SIZE), NAME);
      const street = { testbed, clients, access, seconds };
      context.log('warming up');
      await measure(street, 'greedy');
      const runs: Figures[] = [];
      for (let round = 1; round <= rounds; round += 1) {
        context.log(`round ${round} of ${rounds}`);
        for (const neighbour of rotateForRound(Object.keys(NEIGHBOURS) as Neighbour[], round))
          runs.push(await measure(street, neighbour));
      }
      const results = resultsOf(runs);
      await output.publish({ ...output.environment(), seconds, results, runs }, resultsText(results));
    } finally {
      await Promise.all([clients.close(), testbed.close()]);
    }
  },
});
