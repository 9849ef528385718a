/**
 * A node's data directory, open: its lock, FORMAT, store and WAL, each checked, and mended as far as that can be done here.
 * INVARIANT: the store forgets where it has lost rows only when the WAL says what that means for each replica, durably.
 */
import { randomBytes } from 'node:crypto';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { NO_BYTES } from '../../common/bytes.ts';
import type { Finding } from '../../common/damage.ts';
import type { Disk } from '../../common/disk/disk.ts';
import {
  copiesOnWrite,
  type DirectoryLock,
  lockDirectory,
  makeDataDirectory,
  NodeDisk,
} from '../../common/disk/node-disk.ts';
import { DISK_RESERVE_BYTES } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { orDamage, removeStore, StoreDamage } from '../../common/tables/index.ts';
import type { Topology } from '../../common/topology.ts';
import { type NodeCoreOptions, storedCheckpoint } from '../core/index.ts';
import { FATES, type Findings, isHit, judge, type Verdict } from '../damage/index.ts';
import { type Format, mendFormat, openFormat, readTopology, TOPOLOGY_NAME } from '../meta/index.ts';
import { type LevelStoreOptions, type Mended, type NodeStore, openLevelStore } from '../store/index.ts';
import { type OpenedWal, type OpenWal, openWal, WAL_DEFAULTS } from '../wal/index.ts';
import type { NodeOptions } from './options.ts';

/** Who hears the store, and tells it of other work. */
type StoreOwner = Required<Pick<LevelStoreOptions, 'isBusy' | 'onDamage'>>;
/** Who hears the WAL, and runs its timers. */
type WalOwner = Pick<OpenWal, 'listener' | 'schedule'>;

const STORE = 'store';
const SET_ASIDE = 'store.damaged-';
const ALL_ROWS = { from: NO_BYTES, to: Uint8Array.of(255) };

/** Returns an id for a directory or a run. */
export function randomId(): string {
  return randomBytes(8).toString('hex');
}

function withoutEnds(opened: OpenedWal): OpenedWal {
  const damage = 'it ends before what the router has heard of';
  const replicas = opened.replicas.map((replica) => ({ ...replica, damage }));
  return {
    ...opened,
    replicas,
    ends: new Map(),
    broken: new Map(replicas.map(({ partition }) => [partition, damage])),
  };
}

/** See the head of this file. */
export class NodeDirectory {
  disk!: Disk;
  format!: Format;
  store!: NodeStore;
  opened!: OpenedWal;
  topology: Topology | null = null;
  /** What was wrong with the store. */
  mended: readonly Mended[] = [];
  /** Ids of the replicas that were damaged before the core has seen them. */
  readonly givenUp = new Set<string>();
  readonly #options: NodeOptions;
  readonly #log: Log;
  readonly #findings: Findings;
  #lock: DirectoryLock | undefined;
  #setAside: string[] = [];

  constructor(options: NodeOptions, log: Log, findings: Findings) {
    this.#options = options;
    this.#log = log;
    this.#findings = findings;
  }

  /** Opens all but the WAL. A store that is `hopeless`, or cannot be opened, is set aside for an empty one. */
  async open(hopeless: StoreDamage | null, owner: StoreOwner): Promise<void> {
    const { dataDirectory, id, tableCheckIntervalMs, diskReserveBytes = DISK_RESERVE_BYTES } = this.#options;
    const memory = this.#options.surroundings?.memory;
    if (memory === undefined) {
      makeDataDirectory(dataDirectory);
      this.#lock = await lockDirectory(dataDirectory);
    }
    const disk = memory?.disk ?? new NodeDisk(dataDirectory);
    this.disk = disk;
    this.topology = readTopology(disk);
    const wrong = mendFormat(
      disk,
      (own) => this.topology?.nodes.find(({ incarnation }) => incarnation === own)?.boot ?? 0,
    );
    this.format = openFormat(disk, { nodeId: id, newId: randomId, withCopy: true });
    if (wrong !== null) this.#tell('format', wrong.file, wrong.problem, 'written anew from the other copy');
    if (this.topology === null && disk.existsSync(TOPOLOGY_NAME))
      this.#tell(
        'topology',
        TOPOLOGY_NAME,
        'it fails its checksum',
        'written anew when a router tells the topology',
      );
    const turns = tableCheckIntervalMs === undefined ? {} : { checkIntervalMs: tableCheckIntervalMs };
    const openStore = (): Promise<NodeStore> => {
      disk.makeDirectorySync(STORE);
      return openLevelStore(join(dataDirectory, STORE), {
        disk,
        path: STORE,
        mends: true,
        diskSpace: () => ({ freeBytes: disk.freeBytesSync(), reserveBytes: diskReserveBytes }),
        onVersionCheck: (bytes) => this.#log.info('version_check_started', { bytes }),
        ...owner,
        ...turns,
      });
    };
    const store = memory?.openStore() ?? hopeless ?? (await orDamage(openStore()));
    this.mended = store instanceof StoreDamage ? [this.#putAside(store)] : store.checked.mended;
    this.store = store instanceof StoreDamage ? await openStore() : store;
    this.#setAside = disk.listSync('').filter((name) => name.startsWith(SET_ASIDE));
    this.#logVersionRepair();
  }

