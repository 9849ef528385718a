/**
 * A router's standing in etcd: it keeps a lease, lists itself, and is the controller while the controller's key is on that lease.
 * Four times a lease, and whenever a watch hints at news, it renews the lease and reads all that counts; `candidacy.ts` decides.
 * INVARIANT: a controller run ends with the certainty of its term, and where etcd has gone back in time. The next one loads anew.
 * INVARIANT: while nothing changes, nothing is written.
 */
import { randomInt } from 'node:crypto';
import { RingkeepError } from '../../common/errors.ts';
import type { Log } from '../../common/log.ts';
import type { RouterRecord } from '../../common/topology.ts';
import {
  createdAt,
  type EtcdClient,
  hasValue,
  type KeyValue,
  put,
  range,
  rangeBelow,
} from '../../wire/etcd/index.ts';
import { describe } from '../../wire/protocol/index.ts';
import type { ControlDesk } from '../shell/index.ts';
import {
  EtcdKeys,
  type EtcdTopologyStore,
  type Head,
  loadStore,
  makeHead,
  openEtcdTopologyStore,
  type StoreMove,
} from '../store/index.ts';
import { Candidacy, setbackOf, timesOf } from './candidacy.ts';

/** What it needs of its router. */
export interface EtcdSeatOptions {
  readonly client: EtcdClient;
  readonly leaseSeconds: number;
  readonly desk: ControlDesk;
  readonly log: Log;
  self(): RouterRecord;
  /** The store that a move by this router has made, if any. */
  movedStoreId(): string | undefined;
  /** After every look, and when the controller's run begins or ends. */
  onChange(): void;
  /** The topology is not in etcd any more. Throws a RingkeepError to stay all the same. */
  onLeft(move: Extract<StoreMove, { state: 'left' }>): void;
}

/** The value of a router's key. */
interface Listing extends RouterRecord {
  readonly hears: number;
}

/** After a look that failed. */
const RETRY_MS = 100;
/** For giving the lease up when the router stops: without that it runs out. */
const REVOKE_MS = 500;

/** See the head of this file. */
export class EtcdSeat {
  /** All routers that etcd listed last, the one that came last at the end. */
  routers: readonly RouterRecord[] = [];
  /** What keeps this router from etcd, or from being the controller; null: nothing. */
  trouble: RingkeepError | null = null;
  /** Of the last controller run. */
  #store: EtcdTopologyStore | null = null;
  readonly #options: EtcdSeatOptions;
  readonly #keys: EtcdKeys;
  readonly #candidacy = new Candidacy();
  #lease = 0;
  #leaseMs: number;
  /** As the last look has found it. */
  #head: Head | null = null;
  /** The term of the controller run, from when it is being opened; 0: there is none. */
  #term = 0;
  /** Of the last run that has begun. */
  #last: { readonly term: number; readonly store: EtcdTopologyStore } | null = null;
  #runs = 0;
  #isMoving = false;
  #isLooking = false;
  #looksAgain = false;
  #timer: NodeJS.Timeout | undefined;
  #stopWatch: (() => void) | undefined;
  #isStopped = false;

  constructor(options: EtcdSeatOptions) {
    this.#options = options;
    this.#keys = new EtcdKeys(options.client.url.prefix);
    this.#leaseMs = options.leaseSeconds * 1_000;
  }

  /** Resolves after the first look, whatever that has found. */
  start(): Promise<void> {
    this.#stopWatch = this.#options.client.watch(this.#keys.seat, () => void this.#lookNow());
    return this.#lookNow();
  }

  /** Ends the controller's run and keeps the seat, while `move` works on the store. */
  async whileStill<T>(move: (store: EtcdTopologyStore) => Promise<T>): Promise<T> {
    const store = this.#store;
    this.#isMoving = true;
    this.#endRun('the topology is being moved');
    try {
      return await move(store!);
    } finally {
      this.#isMoving = false;
      void this.#lookNow();
    }
  }

  /** `resigns`: another router takes over at once, and not when the lease has run out. */
  async stop(resigns: boolean): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#stopWatch?.();
    this.#endRun('the router leaves etcd');
    const { client } = this.#options;
    if (resigns && this.#lease !== 0) await client.revoke(this.#lease, REVOKE_MS).catch(() => {});
    client.close();
  }

