/**
 * Runs one seed of the model test. Concurrent actors draw the actions of all features, and the history is checked at the
 * end. A seed fixes the cluster's shape and each actor's random numbers, but not how their calls interleave.
 * INVARIANT: a run ends after an amount of work, not of time. Its time limit only detects hangs.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { ConnectOptions, RingkeepClient } from '../../src/client/index.ts';
import { Actor } from './actor.ts';
import { actionsOf } from './calls.ts';
import { checkHistory } from './check.ts';
import { FEATURES } from './features/index.ts';
import { writeBarriers } from './feeds.ts';
import { type Finding, History } from './history.ts';
import { Journal } from './journal.ts';
import { SLOTS } from './keys.ts';
import { Build, type Cluster, type ClusterKind, startCluster, TIMEOUT_MS } from './target.ts';
import { type Action, codeOf, type Feature, type World } from './world.ts';

const ACTORS = 6;
/** Each action must succeed this often before the run can end. */
const SUCCESSES_MIN = 2;
const POLL_MS_MAX = 80;
/** The time after which a run counts as hung. */
export const RUN_MS_MAX = 3 * TIMEOUT_MS;

/** The options of one run. */
export interface RunOptions {
  readonly seed: number;
  readonly cluster: ClusterKind;
  /** The directory of a built checkout or of an installed package. */
  readonly build: string;
  /** The least number of actions. */
  readonly actions: number;
}

/** The result of a run. */
export interface Report {
  readonly findings: readonly Finding[];
  /** How often each action has succeeded. */
  readonly successes: ReadonlyMap<string, number>;
}

class Run implements World {
  readonly seed: number;
  readonly build: Build;
  readonly cluster: Cluster;
  readonly directory: string;
  readonly history = new History();
  readonly journal = new Journal();
  readonly features: Feature[] = [];
  readonly successes = new Map<string, number>();
  readonly #actions: [string, Action][];
  readonly #clients: RingkeepClient[] = [];
  /** The names of the work that is under way. */
  readonly #running: string[] = [];
  #isOver = false;

