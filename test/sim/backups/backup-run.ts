/**
 * Runs the backup service beside a simulated cluster, hits it and its target with faults, and keeps copies of the target as
 * disasters would leave it. Call `start`, `injectFaults`, `heal` and `finish` in this order, within `runVirtually`.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { nullIfUnanswered } from '../../../src/admin/survey/index.ts';
import { backupIdOf, Repository } from '../../../src/backup/files/index.ts';
import { ClusterReader, createBackup } from '../../../src/backup/index.ts';
import type { Cluster, ClusterOverrides } from '../cluster.ts';
import { runGuarded } from '../sim-clock.ts';
import { runTask } from '../virtual-process.ts';
import type { World } from '../world.ts';
import { ArchiveChecks } from './archive-checks.ts';
import { type CheckedMoment, RestoreChecks, type TargetCopy } from './restore-checks.ts';
import { type ServiceDeps, ServiceProcess } from './service-process.ts';
import { SimTarget } from './sim-target.ts';
import { type Sample, Timeline } from './timeline.ts';

const SAMPLE_MS = 20;
const FAULT_EVERY_MS = 900;
const OUTAGE_MS_MAX = 1_500;
/** The number of copies that are checked, besides those after a stop. */
const COPIES_CHECKED = 8;
/** A cluster that has just been healed may still fail a stop. */
const STOPS_MAX = 3;
/** The most backups that are taken in search of a cut amid a transaction. */
const MANUAL_BACKUPS_MAX = 8;
/** A start or a finish that takes longer counts as hung. */
const PHASE_MS_MAX = 60_000;

/**
 * Draws the settings of a cluster with backups. Most have clocks so close that timed restores can be checked to the
 * millisecond. With the smallest appends, which also limit each read of the WAL, the service would never catch up.
 */
export function drawBackupOverrides(world: World): ClusterOverrides {
  return {
    ...(world.chance(0.75) && { clockRate: 1, clockOffsetMsMax: world.pick([5, 240, 240]) }),
    core: { appendEntriesMax: world.pick([32, 2_048]), appendBytesTarget: world.pick([4_000, 1_000_000]) },
  };
}

function drawOptions(world: World, keepMs: number): ServiceDeps['options'] {
  return {
    everyMs: world.pick([1_000, 1_000, 3_000, 60_000]),
    fullEveryMs: world.pick([500, 2_500, 60_000]),
    intervalMs: world.pick([150, 300, 1_000]),
    idleIntervalMs: 2_000,
    timeoutMs: world.pick([2_000, 5_000]),
    verifyEveryMs: world.pick([2_000, 60_000]),
    inspectEveryMs: world.pick([1_000, 60_000]),
    keep: [{ count: 1, unitMs: keepMs }],
  };
}

export class BackupRun {
  readonly #world: World;
  readonly #deps: ServiceDeps;
  readonly #keepMs: number;
  readonly #timeline: Timeline;
  readonly #repository: Repository;
  readonly #services = new Set<ServiceProcess>();
  readonly #stops: Promise<boolean>[] = [];
  readonly #copies: TargetCopy[] = [];
  readonly #backupStarts = new Map<string, Sample>();
  readonly #sampler: NodeJS.Timeout;
  #copyAmidPrune: TargetCopy | undefined;
  #starts = 0;
  #isFaulty = false;

