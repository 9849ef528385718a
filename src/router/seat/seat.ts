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
import { type EtcdAccess, EtcdClient, type EtcdUrl } from '../../wire/etcd/index.ts';
import type { MoveTopologyReply, TopologyMove } from '../../wire/protocol/index.ts';
import type { ControlDesk } from '../shell/index.ts';
import {
  closeStore,
  type EmbeddedTopologyStore,
  loadStore,
  type StoreMove,
  volatileTopologyStore,
} from '../store/index.ts';
import { copyToEmbedded, openStore, STORE_NAME } from './embedded-copy.ts';
import { checkEtcd, copyToEtcd } from './etcd-copy.ts';
import { EtcdSeat } from './etcd-seat.ts';
import { checkMove, obstacleToMove, samePlace } from './move-checks.ts';
import {
  EMBEDDED,
  formatPlace,
  type Place,
  type Pointer,
  parsePlace,
  placeToStart,
  readPointer,
  writePointer,
} from './place.ts';

/** What it needs of its router. */
export interface SeatOptions {
  /** What `--topology` says. */
  readonly place: Place | undefined;
  /** Null: nothing is written to a disk. */
  readonly directory: string | null;
  readonly access: EtcdAccess;
  readonly leaseSeconds: number | undefined;
  readonly desk: ControlDesk;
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
const LET_GO_MS = FOLLOW_MS + 300;

/** See the head of this file. */
export class Seat {
  place: Place;
  readonly #options: SeatOptions;
  #pointer: Pointer | null;
  #embedded: EmbeddedTopologyStore | null = null;
  #etcd: EtcdSeat | null = null;
  #move: { readonly to: Place; readonly done: Promise<MoveTopologyReply> } | null = null;
  #isStopped = false;