  constructor(seed: number, build: Build, cluster: Cluster, directory: string) {
    this.seed = seed;
    this.build = build;
    this.cluster = cluster;
    this.directory = directory;
    this.features.push(...Object.values(FEATURES).map((create) => create(this)));
    this.#actions = this.features.flatMap(({ actions, writers = {} }) =>
      Object.entries({ ...actions, ...actionsOf(writers) }),
    );
  }

  readonly connect = (options: Partial<ConnectOptions> = {}): RingkeepClient => {
    const timeouts = { requestTimeoutMs: TIMEOUT_MS, connectTimeoutMs: 60_000 };
    const db = this.build.sdk.connect(this.cluster.url, { ...timeouts, ...options });
    this.#clients.push(db);
    return db;
  };

  readonly until = async (holds: () => boolean | Promise<boolean>): Promise<void> => {
    for (let pauseMs = 5; !(await holds()); pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      if (this.#isOver) throw new Error('the run is over');
      await delay(pauseMs);
    }
  };

  readonly fail = (label: string, error: unknown): void => {
    this.history.expect(
      this.#isOver,
      'error',
      `${label}: ${codeOf(error) ? error : (error as Error)?.stack}`,
    );
  };

  /** Does a piece of work, and resolves with whether it has succeeded. */
  async #do(
    name: string,
    work: () => Promise<unknown> | undefined,
    mayFail: readonly string[] = [],
  ): Promise<boolean> {
    this.#running.push(name);
    try {
      await work();
      return true;
    } catch (error) {
      if (!mayFail.includes(codeOf(error) ?? '')) this.fail(name, error);
      return false;
    } finally {
      this.#running.splice(this.#running.indexOf(name), 1);
    }
  }

  async #each(hook: string, work: (feature: Feature) => Promise<void> | undefined): Promise<void> {
    const names = [...Object.keys(FEATURES).entries()];
    for (const [at, name] of hook === 'start' ? names.reverse() : names)
      await this.#do(`${hook} of ${name}`, () => work(this.features[at]!));
  }

  async #act(actor: Actor, isEnough: () => boolean): Promise<void> {
    // Each actor has its favourites, so that different seeds stress different pairs of features.
    const tickets = this.#actions.flatMap((entry) =>
      Array.from({ length: Math.ceil(2 * entry[1].weight * actor.pick([1, 1, 1, 4])) }, () => entry),
    );
    while (!this.#isOver && !isEnough()) {
      const [name, action] = actor.pick(tickets);
      if (action.isExclusive && this.#running.includes(name)) continue;
      if (await this.#do(name, () => action.run(actor.fork()), action.mayFail))
        this.successes.set(name, (this.successes.get(name) ?? 0) + 1);
    }
  }

  /** Returns the actions that must still succeed. */
  #lacking(): string[] {
    return this.#actions
      .map(([name]) => name)
      .filter((name) => (this.successes.get(name) ?? 0) < SUCCESSES_MIN);
  }

  async play(actions: number): Promise<void> {
    const clients = [this.connect(), this.connect({ mode: 'direct' }), this.connect({ codec: 'json' })];
    const root = new Actor(this, 'a', this.seed, clients[0]!);
    await this.journal.follow(this.connect(), (error) => this.fail('journal', error));
    await this.#each('start', (feature) => feature.start?.(root.fork(clients[1])));
    let scripts = this.features.length;
    const isEnough = (): boolean =>
      scripts === 0 &&
      [...this.successes.values()].reduce((sum, count) => sum + count, 0) >= actions &&
      // An action that keeps failing is among the findings.
      (this.history.findings.length > 0 || this.#lacking().length === 0);
    await Promise.all([
      ...Object.keys(FEATURES).map((name, at) =>
        this.#do(name, () => this.features[at]!.script?.(root.fork())).then(() => scripts--),
      ),
      ...Array.from({ length: ACTORS }, (_, at) =>
        this.#act(root.fork(clients[at % clients.length]), isEnough),
      ),
    ]);
    await this.#each('finish', (feature) => feature.finish?.(root.fork()));
    const barriers = [...(await writeBarriers(root, SLOTS))];
    await this.until(() =>
      barriers.every(([slot, version]) => (this.journal.latest(slot)?.version ?? 0) >= version),
    );
    await this.#do('close', () => Promise.all(this.#clients.map((db) => db.close())));
    const model = checkHistory(this.history, this.journal.entries);
    await this.#each('audit', (feature) => feature.audit?.(model));
  }

  reportHang(): void {
    const text = `under way: ${this.#running.join(', ')}; too few successes: ${this.#lacking().join(', ')}`;
    this.history.expect(false, 'hang', `the run has not ended; ${text}`);
  }

  end(): void {
    this.#isOver = true;
    for (const db of this.#clients) db.destroy();
  }
}

/** Runs a seed, and removes everything that it has started. */
export async function runModel({ seed, cluster: kind, build: path, actions }: RunOptions): Promise<Report> {
  const build = new Build(path);
  const cluster = await startCluster(build, kind, seed, 3 + (seed % 3));
  const run = new Run(seed, build, cluster, await mkdtemp(join(tmpdir(), 'ringkeep-model-')));
  const timer = new AbortController();
  try {
    const hang = delay(RUN_MS_MAX, undefined, { signal: timer.signal }).then(() => run.reportHang());
    await Promise.race([run.play(actions).catch((error) => run.fail('run', error)), hang]);
  } finally {
    timer.abort();
    run.end();
    await Promise.all([cluster.close(), ...run.features.map((feature) => feature.close?.())]);
    await rm(run.directory, { recursive: true, force: true });
  }
  return { findings: run.history.findings, successes: run.successes };
}

/** Describes the first findings of each kind, and the command that repeats the run. */
export function describeFailure({ seed, cluster, build, actions }: RunOptions, { findings }: Report): string {
  const kinds = [...new Set(findings.map(({ kind }) => kind))];
  const lines = kinds.flatMap((kind) => {
    const texts = findings.filter((finding) => finding.kind === kind).map(({ text }) => `  ${text}`);
    return [`${kind} (${texts.length}):`, ...texts.slice(0, 5)];
  });
  const command = `npm run test:model -- --seeds ${seed} --cluster ${cluster} --actions ${actions} --build ${build}`;
  return [`seed ${seed} has failed in the cluster "${cluster}"`, ...lines, `Repeat with: ${command}`].join(
    '\n',
  );
}