  constructor(cluster: Cluster) {
    const { world } = cluster;
    const [target, checks] = [new SimTarget(world), new ArchiveChecks(cluster)];
    const key = world.chance(0.2) ? 'the key of the backups' : null;
    this.#world = world;
    this.#keepMs = world.pick([1_500, 1_500, 3_000, 3_600_000]);
    this.#deps = { cluster, target, checks, key, options: drawOptions(world, this.#keepMs) };
    this.#timeline = new Timeline(cluster);
    this.#repository = new Repository(target.store, key);
    target.onChange = (name, host) => this.#onChange(name, host);
    this.#sampler = setInterval(() => {
      this.#timeline.sample();
      checks.observeNodes();
    }, SAMPLE_MS);
  }

  /** Starts a service. Resolves when it has begun the archive, and in most runs only after its first backup. */
  async start(): Promise<void> {
    const folder = this.#world.chance(0.7) ? 'backups/' : 'archive/';
    this.#startService();
    while ((await this.#deps.target.store.list(folder)).length === 0) await delay(SAMPLE_MS);
    if (folder === 'backups/' || this.#world.chance(0.3)) return;
    // Random stops rarely find an archive without a base.
    await this.#stopAll();
    this.#startService();
  }

  injectFaults(): void {
    this.#isFaulty = true;
    this.#afterUpTo(2 * FAULT_EVERY_MS, () => {
      this.#hit();
      this.injectFaults();
    });
  }

  heal(): void {
    this.#isFaulty = false;
    this.#deps.target.fault = null;
    if (this.#services.size === 0) this.#startService();
  }

  /** Stops the services, and checks the copies. The last of the resulting moments is the latest state after that stop. */
  async finish(): Promise<CheckedMoment[]> {
    const world: World = this.#world;
    const { cluster } = this.#deps;
    await Promise.all(this.#stops);
    await this.#backUpByHand();
    for (let stops = 1; !(await this.#stopAll()); stops++) {
      world.check(stops < STOPS_MAX, () => 'backups: the service cannot stop cleanly without faults');
      await delay(OUTAGE_MS_MAX);
      this.#startService();
    }
    const copies = this.#copies.slice(0, this.#copies.findLastIndex(({ stopped }) => stopped) + 1);
    const parts = [...cluster.checks.transactions.decisions.values()].flatMap((commit) => commit.parts);
    while (parts.some(({ endIndex }) => endIndex === Number.POSITIVE_INFINITY)) await delay(SAMPLE_MS);
    clearInterval(this.#sampler);
    await this.#forgetTarget();
    const checks = new RestoreChecks(cluster, this.#timeline, this.#backupStarts, this.#keepMs);
    for (const copy of copies)
      if (copy.stopped || copy === this.#copyAmidPrune || world.chance(COPIES_CHECKED / copies.length))
        await checks.check(copy);
    return checks.checked;
  }

  /** Runs the world until a phase has ended, for a caller that is not async. */
  complete(phase: 'start' | 'finish'): void {
    const world = this.#world;
    runGuarded(world, 'backups', () =>
      runTask<unknown>(world, PHASE_MS_MAX, () => `the ${phase} of backups`, this[phase]()),
    );
  }

  /** Takes the backups that a schedule rarely does: a comparison after the splits, and one whose cut has patches. */
  async #backUpByHand(): Promise<void> {
    const { cluster, target, options } = this.#deps;
    const db = cluster.sdk.connect('backup-operator');
    const reader = new ClusterReader(db.context);
    const repository = this.#repository.through(target.open('backup-operator', () => true));
    const requests = {
      timeoutMs: options.timeoutMs,
      signal: new AbortController().signal,
      readSettings: async () => null,
    };
    for (let taken = 0; taken < (cluster.shape.transactions ? MANUAL_BACKUPS_MAX : 1); taken++) {
      const backup = await db
        .ready()
        .then(() => createBackup(reader, repository, { ...requests, mustCompare: taken === 0 }))
        .catch(nullIfUnanswered);
      if (backup === null || backup.cut.some(({ patches }) => patches !== '')) return;
    }
  }

  /** Retires the service, because moves of replicas would wait for it. */
  async #forgetTarget(): Promise<void> {
    const { cluster, target } = this.#deps;
    const { admin } = cluster.sdk.connect('backup-operator');
    while ((await admin.forgetBackup(target.store.location).catch(nullIfUnanswered)) === null)
      await delay(OUTAGE_MS_MAX);
    cluster.sdk.kill('backup-operator');
  }

  async #onChange(name: string, host: string): Promise<void> {
    const { target, checks } = this.#deps;
    const [id, isStored] = [backupIdOf(name), target.store.files.has(name)];
    if (id !== null && !this.#backupStarts.has(id)) this.#backupStarts.set(id, this.#timeline.sample());
    if (/^(archive|backups)\//.test(name) || (!isStored && this.#world.chance(0.3))) this.#keepCopy();
    if (!isStored && name.startsWith('data/')) this.#copyAmidPrune ??= this.#keepCopy();
    if (!isStored && name.startsWith('backups/')) this.#world.count('backup pruned');
    if (isStored && name.startsWith('archive/')) await checks.onSegment(this.#repository, name);
    // Random times rarely fall between two steps of a backup or a prune.
    for (const service of this.#services)
      if (service.host === host && this.#isFaulty && this.#world.chance(0.02)) this.#kill(service);
  }

  #keepCopy(stopped?: Sample): TargetCopy {
    const repository = this.#repository.through(this.#deps.target.copy());
    this.#copies.push({ repository, taken: this.#timeline.sample(), stopped });
    return this.#copies.at(-1)!;
  }

  #hit(): void {
    const world = this.#world;
    const { cluster, target } = this.#deps;
    if (this.#services.size === 0) return;
    const service = world.pick([...this.#services]);
    const kind = world.pick([
      'killed',
      'stopped',
      'cut off',
      'doubled',
      'slow',
      'flaky',
      'flaky',
      'full',
      'down',
    ] as const);
    world.trace(`backups: fault ${kind}`);
    world.count(`backup fault: ${kind}`);
    if (kind === 'killed') this.#kill(service);
    else if (kind === 'stopped') this.#stops.push(this.#stop(service));
    else if (kind === 'doubled') this.#startService();
    else if (kind === 'cut off')
      world.schedule(
        world.between(0, OUTAGE_MS_MAX),
        cluster.sdk.cutOff(service.host, world.pick(['requests', 'replies', 'both'])),
      );
    else {
      target.fault = kind;
      this.#afterUpTo(OUTAGE_MS_MAX, () => {
        if (target.fault === kind) target.fault = null;
      });
    }
  }

  #startService(): void {
    if (this.#services.size < 2)
      this.#services.add(new ServiceProcess(`backup${++this.#starts}`, this.#deps));
  }

  #kill(service: ServiceProcess): void {
    this.#replace(service);
    service.kill();
  }

  async #stop(service: ServiceProcess): Promise<boolean> {
    const stopped = this.#timeline.sample();
    this.#replace(service);
    const isComplete = await service.stop();
    if (isComplete) this.#keepCopy(stopped);
    return isComplete;
  }

  /** Resolves with true if any service has stopped without an error. */
  async #stopAll(): Promise<boolean> {
    return (await Promise.all([...this.#services].map((service) => this.#stop(service)))).includes(true);
  }

  #replace(service: ServiceProcess): void {
    this.#services.delete(service);
    if (this.#isFaulty) this.#afterUpTo(OUTAGE_MS_MAX, () => this.#startService());
  }

  /** Calls `run` after a random delay, unless the faults have ended by then. */
  #afterUpTo(delayMsMax: number, run: () => void): void {
    this.#world.schedule(this.#world.between(0, delayMsMax), () => this.#isFaulty && run());
  }
}
