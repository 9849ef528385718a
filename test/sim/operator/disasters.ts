/**
 * The faults of an operator's sites, and the commands outside `ringkeep standby` that change a history: `recover`, restores and
 * splits. Each one that may remove writes tells the ledger.
 * INVARIANT: a site never loses a node and the newest writes of its topology store at once, which no guarantee covers.
 */
import { setTimeout as delay } from 'node:timers/promises';
import {
  ClusterReader,
  createBackup,
  findState,
  Inspection,
  openForWriting,
  type Repository,
  Restore,
  readCatalog,
  readSettings,
  Selection,
} from '../../../src/backup/index.ts';
import type { RingkeepClient } from '../../../src/client/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import type { StoreState } from '../../../src/router/store/topology-store.ts';
import { MemoryTarget } from '../../support/doubles/memory-target.ts';
import { FLOOR_BYTES, RESERVE_BYTES } from '../checks/space-checks.ts';
import { LinkProcess } from '../links/link-process.ts';
import { disturbSite, type Site } from '../links/sites.ts';
import type { DirectoryCopy } from '../servers/sim-directory.ts';
import type { SimNode } from '../servers/sim-node.ts';
import type { Deployment } from './deployment.ts';
import type { Ledger } from './ledger.ts';

const PARTITIONS_MAX = 4;
const RECOVERY_MS = 5_000;
/** A controller has brought a restored topology store up to date within this time. */
const REBUILD_MS = 5_000;
const SETTLE_EVERY_MS = 1_000;
const FAULT_MS_MAX = 8_000;
const CLOCK_ERRORS_MS = [-3_600_000, -20_000, 0, 20_000, 3_600_000];

/** All disks of a site at one moment. */
interface Snapshot {
  readonly takenAt: number;
  readonly store: StoreState;
  readonly directories: readonly DirectoryCopy[];
}

/** The state of one site's faults. */
interface Condition {
  /** Those of its present history, the oldest first. */
  readonly snapshots: Snapshot[];
  /** The nodes whose disks are gone, until `recover` has succeeded. */
  lostNodes: readonly SimNode[];
  /** The states of the topology store from this one on may be restored. */
  firstBackup: number;
  storeRestoredAt: number;
}

/** The disasters of one run. */
export class Disasters {
  /** The virtual time of the last rollback. */
  rolledBackAt = Number.NEGATIVE_INFINITY;
  /** The site whose history was last broken. */
  lastStruck: Site | undefined;
  readonly #deployment: Deployment;
  readonly #ledger: Ledger;
  readonly #conditions = new Map<Site, Condition>();
  readonly #backups: Repository[] = [];
  /** Resolves when all passing faults are to end. */
  readonly #healed: Promise<void>;
  #heal = (): void => {};

