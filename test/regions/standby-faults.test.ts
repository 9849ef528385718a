/**
 * Checks the guarantees of a standby under load. Each round injects faults into both regions, and then changes the roles.
 * A seed fixes the faults and what the programs draw, but not how they interleave.
 */
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createRandom, type Random } from '../../src/common/random.ts';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { contentsOf, Pair, recordingLog, runService } from '../support/linked-pair.ts';
import { sized } from '../support/scale.ts';
import { SEED } from '../support/seed.ts';
import { eventually, soon } from '../support/wait.ts';
import { checkAllHandled, checkMoment, Ledger, type Rows, readLostFile, takeSnapshot } from './checks.ts';
import { Commands } from './commands.ts';
import { Deployment, FAULTS, type Region, startRegion } from './deployment.ts';
import { isOutage, openAccounts, QUEUE, rest, Workload } from './workload.ts';

/** In a `split brain`, the services cannot reach the old primary, so both clusters take writes for a while. */
const CHANGES = ['switch-over', 'promotion', 'split brain'] as const;
const ROUNDS = sized(1, 2) * CHANGES.length;
const ROUND_TIMEOUT_MS = 180_000;
const SNAPSHOT_PAUSE_MS = 100;
const SPLIT_BRAIN_WRITES = 30;

function shuffled<T>(items: readonly T[], random: Random): T[] {
  const remaining = [...items];
  return items.map(() => remaining.splice(random.integer(remaining.length), 1)[0]!);
}

/** Takes a snapshot and checks it. Resolves with null during an outage or a copy. */
async function checkedSnapshot({ db }: Region): Promise<Rows | null> {
  const rows = await takeSnapshot(db).catch((error) => (isOutage(error) ? null : Promise.reject(error)));
  if (rows !== null) checkMoment(rows);
  return rows;
}

function rowsOf(region: Region): Promise<Rows> {
  return eventually(`a consistent snapshot of ${region.name}`, () => checkedSnapshot(region));
}

class Run {
  readonly ledger = new Ledger();
  readonly counts = { snapshots: 0, tokens: 0, repeatedCommands: 0, promotionsWithLowerVersions: 0 };
  readonly #random = createRandom(SEED);
  readonly #errors: unknown[] = [];
  readonly #fail = (error: unknown): void => void this.#errors.push(error);
  readonly #deployment: Deployment;
  readonly #stopSnapshots: () => Promise<void>;
  #workload: Workload;

  constructor(primary: Region, standby: Region) {
    this.#deployment = new Deployment(primary, standby, recordingLog(), this.#fail);
    this.#workload = this.#startWorkload();
    this.#stopSnapshots = runService((signal) => this.#checkSnapshots(signal).catch(this.#fail));
  }

  #fork(): Random {
    return createRandom(this.#random.integer(2 ** 32));
  }