  #logVersionRepair(): void {
    const { repair } = this.store.checked;
    if (repair === null) return;
    this.#log[repair.staleKeys > 0 ? 'warn' : 'info']('version_check_finished', {
      keys: repair.keys,
      stale_keys: repair.staleKeys,
      split_keys: repair.splitKeys,
      ms: Math.round(repair.ms),
      advice: 'run `ringkeep scrub` when all nodes are upgraded',
    });
  }

  #putAside({ file, problem }: StoreDamage): Mended {
    const name = `${SET_ASIDE}${this.format.boot}`;
    this.disk.renameSync(STORE, name);
    this.disk.syncDirectorySync('');
    const action = `set aside as ${resolve(this.#options.dataDirectory, name)}`;
    return { file: '', problem: file === '' ? problem : `${file}: ${problem}`, action, lost: [ALL_ROWS] };
  }

  /** Opens the WAL, and settles what becomes of damaged replicas. */
  async recover(options: NodeCoreOptions, owner: WalOwner): Promise<void> {
    const { store, topology } = this;
    const lost = [...store.checked.lost, ...this.mended.flatMap((mended) => mended.lost)];
    const checkpointOf: OpenWal['checkpointOf'] = (partition, { generation, damaged }) =>
      // A salvage reads all that the log has.
      damaged ? 0 : storedCheckpoint(store, partition, generation);
    const isSound = lost.length === 0 && !this.format.isLogEndLost;
    const found = this.#openWal(isSound ? { ...owner, checkpointOf } : owner);
    const opened = this.format.isLogEndLost ? withoutEnds(found) : found;
    for (const problem of opened.problems) this.#log.warn('wal_problem', { problem });
    const verdicts = await judge({ options, store, lost, opened, topology });
    const records = verdicts.flatMap((verdict) => verdict.records);
    this.opened = opened;
    if (records.length > 0) {
      await promisify(store.sync.bind(store))();
      for (const record of records) opened.wal.append(record);
      await promisify(opened.wal.close.bind(opened.wal))();
      owner.listener.full(false);
    }
    await store.forgetLost();
    if (records.length > 0) this.opened = this.#openWal(owner);
    this.#tellAll(opened, verdicts);
  }

  #openWal(owner: WalOwner & Pick<OpenWal, 'checkpointOf'>): OpenedWal {
    const { walSegmentBytes = WAL_DEFAULTS.segmentBytes, walReserveBytes = WAL_DEFAULTS.reserveBytes } =
      this.#options;
    const { dataDirectory, surroundings } = this.#options;
    const isCopied = surroundings?.memory === undefined && copiesOnWrite(dataDirectory);
    const aheadBytes = isCopied ? 0 : WAL_DEFAULTS.aheadBytes;
    return openWal({
      disk: this.disk,
      directory: 'wal',
      found: (lastLsn) => this.format.noteLogEnd(lastLsn),
      ...owner,
      options: { segmentBytes: walSegmentBytes, reserveBytes: walReserveBytes, aheadBytes },
    });
  }

  #tellAll({ broken, replicas }: OpenedWal, verdicts: readonly Verdict[]): void {
    const untold = new Set(verdicts);
    const those = (is: (verdict: Verdict) => boolean): Verdict[] => {
      const hit = verdicts.filter(is);
      for (const verdict of hit) untold.delete(verdict);
      return hit;
    };
    for (const { file, problem, action, lost } of this.mended) {
      const kind = file.endsWith('.ldb') ? 'table' : 'manifest';
      this.#tell(
        file === '' ? 'store' : kind,
        join(STORE, file),
        problem,
        action,
        those(({ replica }) => isHit(replica, lost)),
      );
    }
    const inWal = those(({ replica }) => broken.has(replica.partition) || !replicas.includes(replica));
    const [problem = inWal[0]?.replica.damage] = broken.values();
    if (problem) this.#tell('wal', 'wal', problem, inWal.length > 0 ? '' : FATES.replaced, inWal);
    if (untold.size > 0) this.#tell('replica', '', 'found damaged before this start', '', [...untold]);
    for (const { replica, fate } of verdicts) if (fate === 'replaced') this.givenUp.add(replica.meta.replica);
  }

  #tell(
    kind: Finding['kind'],
    file: string,
    problem: string,
    done: string,
    hit: readonly Verdict[] = [],
  ): void {
    const action = [done, ...new Set(hit.map(({ fate }) => FATES[fate]))]
      .filter((text) => text !== '')
      .join('; ');
    this.#findings.add({
      kind,
      file,
      problem,
      action,
      partitions: hit.map(({ replica }) => replica.partition),
    });
  }

  /** Paths of the stores that were set aside, and are still there. */
  setAside(): string[] {
    return this.#setAside
      .filter((name) => this.disk.existsSync(name))
      .map((name) => resolve(this.#options.dataDirectory, name));
  }

  /** Never rejects: what stays is found again at the next start. */
  async removeSetAside(): Promise<void> {
    const paths = this.setAside();
    this.#setAside = [];
    for (const path of paths) {
      await removeStore(path).then(
        () => this.#log.warn('damaged_store_removed', { path }),
        (error: Error) => this.#log.warn('damaged_store_not_removed', { path, error }),
      );
    }
  }

  /** What cannot be written any more is for the next recovery. */
  async close(): Promise<void> {
    await new Promise((closed) => this.opened.wal.close(closed));
    await new Promise((closed) => this.store.close(closed));
    await this.#lock?.release();
  }
}