  get #timeoutMs(): number {
    return timesOf(this.#leaseMs).callMs;
  }

  async #lookNow(): Promise<void> {
    this.#looksAgain = this.#isLooking;
    if (this.#isLooking || this.#isStopped) return;
    this.#isLooking = true;
    clearTimeout(this.#timer);
    let pauseMs = timesOf(this.#leaseMs).lookMs;
    try {
      await this.#look();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#note(error);
      if (error.code === 'UNAVAILABLE') pauseMs = RETRY_MS;
    }
    this.#isLooking = false;
    if (this.#isStopped) return;
    this.#options.onChange();
    this.#timer = setTimeout(() => void this.#lookNow(), this.#looksAgain ? 0 : pauseMs);
  }

  #note(trouble: RingkeepError | null): void {
    const { log } = this.#options;
    if (this.#isStopped) return;
    if (trouble === null && this.trouble !== null) log.info('etcd_reached');
    else if (trouble?.code !== this.trouble?.code) log.error('etcd_failed', { reason: describe(trouble!) });
    this.trouble = trouble;
  }

  async #look(): Promise<void> {
    const { client, desk } = this.#options;
    const keys = this.#keys;
    const askedAt = performance.now();
    await this.#renew();
    // From before the question: the controller goes on writing meanwhile.
    const known = [this.#head, this.#store?.head];
    const { found } = await client.txn(
      { success: [rangeBelow(keys.seat), range(keys.head)] },
      this.#timeoutMs,
    );
    if (this.#isStopped) return;
    const head = keys.headIn(found);
    this.#checkHead(head, known);
    if (head?.move?.state === 'left') return this.#options.onLeft(head.move);
    const seat = found.find(({ key }) => key === keys.controller);
    const others = this.#takeListings(found, seat);
    const step = this.#candidacy.observe(performance.now(), {
      askedAt,
      leaseMs: this.#leaseMs,
      holder: seat === undefined ? 'nobody' : seat.lease === this.#lease ? seat.createRevision : 'another',
      isOpen: head?.move === undefined,
      hears: desk.hears(),
      othersHear: Math.max(0, ...others.map(({ hears }) => hears)),
    });
    if (step !== 'hold') this.#endRun(step === 'resign' ? 'it resigns' : 'it has lost the seat');
    else if (this.#mayAct() && this.#store !== null && head?.storeId !== this.#store.storeId)
      this.#endRun('etcd holds another topology now');
    else if (this.#term === 0 && !this.#isMoving) void this.#beginRun(seat!);
    if (head?.move !== undefined && head.storeId !== this.#options.movedStoreId())
      this.#note(this.#arriving());
    else if (desk.shell !== null || (step !== 'hold' && this.#candidacy.isFit(performance.now())))
      this.#note(null);
    if (step === 'resign') return this.#resign();
    await this.#list(found);
    if (step === 'claim') await this.#claim();
    if (head?.move !== undefined && head.storeId === this.#options.movedStoreId()) await this.#arrive(head);
  }

  /** The lease is not used again: without an answer, etcd may still end it at any moment. */
  #resign(): Promise<void> {
    const lease = this.#lease;
    this.#lease = 0;
    return this.#options.client.revoke(lease, this.#timeoutMs);
  }

  async #renew(): Promise<void> {
    const { client, leaseSeconds } = this.#options;
    let seconds = this.#lease === 0 ? 0 : await client.keepAlive(this.#lease, this.#timeoutMs);
    if (seconds === 0) {
      this.#candidacy.forget();
      this.#endRun('its lease has run out');
      // If the answer is lost, the next renewal finds out whether there is one.
      this.#lease = randomInt(1, 2 ** 47);
      seconds = await client.grant(this.#lease, leaseSeconds, this.#timeoutMs);
    }
    this.#leaseMs = seconds * 1_000;
  }

  #checkHead(head: Head | null, known: readonly (Head | null | undefined)[]): void {
    const setback = setbackOf(head, known);
    this.#head = head;
    if (setback === null) return;
    const action = 'what has changed since is fenced until a quorum of its voters has been heard';
    this.#options.log.error('etcd_went_back', { ...setback, action });
    this.#endRun('etcd has gone back');
    this.#store = null;
  }

  /** Returns those of the others. */
  #takeListings(found: readonly KeyValue[], seat: KeyValue | undefined): Listing[] {
    const rows = found.filter(({ key }) => key.startsWith(`${this.#keys.routers}/`));
    rows.sort((a, b) => a.createRevision - b.createRevision);
    const listings = rows.map((row) => ({
      ...this.#keys.parse<Listing>(row),
      controller: row.lease === seat?.lease,
    }));
    this.routers = listings.map(({ hears: _, ...router }) => router);
    return listings.filter((_, at) => rows[at]!.lease !== this.#lease);
  }

  async #list(found: readonly KeyValue[]): Promise<void> {
    const { client, desk, self } = this.#options;
    const key = `${this.#keys.routers}/${this.#lease.toString(16)}`;
    const value = JSON.stringify({ ...self(), controller: undefined, hears: desk.hears() });
    if (found.some((row) => row.key === key && row.value === value)) return;
    await client.txn({ success: [put(key, value, this.#lease)] }, this.#timeoutMs);
  }

  async #claim(): Promise<void> {
    const { client, self } = this.#options;
    const { controller } = this.#keys;
    const success = [put(controller, self().id, this.#lease)];
    await client.txn({ compare: [createdAt(controller, 0)], success }, this.#timeoutMs);
    this.#looksAgain = true;
  }

  #arriving(): RingkeepError {
    const text =
      'another router is moving the topology into etcd; if that one has stopped, start it and repeat the move';
    return new RingkeepError('NOT_READY', `${text}, or if it is lost, delete ${this.#keys.store}/`);
  }

  /** The last step of a move into etcd. */
  async #arrive({ storeId, revision, text }: Head): Promise<void> {
    const { head } = this.#keys;
    const success = [put(head, makeHead({ storeId, revision }).text)];
    await this.#options.client.txn({ compare: [hasValue(head, text)], success }, this.#timeoutMs);
    this.#looksAgain = true;
  }

  /** Ends the run if its term is not certain any more. */
  #mayAct(): boolean {
    if (this.#term !== 0 && this.#candidacy.term(performance.now()) === this.#term) return true;
    this.#endRun('its lease was not renewed in time');
    return false;
  }

  async #beginRun(controllerKey: KeyValue): Promise<void> {
    const { client, desk, log } = this.#options;
    const term = controllerKey.createRevision;
    const run = ++this.#runs;
    const isPresent = (): boolean => run === this.#runs;
    this.#term = term;
    this.#store = null;
    try {
      const onLost = (error: RingkeepError) => isPresent() && this.#endRun(describe(error));
      const timeoutMs = timesOf(this.#leaseMs).storeCallMs;
      const store = await openEtcdTopologyStore(client, { fence: controllerKey, timeoutMs, onLost });
      if (!isPresent()) return;
      // The term keeps out the late writes of other terms, but not those of an earlier run in this one.
      this.#last?.store.abandon();
      const state = await (term === this.#last?.term ? store.mark() : loadStore(store));
      if (!isPresent() || !this.#mayAct()) return;
      this.#store = store;
      this.#last = { term, store };
      this.#candidacy.began();
      this.#note(null);
      log.info('controller_started', { term, storeId: state.storeId });
      desk.open({ store, state, term, mayAct: () => isPresent() && this.#mayAct() });
      this.#options.onChange();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      if (!isPresent()) return;
      this.#term = 0;
      this.#candidacy.failed(performance.now(), this.#leaseMs);
      this.#note(error);
    }
  }

  #endRun(reason: string): void {
    if (this.#term === 0) return;
    const { desk, log, onChange } = this.#options;
    if (this.#store !== null)
      log[this.#isStopped || this.#isMoving ? 'info' : 'warn']('controller_stopped', {
        term: this.#term,
        reason,
      });
    this.#term = 0;
    this.#runs += 1;
    desk.close();
    // Not from within whatever has asked whether it may act.
    queueMicrotask(onChange);
  }
}