  #throwFirstError(): void {
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  #startWorkload(): Workload {
    const { primary, standby } = this.#deployment;
    const workload = new Workload(
      primary.cluster,
      standby.cluster,
      this.#random.integer(2 ** 32),
      this.#fail,
    );
    onTestFinished(() => workload.kill());
    return workload;
  }

  async #checkSnapshots(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await rest(SNAPSHOT_PAUSE_MS))
      if (await checkedSnapshot(this.#deployment.standby)) this.counts.snapshots++;
  }

  /** Gives each region every fault once. Resolves when the standby is consistent, however far behind it is. */
  async injectFaults(): Promise<void> {
    const { primary, standby } = this.#deployment;
    await Promise.all(
      [primary, standby].map(async (region) => {
        const random = this.#fork();
        for (const fault of shuffled(FAULTS, random)) await this.#deployment.inject(fault, region, random);
      }),
    );
    this.#throwFirstError();
    await rowsOf(standby);
  }

  /** Changes the roles, and checks the term that this ends. */
  async changeRoles(change: (typeof CHANGES)[number], isDisturbed: boolean, lostPath: string): Promise<void> {
    const [deployment, ended] = [this.#deployment, this.#workload];
    const { primary: former, standby: next, log } = deployment;
    const commands = new Commands(deployment, isDisturbed ? this.#fork() : null);
    log.info('change', { change, from: former.name });
    former.relay.set(change === 'split brain', 0);
    if (change === 'switch-over') await commands.switchOver();
    const promotion = change === 'switch-over' ? undefined : await commands.promote();
    deployment.reverse();
    this.#workload = this.#startWorkload();
    if (change === 'split brain')
      for (const { writes } of [ended, this.#workload]) {
        const due = writes.length + SPLIT_BRAIN_WRITES;
        await eventually('both primaries to take writes', () => writes.length >= due);
      }
    former.relay.set(false, 0);
    if (promotion) await commands.rejoin(lostPath);
    await ended.kill();

    this.#throwFirstError();
    this.ledger.checkWrites(
      ended.writes,
      await rowsOf(next),
      promotion && (await readLostFile(lostPath)),
      promotion,
    );
    this.ledger.checkTokens(ended.tokens, promotion);
    this.counts.tokens += ended.tokens.length;
    this.counts.repeatedCommands += commands.repeats;
    if (promotion?.areVersionsHigher === false) this.counts.promotionsWithLowerVersions++;
  }

  /** Lets the queue drain and the short-lived values expire, and checks the final state of both clusters. */
  async finish(): Promise<void> {
    const [{ primary, standby }, workload] = [this.#deployment, this.#workload];
    await eventually('a grant of the lock', () => workload.tokens.length > 0);
    await workload.drain();
    await soon(async () => {
      checkAllHandled(await rowsOf(primary));
      expect(await primary.db.queue(QUEUE).stats()).toMatchObject({
        ready: 0,
        delayed: 0,
        active: 0,
        dead: 0,
      });
    });
    await workload.kill();
    await soon(async () => {
      expect(await standby.db.count('expiring:')).toBe(0);
      expect(await contentsOf(standby.db)).toEqual(await contentsOf(primary.db));
    });
    await this.#stopSnapshots();
    this.#throwFirstError();
    this.ledger.checkWrites(workload.writes, await rowsOf(standby));
    this.ledger.checkTokens(workload.tokens);
  }
}

it('keeps a standby consistent under faults, and accounts for every write after each change of roles', {
  timeout: ROUNDS * ROUND_TIMEOUT_MS,
}, async () => {
  const directory = temporaryDirectory();
  onTestFinished(directory.remove);
  const [eu, us] = await Promise.all([startRegion('eu', 3, 2, SEED), startRegion('us', 4, 5, SEED + 1)]);
  await openAccounts(eu.db);
  await new Pair(eu.cluster.url, us.cluster.url).add();

  const run = new Run(eu, us);
  const changes = shuffled(CHANGES, createRandom(SEED));
  for (let round = 0; round < ROUNDS; round++) {
    await run.injectFaults();
    // Six rounds have each change in both directions, once with and once without faults during its commands.
    await run.changeRoles(
      changes[round % changes.length]!,
      (SEED + round) % 2 === 0,
      join(directory.path, `lost-${round}.jsonl`),
    );
  }
  await run.finish();

  const { kept, lost } = run.ledger;
  const awaited = kept.filter(({ isAwaited }) => isAwaited).length;
  const partitions = [await eu.db.partitions(), await us.db.partitions()] as const;
  console.log(
    JSON.stringify({ seed: SEED, ...run.counts, kept: kept.length, lost: lost.length, awaited, partitions }),
  );
  const { snapshots, tokens } = run.counts;
  const splits = Math.min(partitions[0] - 2, partitions[1] - 5);
  for (const [name, count] of Object.entries({ snapshots, tokens, awaited, splits, lost: lost.length }))
    expect(count, name).toBeGreaterThan(0);
  expect(new Set(kept.map(({ key }) => key.split(':')[0]))).toEqual(
    new Set(['transfer', 'handled', 'put', 'deleted', 'renewed']),
  );
});
