/**
 * A router's place in its cluster. With the embedded store it is the controller; with etcd it may become it; or it follows another
 * router. A move of the topology changes the place of every router while it runs.
 * INVARIANT: a move has one moment at which it happens, a durable write at its source; whoever finds that written goes on to the
 * target, also after a crash. Before it the source is unchanged, and counts.
 * INVARIANT: the target is a store with another id, so nodes refuse a router that is started on what was left behind.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { FailStop, RingkeepError } from '../../common/errors.ts';
import { CONTROLLER_LEASE_SECONDS, FOLLOW_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { type RouterRecord, usesEtcd } from '../../common/topology.ts';
import { EtcdClient, type EtcdCredentials, type EtcdUrl } from '../../wire/etcd/index.ts';
import type { MoveTopologyReply, TopologyMove } from '../../wire/protocol/index.ts';
import type { ControlService } from '../shell/index.ts';
import {
  closeStore,
  createInMemoryTopologyStore,
  type EmbeddedTopologyStore,
  loadStore,
  type StoreMove,
} from '../store/index.ts';
import { copyToEmbedded, openStore, STORE_NAME } from './embedded-copy.ts';
import { checkEtcd, copyToEtcd } from './etcd-copy.ts';
import { EtcdElection } from './etcd-election.ts';
import { checkMove, obstacleToMove, sameLocation } from './move-checks.ts';
import {
  EMBEDDED,
  formatLocation,
  initialLocation,
  type LocationFile,
  parseLocation,
  readLocationFile,
  type TopologyLocation,
  writeLocationFile,
} from './topology-location.ts';

/** What it needs of its router. */
export interface TopologySourceOptions {
  /** What `--topology` says. */
  readonly location: TopologyLocation | undefined;
  /** Null: nothing is written to a disk. */
  readonly directory: string | null;
  readonly access: EtcdCredentials;
  readonly leaseSeconds: number | undefined;
  readonly control: ControlService;
  readonly log: Log;
  self(): RouterRecord;
  /** Something has changed, or may have: the place, who the controller is, which routers there are. */
  onChange(): void;
  onFatal(error: Error): void;
}

/** A disk that hangs must not keep the process: everything confirmed is on it. */
const STORE_CLOSE_MS = 2_000;
/** For a cluster to become calm before a move, and for the controller to be back after it. */
const SETTLE_MS = 10_000;
const POLL_MS = 20;
/** Nodes have let go of the source by then. */
const NODE_RELEASE_MS = FOLLOW_MS + 300;

/** See the head of this file. */
export class TopologySource {
  location: TopologyLocation;
  readonly #options: TopologySourceOptions;
  #locationFile: LocationFile | null;
  #embedded: EmbeddedTopologyStore | null = null;
  #election: EtcdElection | null = null;
  #move: { readonly to: TopologyLocation; readonly done: Promise<MoveTopologyReply> } | null = null;
  #isStopped = false;

