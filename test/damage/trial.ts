/**
 * Runs one damage trial: copies a prepared cluster, damages it, checks all answers, waits for the repair,
 * restarts, and checks all answers again.
 */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pick } from '../../lab/chaos/faults/fault.ts';
import { connect, type RingkeepClient } from '../../src/client/index.ts';
import { createRandom } from '../../src/common/random.ts';
import { checkDatabase } from '../../src/disk/tables/table-check.ts';
import { eventually } from '../support/wait.ts';
import { type Corruption, corruptFile, dropCaches } from './corruption.ts';
import { RECOVERY_TIMEOUT_MS, SupervisedCluster } from './supervised-cluster.ts';
import { checkAll, checkRefusals, type Model, restore, writeRound } from './workload.ts';

/** The courses, with their nodes. All but `running` damage a cluster that has stopped or, with odd seeds, crashed. */
export const SCENARIOS = { 'at-rest': 3, running: 3, alone: 1 } as const;

export interface Trial {
  readonly course: keyof typeof SCENARIOS;
  readonly seed: number;
}

export interface Outcome extends Trial {
  readonly kind: string;
  /** Whether the damage was reported, and whether it made a node exit. */
  readonly found: boolean;
  readonly ended: boolean;
  readonly wholeMs: number;
  /** Null: all was right. */
  readonly failure: string | null;
}

/** Returns whether a seed's cluster is encrypted: that of 2, 3, 6, 7 and so on, so both stopped and crashed ones. */
export function isEncrypted(seed: number): boolean {
  return seed % 4 >= 2;
}

/** Longer than a node takes to see that a checkpoint is due. */
const CHECKPOINT_MS = 800;

async function withRunningCluster(
  cluster: SupervisedCluster,
  use: (db: RingkeepClient) => Promise<void>,
  spawnedNode?: string,
): Promise<void> {
  try {
    await cluster.start(spawnedNode);
    const db = connect(cluster.url, { requestTimeoutMs: RECOVERY_TIMEOUT_MS });
    await use(db).finally(() => db.destroy());
  } finally {
    await cluster.stop();
  }
}

/** Leaves `stopped`, `crashed` and `earlier` in a directory. Resolves with the contents of the first two. */
async function prepare(directory: string, nodes: number, keyNames: readonly string[]): Promise<Model> {
  const stopped = join(directory, 'stopped');
  const copyTo = (name: string): void => cpSync(stopped, join(directory, name), { recursive: true });
  const random = createRandom(1);
  const model: Model = new Map();
  for (const [round, share] of [1, 0.6, 0.15].entries()) {
    // The master key is rotated after the first round, so `earlier` has outdated copies of KEYS.
    const cluster = new SupervisedCluster(stopped, nodes, round === 0 ? keyNames.slice(1) : keyNames);
    await withRunningCluster(cluster, async (db) => {
      await cluster.waitUntilHealthy();
      // The writes of the last round are in no table of a crashed node.
      await delay(CHECKPOINT_MS);
      await writeRound(db, model, random, share);
      await delay(2 * CHECKPOINT_MS);
      await cluster.waitUntilHealthy();
      if (round === 2) copyTo('crashed');
    });
    if (round === 0) copyTo('earlier');
  }
  return model;
}

/**
 * Runs trials one after the other. Each lane prepares clusters of its own: copies of one would mistake each
 * other's nodes for their own.
 */
export class TrialRunner {
  readonly #root: string;
  readonly #models = new Map<string, Model>();

  constructor(root: string) {
    this.#root = root;
  }

  async run({ course, seed }: Trial): Promise<Outcome> {
    const nodes = SCENARIOS[course];
    const keyNames = isEncrypted(seed) ? ['new', 'old'] : [];
    const prepared = join(this.#root, [nodes, ...keyNames].join('-'));
    if (!this.#models.has(prepared)) this.#models.set(prepared, await prepare(prepared, nodes, keyNames));
    const model = new Map(this.#models.get(prepared));
    const random = createRandom(seed);
    const cluster = new SupervisedCluster(join(this.#root, 'trial'), nodes, keyNames.slice(0, 1));
    const { directory, lines } = cluster;
    const hasCrashed = seed % 2 === 1;
    cpSync(join(prepared, hasCrashed ? 'crashed' : 'stopped'), directory, { recursive: true });
    const victim = pick(random, cluster.names);
    const damage = () =>
      corruptFile(
        { directory, earlier: join(prepared, 'earlier'), victim, sparesLogEnd: nodes === 1 && hasCrashed },
        random,
      );
    let corruption: Corruption | null = course === 'running' ? null : damage();
    let [startedAt, wholeMs] = [performance.now(), 0];
    const verify = async (db: RingkeepClient): Promise<void> => {
      await checkAll(db, model);
      await cluster.waitUntilHealthy(startedAt + RECOVERY_TIMEOUT_MS);
      wholeMs = Math.max(wholeMs, performance.now() - startedAt);
    };
    const firstPhase = async (db: RingkeepClient): Promise<void> => {
      if (course === 'alone') await abandonAndRestore(cluster, db, model);
      if (course !== 'running') return verify(db);
      await cluster.waitUntilHealthy();
      corruption = damage();
      startedAt = performance.now();
      dropCaches(directory);
      // Flushes, and compactions that read the damage, before any read does.
      for (let round = 0; round < (seed % 3 === 0 ? 4 : 0); round++)
        await writeRound(db, model, random, 0.8).then(() => delay(CHECKPOINT_MS));
      await verify(db);
      await waitForIntactTables(join(directory, victim, 'store'));
      await verify(db);
    };
    const runBothPhases = async (): Promise<null> => {
      await withRunningCluster(cluster, firstPhase, course === 'running' ? victim : undefined);
      startedAt = performance.now();
      return withRunningCluster(cluster, verify).then(() => null);
    };
    const failure = await runBothPhases().catch((error) =>
      [`${corruption?.path} at ${corruption?.at}`, String(error), ...lines.slice(-25)].join('\n'),
    );
    rmSync(directory, { recursive: true, maxRetries: 3 });
    const has = (pattern: RegExp): boolean => lines.some((line) => pattern.test(line));
    const found = has(/damage_found|wal_problem|record_rebuilt/);
    return { course, seed, kind: corruption?.kind ?? 'none', found, ended: has(/"ended"/), wholeMs, failure };
  }
}

/** Also where no read has met the damage. */
async function waitForIntactTables(store: string): Promise<void> {
  await eventually(
    'whole tables',
    (missing) =>
      checkDatabase(store).then(
        () => true,
        (error) => missing(String(error)),
      ),
    RECOVERY_TIMEOUT_MS,
  );
}

async function abandonAndRestore(
  cluster: SupervisedCluster,
  db: RingkeepClient,
  model: Model,
): Promise<void> {
  await cluster.waitUntilHealthy();
  const { lost } = await cluster.damageOf('n1');
  const lostKeys = await checkRefusals(db, model, lost);
  await cluster.abandonLostKeys(
    'n1',
    lost.map(({ partition }) => partition),
  );
  await restore(db, model, lostKeys);
}