  /** @throws RingkeepError DAMAGED */
  constructor(options: SeatOptions) {
    this.#options = options;
    this.#pointer = options.directory === null ? null : readPointer(options.directory);
    this.place = placeToStart(options.place, this.#pointer);
    if (options.place !== undefined && formatPlace(options.place) !== formatPlace(this.place))
      options.log.warn('option_ignored', { option: 'topology', movedTo: formatPlace(this.place) });
  }

  /** The routers that etcd lists. */
  get listed(): readonly RouterRecord[] {
    return this.#etcd?.routers ?? [];
  }

  /** What keeps this router from etcd. */
  get trouble(): RingkeepError | null {
    return this.#etcd?.trouble ?? null;
  }

  /** Before the router listens: reads the embedded store, if that is its place. Rejects as `openEmbeddedTopologyStore` does. */
  async open(): Promise<void> {
    if (this.place.kind === 'embedded') await this.#openEmbedded();
  }

  /** Once it listens. An etcd that is away is waited for; rejects with RingkeepError where it refuses, or holds a later format. */
  async start(): Promise<void> {
    if (this.place.kind !== 'etcd') return;
    await this.#enterEtcd(this.place.url);
    if (this.trouble?.code === 'INVALID_ARGUMENT' || this.trouble?.code === 'FORMAT_TOO_NEW')
      throw this.trouble;
  }

  /** Takes the routers as a router that is followed tells them: where the controller is in etcd, this one goes there too. */
  hear(routers: readonly RouterRecord[]): void {
    const controller = routers.find((router) => router.controller && usesEtcd(router));
    if (this.place.kind !== 'router' || controller === undefined || this.#isStopped) return;
    const place = parsePlace(controller.store);
    if (place.kind !== 'etcd') return;
    this.#changePlace(place);
    void this.#enterEtcd(place.url);
  }

  /** Gives the seat in etcd up, so that another router takes over while this one still serves. */
  async leave(resigns: boolean): Promise<void> {
    this.#isStopped = true;
    await this.#etcd?.stop(resigns);
  }

  /** After `leave`. */
  async close(): Promise<void> {
    this.#options.desk.close();
    await this.#closeEmbedded();
  }

  async #openEmbedded(): Promise<void> {
    const { directory, log, onFatal } = this.#options;
    const onFailed = (cause: Error) => onFatal(new FailStop('the topology store cannot be written', cause));
    this.#embedded =
      directory === null ? volatileTopologyStore() : await openStore(directory, log, { onFailed });
    await this.#controlEmbedded();
  }

  async #controlEmbedded(): Promise<void> {
    const store = this.#embedded;
    if (store === null) return;
    const state = await loadStore(store);
    if (this.#isStopped) return this.#closeEmbedded();
    this.#options.desk.open({ store, state, term: 0, mayAct: () => true });
    this.#options.onChange();
  }

  async #closeEmbedded(): Promise<void> {
    const store = this.#embedded;
    this.#embedded = null;
    if (store === null) return;
    const closed = closeStore(store).catch((error) => this.#options.log.warn('store_not_closed', { error }));
    await new Promise<void>((resolve) => {
      const late = setTimeout(resolve, STORE_CLOSE_MS);
      void closed.then(() => resolve(clearTimeout(late)));
    });
  }

  #enterEtcd(url: EtcdUrl): Promise<void> {
    const { access, leaseSeconds = CONTROLLER_LEASE_SECONDS, desk, log, self, onChange } = this.#options;
    this.#etcd = new EtcdSeat({
      ...{ client: new EtcdClient(url, access), leaseSeconds, desk, log, self, onChange },
      movedStoreId: () => this.#pointer?.storeId,
      onLeft: (move) => {
        if (move.address === self().address && move.storeId !== this.#pointer?.storeId) {
          const text = `etcd says that the topology was moved to this router, which does not have it`;
          const action = `name its place with --topology, or delete ${url.prefix}/store/ to have it rebuilt`;
          throw new RingkeepError('NOT_READY', `${text}: ${action}`);
        }
        this.#leaveEtcd(move).catch(this.#options.onFatal);
      },
    });
    return this.#etcd.start();
  }

  async #leaveEtcd({ storeId, address }: Extract<StoreMove, { state: 'left' }>): Promise<void> {
    void this.#etcd?.stop(true);
    this.#etcd = null;
    if (storeId !== this.#pointer?.storeId)
      return this.#changePlace({ kind: 'router', addresses: [address] });
    this.#changePlace(EMBEDDED);
    await this.#openEmbedded();
  }

  #changePlace(place: Place, storeId = this.#pointer?.storeId ?? ''): void {
    if (formatPlace(place) === formatPlace(this.place)) return;
    if (this.#options.directory !== null) this.#point(place, storeId);
    this.#options.log.info('topology_moved', { from: formatPlace(this.place), to: formatPlace(place) });
    this.place = place;
    this.#options.onChange();
  }

  /** Nobody knows what a write that fails has left on the disk; a new start reads it. */
  #point(at: Place, storeId: string): void {
    const { place } = this.#options;
    const pointer = { at, storeId, option: place === undefined ? '' : formatPlace(place) };
    try {
      writePointer(this.#options.directory!, pointer);
    } catch (cause) {
      const error = new FailStop('where the topology is cannot be written down', cause);
      this.#options.onFatal(error);
      throw error;
    }
    this.#pointer = pointer;
  }

  // ------------------------------------------------------------ moves

  /** Whether this router is moving the topology, and so answers for it although there is no controller. */
  get isMoving(): boolean {
    return this.#move !== null;
  }

  /** Only at the controller, or while `isMoving`. Rejects with RingkeepError; then the topology is where it was, unless that says so. */
  async move({ to: text, onlyCheck }: TopologyMove): Promise<MoveTopologyReply> {
    const to = parsePlace(text);
    if (this.#move !== null) {
      if (samePlace(to, this.#move.to)) return this.#move.done;
      throw new RingkeepError('UNAVAILABLE', `the topology is being moved to ${formatPlace(this.#move.to)}`);
    }
    const done = this.#carryOut(to, onlyCheck);
    if (onlyCheck) return done;
    this.#move = { to, done };
    return done.finally(() => {
      this.#move = null;
    });
  }

  async #carryOut(to: Place, onlyCheck: boolean): Promise<MoveTopologyReply> {
    const { desk, directory, access, self } = this.#options;
    const from = this.place;
    const topology = desk.shell?.topology();
    if (!topology) throw new RingkeepError('NOT_READY', 'the cluster is not formed yet');
    const records = 1 + topology.nodes.length + topology.records.length;
    const told = { from: formatPlace(from), to: formatPlace(to), router: self().id, records };
    if (samePlace(from, to)) return { ...told, state: 'there', copy: '' };
    checkMove(from, to, self(), directory);
    const copy = from.kind === 'etcd' ? `${from.url.prefix}/store/ in etcd` : join(directory!, STORE_NAME);
    const client = to.kind === 'etcd' ? new EtcdClient(to.url, access) : null;
    try {
      if (client !== null) await checkEtcd(client, topology.clusterId);
      const move = () =>
        client ? this.#moveIn(client, topology.clusterId) : this.#moveOut(topology.clusterId);
      await this.#whenCalm(onlyCheck ? async () => {} : move);
    } finally {
      client?.close();
    }
    if (onlyCheck) return { ...told, state: 'possible', copy };
    const until = performance.now() + SETTLE_MS;
    while (
      !samePlace(this.place, to) ||
      (desk.shell === null && !this.listed.some(({ controller }) => controller))
    ) {
      if (performance.now() > until)
        throw new RingkeepError(
          'DEADLINE_EXCEEDED',
          `the topology is moved, and goes on at ${told.to} once etcd answers`,
          'applied',
        );
      await delay(POLL_MS);
    }
    return { ...told, state: 'moved', copy };
  }

  /** Calls `then` in the very event in which nothing is under way: a leader that is paused would wait for the whole move. */
  async #whenCalm(then: () => Promise<void>): Promise<void> {
    const until = performance.now() + SETTLE_MS;
    for (;;) {
      const obstacle = obstacleToMove(this.#options.desk.shell);
      if (obstacle === null) return then();
      if (!obstacle.passes || performance.now() > until) throw new RingkeepError('NOT_READY', obstacle.text);
      await delay(POLL_MS);
    }
  }

  async #moveIn(client: EtcdClient, clusterId: string): Promise<void> {
    const { desk, onChange, onFatal } = this.#options;
    desk.close();
    onChange();
    const letGo = delay(LET_GO_MS);
    let storeId: string;
    try {
      storeId = await copyToEtcd(client, clusterId, await loadStore(this.#embedded!));
      await letGo;
      if (this.#isStopped)
        throw new RingkeepError('SHUTTING_DOWN', 'the router is stopping; nothing was moved');
    } catch (error) {
      await this.#controlEmbedded().catch(onFatal);
      throw error;
    }
    this.#changePlace({ kind: 'etcd', url: client.url }, storeId);
    void this.#enterEtcd(client.url);
    await this.#closeEmbedded();
  }

  #moveOut(clusterId: string): Promise<void> {
    const { directory, self } = this.#options;
    const at = this.place;
    const letGo = delay(LET_GO_MS);
    return this.#etcd!.whileStill(async (store) => {
      const state = await store.mark();
      const storeId = await copyToEmbedded(directory!, state);
      this.#point(at, storeId);
      await letGo;
      await store.mark({ state: 'left', clusterId, storeId, address: self().address });
    });
  }
}