  /** @throws RingkeepError DAMAGED */
  constructor(options: TopologySourceOptions) {
    this.#options = options;
    this.#locationFile = options.directory === null ? null : readLocationFile(options.directory);
    this.location = initialLocation(options.location, this.#locationFile);
    if (options.location !== undefined && formatLocation(options.location) !== formatLocation(this.location))
      options.log.warn('option_ignored', { option: 'topology', movedTo: formatLocation(this.location) });
  }

  /** The routers that etcd lists. */
  get registeredRouters(): readonly RouterRecord[] {
    return this.#election?.routers ?? [];
  }

  /** What keeps this router from etcd. */
  get lastError(): RingkeepError | null {
    return this.#election?.lastError ?? null;
  }

  /** Before the router listens: reads the embedded store, if that is its place. Rejects as `openEmbeddedTopologyStore` does. */
  async open(): Promise<void> {
    if (this.location.kind === 'embedded') await this.#openEmbedded();
  }

  /** Once it listens. An etcd that is away is waited for; rejects with RingkeepError where it refuses, or holds a later format. */
  async start(): Promise<void> {
    if (this.location.kind !== 'etcd') return;
    await this.#joinElection(this.location.url);
    if (this.lastError?.code === 'INVALID_ARGUMENT' || this.lastError?.code === 'FORMAT_TOO_NEW')
      throw this.lastError;
  }

  /** Takes the routers as a router that is followed tells them: where the controller is in etcd, this one goes there too. */
  observeRouters(routers: readonly RouterRecord[]): void {
    const controller = routers.find((router) => router.controller && usesEtcd(router));
    if (this.location.kind !== 'router' || controller === undefined || this.#isStopped) return;
    const location = parseLocation(controller.store);
    if (location.kind !== 'etcd') return;
    this.#changeLocation(location);
    void this.#joinElection(location.url);
  }

  /** Gives the seat in etcd up, so that another router takes over while this one still serves. */
  async leave(shouldResign: boolean): Promise<void> {
    this.#isStopped = true;
    await this.#election?.stop(shouldResign);
  }

  /** After `leave`. */
  async close(): Promise<void> {
    this.#options.control.close();
    await this.#closeEmbedded();
  }

  async #openEmbedded(): Promise<void> {
    const { directory, log, onFatal } = this.#options;
    const onFailed = (cause: Error) => onFatal(new FailStop('the topology store cannot be written', cause));
    this.#embedded =
      directory === null ? createInMemoryTopologyStore() : await openStore(directory, log, { onFailed });
    await this.#startEmbeddedController();
  }

  async #startEmbeddedController(): Promise<void> {
    const store = this.#embedded;
    if (store === null) return;
    const state = await loadStore(store);
    if (this.#isStopped) return this.#closeEmbedded();
    this.#options.control.open({ store, state, term: 0, mayAct: () => true });
    this.#options.onChange();
  }

  async #closeEmbedded(): Promise<void> {
    const store = this.#embedded;
    this.#embedded = null;
    if (store === null) return;
    const closed = closeStore(store).catch((error) => this.#options.log.warn('store_not_closed', { error }));
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, STORE_CLOSE_MS);
      void closed.then(() => resolve(clearTimeout(timer)));
    });
  }

  #joinElection(url: EtcdUrl): Promise<void> {
    const { access, leaseSeconds = CONTROLLER_LEASE_SECONDS, control, log, self, onChange } = this.#options;
    this.#election = new EtcdElection({
      ...{ client: new EtcdClient(url, access), leaseSeconds, control, log, self, onChange },
      movedStoreId: () => this.#locationFile?.storeId,
      onMovedOut: (move) => {
        if (move.address === self().address && move.storeId !== this.#locationFile?.storeId) {
          const text = `etcd says that the topology was moved to this router, which does not have it`;
          const action = `name its place with --topology, or delete ${url.prefix}/store/ to have it rebuilt`;
          throw new RingkeepError('NOT_READY', `${text}: ${action}`);
        }
        this.#leaveElection(move).catch(this.#options.onFatal);
      },
    });
    return this.#election.start();
  }

  async #leaveElection({ storeId, address }: Extract<StoreMove, { state: 'left' }>): Promise<void> {
    void this.#election?.stop(true);
    this.#election = null;
    if (storeId !== this.#locationFile?.storeId)
      return this.#changeLocation({ kind: 'router', addresses: [address] });
    this.#changeLocation(EMBEDDED);
    await this.#openEmbedded();
  }

  #changeLocation(location: TopologyLocation, storeId = this.#locationFile?.storeId ?? ''): void {
    if (formatLocation(location) === formatLocation(this.location)) return;
    if (this.#options.directory !== null) this.#saveLocation(location, storeId);
    this.#options.log.info('topology_moved', {
      from: formatLocation(this.location),
      to: formatLocation(location),
    });
    this.location = location;
    this.#options.onChange();
  }

  /** Nobody knows what a write that fails has left on the disk; a new start reads it. */
  #saveLocation(at: TopologyLocation, storeId: string): void {
    const { location } = this.#options;
    const locationFile = { at, storeId, option: location === undefined ? '' : formatLocation(location) };
    try {
      writeLocationFile(this.#options.directory!, locationFile);
    } catch (cause) {
      const error = new FailStop('where the topology is cannot be written down', cause);
      this.#options.onFatal(error);
      throw error;
    }
    this.#locationFile = locationFile;
  }

  // ------------------------------------------------------------ moves

  /** Whether this router is moving the topology, and so answers for it although there is no controller. */
  get isMoving(): boolean {
    return this.#move !== null;
  }

  /** Only at the controller, or while `isMoving`. Rejects with RingkeepError; then the topology is where it was, unless that says so. */
  async move({ to: text, onlyCheck }: TopologyMove): Promise<MoveTopologyReply> {
    const to = parseLocation(text);
    if (this.#move !== null) {
      if (sameLocation(to, this.#move.to)) return this.#move.done;
      throw new RingkeepError(
        'UNAVAILABLE',
        `the topology is being moved to ${formatLocation(this.#move.to)}`,
      );
    }
    const done = this.#executeMove(to, onlyCheck);
    if (onlyCheck) return done;
    this.#move = { to, done };
    return done.finally(() => {
      this.#move = null;
    });
  }

  async #executeMove(to: TopologyLocation, onlyCheck: boolean): Promise<MoveTopologyReply> {
    const { control, directory, access, self } = this.#options;
    const from = this.location;
    const topology = control.shell?.topology();
    if (!topology) throw new RingkeepError('NOT_READY', 'the cluster is not formed yet');
    const records = 1 + topology.nodes.length + topology.records.length;
    const reply = { from: formatLocation(from), to: formatLocation(to), router: self().id, records };
    if (sameLocation(from, to)) return { ...reply, state: 'there', copy: '' };
    checkMove(from, to, self(), directory);
    const copy = from.kind === 'etcd' ? `${from.url.prefix}/store/ in etcd` : join(directory!, STORE_NAME);
    const client = to.kind === 'etcd' ? new EtcdClient(to.url, access) : null;
    try {
      if (client !== null) await checkEtcd(client, topology.clusterId);
      const move = () =>
        client ? this.#moveToEtcd(client, topology.clusterId) : this.#moveToEmbedded(topology.clusterId);
      await this.#whenIdle(onlyCheck ? async () => {} : move);
    } finally {
      client?.close();
    }
    if (onlyCheck) return { ...reply, state: 'possible', copy };
    const until = performance.now() + SETTLE_MS;
    while (
      !sameLocation(this.location, to) ||
      (control.shell === null && !this.registeredRouters.some(({ controller }) => controller))
    ) {
      if (performance.now() > until)
        throw new RingkeepError(
          'DEADLINE_EXCEEDED',
          `the topology is moved, and goes on at ${reply.to} once etcd answers`,
          'applied',
        );
      await delay(POLL_MS);
    }
    return { ...reply, state: 'moved', copy };
  }

  /** Calls `then` in the very event in which nothing is under way: a leader that is paused would wait for the whole move. */
  async #whenIdle(action: () => Promise<void>): Promise<void> {
    const until = performance.now() + SETTLE_MS;
    for (;;) {
      const obstacle = obstacleToMove(this.#options.control.shell);
      if (obstacle === null) return action();
      if (!obstacle.isTransient || performance.now() > until)
        throw new RingkeepError('NOT_READY', obstacle.text);
      await delay(POLL_MS);
    }
  }

  async #moveToEtcd(client: EtcdClient, clusterId: string): Promise<void> {
    const { control, onChange, onFatal } = this.#options;
    control.close();
    onChange();
    const released = delay(NODE_RELEASE_MS);
    let storeId: string;
    try {
      storeId = await copyToEtcd(client, clusterId, await loadStore(this.#embedded!));
      await released;
      if (this.#isStopped)
        throw new RingkeepError('SHUTTING_DOWN', 'the router is stopping; nothing was moved');
    } catch (error) {
      await this.#startEmbeddedController().catch(onFatal);
      throw error;
    }
    this.#changeLocation({ kind: 'etcd', url: client.url }, storeId);
    void this.#joinElection(client.url);
    await this.#closeEmbedded();
  }

  #moveToEmbedded(clusterId: string): Promise<void> {
    const { directory, self } = this.#options;
    const at = this.location;
    const released = delay(NODE_RELEASE_MS);
    return this.#election!.withControllerStopped(async (store) => {
      const state = await store.rewriteHead();
      const storeId = await copyToEmbedded(directory!, state);
      this.#saveLocation(at, storeId);
      await released;
      await store.rewriteHead({ state: 'left', clusterId, storeId, address: self().address });
    });
  }
}