  constructor(deployment: Deployment, ledger: Ledger) {
    this.#deployment = deployment;
    this.#ledger = ledger;
    this.#healed = new Promise((resolve) => {
      this.#heal = resolve;
    });
    for (const site of deployment.sites) {
      const firstBackup = site.cluster.backups.length - 1;
      this.#conditions.set(site, { snapshots: [], lostNodes: [], firstBackup, storeRestoredAt: -REBUILD_MS });
    }
    setInterval(() => {
      for (const node of deployment.sites.flatMap(({ cluster }) => cluster.nodes)) node.abortUndecidable();
    }, SETTLE_EVERY_MS);
  }

  /** The sites that need `recover`. */
  get damaged(): Site[] {
    return this.#deployment.sites.filter((site) => this.#of(site).lostNodes.length > 0);
  }

  #of(site: Site): Condition {
    return this.#conditions.get(site)!;
  }

  #tell(kind: string, line: string): void {
    this.#deployment.world.count(`operator met ${kind}`);
    this.#deployment.tell(line);
  }

  /** Resolves when a passing fault is to end. */
  #passing(): Promise<void> {
    return Promise.race([delay(this.#deployment.world.between(500, FAULT_MS_MAX)), this.#healed]);
  }

  /** Ends the passing faults. Lost nodes stay lost, and wrong clocks stay wrong. */
  heal(): void {
    this.#heal();
  }

  /** Injects one of the faults that can hit a command. */
  strike(site: Site): void {
    this.#deployment.world.pick([this.rollBack, this.loseNodes, this.fillDisks, this.split]).call(this, site);
  }

  /** Copies all disks of a site at one moment, unless it is being repaired. */
  takeSnapshot(site: Site): void {
    const { nodes, store, world } = site.cluster;
    if (!this.#isIntact(site)) return;
    const directories = nodes.map(({ directory }) => directory.copy());
    this.#of(site).snapshots.push({ takenAt: world.now, store: store.state(), directories });
  }

  #isIntact(site: Site): boolean {
    const { lostNodes, storeRestoredAt } = this.#of(site);
    return (
      lostNodes.length === 0 &&
      site.cluster.world.now > storeRestoredAt + REBUILD_MS &&
      site.cluster.isEstablished
    );
  }

  /** Puts all disks of a site back to a snapshot, and restarts its processes. */
  rollBack(site: Site): void {
    const { cluster } = site;
    const { world, nodes, controllers } = cluster;
    const condition = this.#of(site);
    const { snapshots } = condition;
    if (snapshots.length === 0) return;
    if (world.chance(0.4)) snapshots.length = 1 + world.random.integer(snapshots.length);
    const { takenAt, store, directories } = snapshots.at(-1)!;
    for (const node of nodes) cluster.stopNode(node, 'power');
    cluster.restoreStore(store);
    for (const [at, node] of nodes.entries()) node.directory.restoreCopy(directories[at]!);
    for (const server of [...nodes, ...controllers]) server.start();
    [condition.lostNodes, condition.firstBackup, this.rolledBackAt] = [[], cluster.backups.length, world.now];
    this.lastStruck = site;
    this.#ledger.onStruck(site);
    this.#tell('a rollback', `${site.name} is rolled back to ${(takenAt / 1_000).toFixed(2)}`);
  }

  /** Destroys the disks of a quorum. The nodes start again empty, so that the site stays down until `recover`. */
  loseNodes(site: Site): void {
    const { cluster } = site;
    const { world, nodes } = cluster;
    if (!this.#isIntact(site)) return;
    const victim = world.pick(nodes);
    const lostNodes = nodes.length === 3 ? nodes.filter((node) => node !== victim) : [victim];
    for (const node of lostNodes) {
      cluster.stopNode(node, 'power');
      node.directory.wipe();
      node.start();
    }
    this.#of(site).lostNodes = lostNodes;
    this.lastStruck = site;
    this.#ledger.onStruck(site);
    this.#ledger.onTorn();
    this.#tell('lost nodes', `${site.name} loses the disks of ${lostNodes.map(({ id }) => id)}`);
  }

  /** Runs `recover --allow-empty`. */
  async recover(site: Site): Promise<void> {
    const { cluster } = site;
    const condition = this.#of(site);
    const { lostNodes } = condition;
    // The controller knows of a loss only once the node has registered with its new directory.
    if (lostNodes.some(({ id, incarnation }) => cluster.nodeRecords.get(id)?.incarnation !== incarnation))
      return;
    const isDone = await this.#run('recover', site, async (db) => {
      const recovered = await db.admin.recover({ allowEmpty: true, timeoutMs: RECOVERY_MS });
      const texts = recovered.map(
        ({ partition, survivors }) => `p${partition} from ${survivors[0]?.node ?? 'nothing'}`,
      );
      this.#tell('a recovery', `${site.name} recovers ${texts.join(', ') || 'no partition'}`);
    });
    this.#ledger.onStruck(site);
    this.#ledger.onTorn();
    if (isDone && cluster.isEstablished)
      [condition.lostNodes, condition.firstBackup] = [[], cluster.backups.length];
  }

  /** Restores an earlier state of a site's topology store. */
  restoreTopology(site: Site): void {
    const { cluster } = site;
    const condition = this.#of(site);
    const backups = cluster.backups.slice(condition.firstBackup);
    if (!this.#isIntact(site) || backups.length === 0) return;
    cluster.restoreStore(cluster.world.pick(backups));
    cluster.controllers[0]!.start();
    condition.storeRestoredAt = cluster.world.now;
    this.#tell('a restored topology', `the topology store of ${site.name} is restored`);
  }

  /** Takes a backup of a site. */
  async backUp(site: Site): Promise<void> {
    await this.#run('backup', site, async (db, signal) => {
      const { repository } = await openForWriting(new MemoryTarget(), null, db.context.cluster.clusterId);
      const options = {
        signal,
        timeoutMs: db.context.requestTimeoutMs,
        readSettings: () => readSettings(db),
      };
      await createBackup(new ClusterReader(db.context), repository, options);
      this.#backups.push(repository);
      this.#tell('a backup', `${site.name} is backed up`);
    });
  }

  /** Restores one of the backups of any site into this one. */
  async restore(site: Site): Promise<void> {
    const { world } = this.#deployment;
    if (this.#backups.length === 0) await this.backUp(site);
    if (this.#backups.length === 0) return;
    const repository = world.pick(this.#backups);
    const existing = world.pick(['keep', 'overwrite', 'overwrite', 'clean'] as const);
    const options = { selection: new Selection(), existing };
    await this.#run('restore', site, async (db, signal) => {
      const inspection = new Inspection(repository, await readCatalog(repository));
      const { state, result } = await findState(inspection, {}, options, (found) =>
        new Restore(db, found, options).plan(),
      );
      this.#tell('a restore', `a backup is restored into ${site.name} with --${existing}`);
      await new Restore(db, state, options).run(result, signal).finally(() => {
        if (existing === 'clean') this.#ledger.onCleared();
        this.#ledger.onTorn();
        return state.close();
      });
    });
  }

  /** Orders one more partition. */
  split({ name, cluster }: Site): void {
    const partitions = (cluster.storedRecord?.partitions ?? PARTITIONS_MAX) + 1;
    if (partitions > PARTITIONS_MAX) return;
    cluster.controller?.command((core) => {
      try {
        core.splitTo(partitions);
        this.#tell('a split', `${name} is to have ${partitions} partitions`);
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
      }
    });
  }

  /** Leaves the disks of a site no room for values, or not even for deletes. */
  fillDisks({ name, cluster: { world, nodes } }: Site): void {
    const bytes = world.pick([FLOOR_BYTES - 1_000, RESERVE_BYTES - 1_000]);
    const disks = (world.chance(0.7) ? nodes : [world.pick(nodes)]).map(({ disk }) => disk);
    for (const disk of disks) disk.limitFreeBytes(bytes);
    this.#tell('a full disk', `${disks.length} disks of ${name} are full`);
    void this.#passing().then(() => {
      for (const disk of disks) disk.limitFreeBytes(Number.POSITIVE_INFINITY);
      this.#deployment.tell(`the disks of ${name} have room`);
    });
  }

  /** Sets the clock of one node of a site, or of all. */
  setClocks(site: Site): void {
    const { world, nodes } = site.cluster;
    const [errorMs, chosen] = [world.pick(CLOCK_ERRORS_MS), world.chance(0.5) ? nodes : [world.pick(nodes)]];
    for (const node of chosen) node.wallOffsetMs = errorMs;
    this.#ledger.onClockSet(site);
    this.#tell(
      'a wrong clock',
      `the clocks of ${chosen.map(({ id }) => id)} in ${site.name} are off by ${errorMs} ms`,
    );
  }

  /** Cuts all services off from a site for a while. */
  cutOff(site: Site, end: Promise<unknown> = this.#passing()): void {
    const repairs = this.#deployment.services.map((services) => services.cutOff(site));
    this.#tell('a cut', `the services cannot reach ${site.name}`);
    void end.then(() => {
      for (const repair of repairs) repair();
      this.#deployment.tell(`the services reach ${site.name} again`);
    });
  }

  /** Lets the ordinary faults of the simulation hit a site for a while. */
  disturb(site: Site): void {
    this.#tell('ordinary faults', `the processes and the network of ${site.name} have faults`);
    void disturbSite(site, this.#passing());
  }

  /** Runs a command in a process of its own. Resolves with whether it has succeeded. */
  async #run(
    name: string,
    site: Site,
    run: (db: RingkeepClient, signal: AbortSignal) => Promise<void>,
  ): Promise<boolean> {
    const process = new LinkProcess(this.#deployment.world, name, [site]);
    const { client } = process.members[0]!;
    const timer = setTimeout(() => process.kill(), 2 * RECOVERY_MS);
    try {
      await client.ready();
      await run(client, process.signal);
      return true;
    } catch (error) {
      if (!(error instanceof RingkeepError) || error.code === 'INTERNAL') throw error;
      this.#deployment.tell(`${name} of ${site.name} fails: ${error.message}`);
      return false;
    } finally {
      clearTimeout(timer);
      process.kill();
    }
  }
}
