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
  type EtcdClient,
  hasCreateRevision,
  hasValue,
  type KeyValue,
  put,
  range,
  readPrefix,
} from '../../wire/etcd/index.ts';
import { messageWithoutCode } from '../../wire/protocol/index.ts';
import type { ControlService } from '../shell/index.ts';
import {
  EtcdKeys,
  type EtcdTopologyStore,
  type Head,
  loadStore,
  makeHead,
  openEtcdTopologyStore,
  type StoreMove,
} from '../store/index.ts';
import { Candidacy, detectRollback, electionTimings } from './candidacy.ts';

/** What it needs of its router. */
export interface EtcdElectionOptions {
  readonly client: EtcdClient;
  readonly leaseSeconds: number;
  readonly control: ControlService;
  readonly log: Log;
  self(): RouterRecord;
  /** The store that a move by this router has made, if any. */
  movedStoreId(): string | undefined;
  /** After every look, and when the controller's run begins or ends. */
  onChange(): void;
  /** The topology is not in etcd any more. Throws a RingkeepError to stay all the same. */
  onMovedOut(move: Extract<StoreMove, { state: 'left' }>): void;
}

/** The value of a router's key. */
interface RouterRegistration extends RouterRecord {
  readonly hears: number;
}

/** After a look that failed. */
const RETRY_MS = 100;
/** For giving the lease up when the router stops: without that it runs out. */
const REVOKE_MS = 500;

/** See the head of this file. */
export class EtcdElection {
  /** All routers that etcd listed last, the one that came last at the end. */
  routers: readonly RouterRecord[] = [];
  /** What keeps this router from etcd, or from being the controller; null: nothing. */
  lastError: RingkeepError | null = null;
  /** Of the last controller run. */
  #store: EtcdTopologyStore | null = null;
  readonly #options: EtcdElectionOptions;
  readonly #keys: EtcdKeys;
  readonly #candidacy = new Candidacy();
  #lease = 0;
  #leaseMs: number;
  /** As the last look has found it. */
  #head: Head | null = null;
  /** The term of the controller run, from when it is being opened; 0: there is none. */
  #term = 0;
  /** Of the last run that has begun. */
  #lastTenure: { readonly term: number; readonly store: EtcdTopologyStore } | null = null;
  #tenureId = 0;
  #isMoving = false;
  #isPolling = false;
  #pollAgain = false;
  #timer: NodeJS.Timeout | undefined;
  #stopWatch: (() => void) | undefined;
  #isStopped = false;

  constructor(options: EtcdElectionOptions) {
    this.#options = options;
    this.#keys = new EtcdKeys(options.client.url.prefix);
    this.#leaseMs = options.leaseSeconds * 1_000;
  }

  /** Resolves after the first look, whatever that has found. */
  start(): Promise<void> {
    this.#stopWatch = this.#options.client.watch(this.#keys.election, () => void this.#pollNow());
    return this.#pollNow();
  }

  /** Ends the controller's run and keeps the seat, while `move` works on the store. */
  async withControllerStopped<T>(move: (store: EtcdTopologyStore) => Promise<T>): Promise<T> {
    const store = this.#store;
    this.#isMoving = true;
    this.#stopController('the topology is being moved');
    try {
      return await move(store!);
    } finally {
      this.#isMoving = false;
      void this.#pollNow();
    }
  }

  /** `resigns`: another router takes over at once, and not when the lease has run out. */
  async stop(shouldResign: boolean): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#stopWatch?.();
    this.#stopController('the router leaves etcd');
    const { client } = this.#options;
    if (shouldResign && this.#lease !== 0) await client.revoke(this.#lease, REVOKE_MS).catch(() => {});
    client.close();
  }

  get #timeoutMs(): number {
    return electionTimings(this.#leaseMs).callMs;
  }

  async #pollNow(): Promise<void> {
    this.#pollAgain = this.#isPolling;
    if (this.#isPolling || this.#isStopped) return;
    this.#isPolling = true;
    clearTimeout(this.#timer);
    let pauseMs = electionTimings(this.#leaseMs).pollMs;
    try {
      await this.#poll();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.#setLastError(error);
      if (error.code === 'UNAVAILABLE') pauseMs = RETRY_MS;
    }
    this.#isPolling = false;
    if (this.#isStopped) return;
    this.#options.onChange();
    this.#timer = setTimeout(() => void this.#pollNow(), this.#pollAgain ? 0 : pauseMs);
  }

  #setLastError(error: RingkeepError | null): void {
    const { log } = this.#options;
    if (this.#isStopped) return;
    if (error === null && this.lastError !== null) log.info('etcd_reached');
    else if (error?.code !== this.lastError?.code)
      log.error('etcd_failed', { reason: messageWithoutCode(error!) });
    this.lastError = error;
  }

  async #poll(): Promise<void> {
    const { client, control } = this.#options;
    const keys = this.#keys;
    const renewSentAt = performance.now();
    await this.#renew();
    // From before the question: the controller goes on writing meanwhile.
    const known = [this.#head, this.#store?.head];
    const { found } = await client.txn(
      { success: [readPrefix(keys.election), range(keys.head)] },
      this.#timeoutMs,
    );
    if (this.#isStopped) return;
    const head = keys.parseHead(found);
    this.#checkHead(head, known);
    if (head?.move?.state === 'left') return this.#options.onMovedOut(head.move);
    const controllerKey = found.find(({ key }) => key === keys.controller);
    const others = this.#readRegistrations(found, controllerKey);
    const step = this.#candidacy.observe(performance.now(), {
      renewSentAt,
      leaseMs: this.#leaseMs,
      holder:
        controllerKey === undefined
          ? 'nobody'
          : controllerKey.lease === this.#lease
            ? controllerKey.createRevision
            : 'another',
      isOpen: head?.move === undefined,
      reachableNodes: control.reachableNodes(),
      reachableByOthers: Math.max(0, ...others.map(({ hears }) => hears)),
    });
    if (step !== 'hold') this.#stopController(step === 'resign' ? 'it resigns' : 'it has lost the seat');
    else if (this.#mayAct() && this.#store !== null && head?.storeId !== this.#store.storeId)
      this.#stopController('etcd holds another topology now');
    else if (this.#term === 0 && !this.#isMoving) void this.#startController(controllerKey!);
    if (head?.move !== undefined && head.storeId !== this.#options.movedStoreId())
      this.#setLastError(this.#moveInProgressError());
    else if (control.shell !== null || (step !== 'hold' && this.#candidacy.isEligible(performance.now())))
      this.#setLastError(null);
    if (step === 'resign') return this.#resign();
    await this.#register(found);
    if (step === 'claim') await this.#claim();
    if (head?.move !== undefined && head.storeId === this.#options.movedStoreId())
      await this.#finishMove(head);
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
      this.#candidacy.clearTerm();
      this.#stopController('its lease has run out');
      // If the answer is lost, the next renewal finds out whether there is one.
      this.#lease = randomInt(1, 2 ** 47);
      seconds = await client.grant(this.#lease, leaseSeconds, this.#timeoutMs);
    }
    this.#leaseMs = seconds * 1_000;
  }

  #checkHead(head: Head | null, known: readonly (Head | null | undefined)[]): void {
    const rollback = detectRollback(head, known);
    this.#head = head;
    if (rollback === null) return;
    const action = 'what has changed since is fenced until a quorum of its voters has been heard';
    this.#options.log.error('etcd_went_back', { ...rollback, action });
    this.#stopController('etcd has gone back');
    this.#store = null;
  }

  /** Returns those of the others. */
  #readRegistrations(found: readonly KeyValue[], controllerKey: KeyValue | undefined): RouterRegistration[] {
    const rows = found.filter(({ key }) => key.startsWith(`${this.#keys.routers}/`));
    rows.sort((a, b) => a.createRevision - b.createRevision);
    const registrations = rows.map((row) => ({
      ...this.#keys.parse<RouterRegistration>(row),
      controller: row.lease === controllerKey?.lease,
    }));
    this.routers = registrations.map(({ hears: _, ...router }) => router);
    return registrations.filter((_, at) => rows[at]!.lease !== this.#lease);
  }

  async #register(found: readonly KeyValue[]): Promise<void> {
    const { client, control, self } = this.#options;
    const key = `${this.#keys.routers}/${this.#lease.toString(16)}`;
    const value = JSON.stringify({ ...self(), controller: undefined, hears: control.reachableNodes() });
    if (found.some((row) => row.key === key && row.value === value)) return;
    await client.txn({ success: [put(key, value, this.#lease)] }, this.#timeoutMs);
  }

  async #claim(): Promise<void> {
    const { client, self } = this.#options;
    const { controller } = this.#keys;
    const success = [put(controller, self().id, this.#lease)];
    await client.txn({ compare: [hasCreateRevision(controller, 0)], success }, this.#timeoutMs);
    this.#pollAgain = true;
  }

  #moveInProgressError(): RingkeepError {
    const text =
      'another router is moving the topology into etcd; if that one has stopped, start it and repeat the move';
    return new RingkeepError('NOT_READY', `${text}, or if it is lost, delete ${this.#keys.store}/`);
  }

  /** The last step of a move into etcd. */
  async #finishMove({ storeId, revision, text }: Head): Promise<void> {
    const { head } = this.#keys;
    const success = [put(head, makeHead({ storeId, revision }).text)];
    await this.#options.client.txn({ compare: [hasValue(head, text)], success }, this.#timeoutMs);
    this.#pollAgain = true;
  }

  /** Ends the run if its term is not certain any more. */
  #mayAct(): boolean {
    if (this.#term !== 0 && this.#candidacy.term(performance.now()) === this.#term) return true;
    this.#stopController('its lease was not renewed in time');
    return false;
  }

  async #startController(controllerKey: KeyValue): Promise<void> {
    const { client, control, log } = this.#options;
    const term = controllerKey.createRevision;
    const tenureId = ++this.#tenureId;
    const isCurrent = (): boolean => tenureId === this.#tenureId;
    this.#term = term;
    this.#store = null;
    try {
      const onLost = (error: RingkeepError) => isCurrent() && this.#stopController(messageWithoutCode(error));
      const timeoutMs = electionTimings(this.#leaseMs).storeCallMs;
      const store = await openEtcdTopologyStore(client, { fence: controllerKey, timeoutMs, onLost });
      if (!isCurrent()) return;
      // The term keeps out the late writes of other terms, but not those of an earlier run in this one.
      this.#lastTenure?.store.abandon();
      const state = await (term === this.#lastTenure?.term ? store.rewriteHead() : loadStore(store));
      if (!isCurrent() || !this.#mayAct()) return;
      this.#store = store;
      this.#lastTenure = { term, store };
      this.#candidacy.onStarted();
      this.#setLastError(null);
      log.info('controller_started', { term, storeId: state.storeId });
      control.open({ store, state, term, mayAct: () => isCurrent() && this.#mayAct() });
      this.#options.onChange();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      if (!isCurrent()) return;
      this.#term = 0;
      this.#candidacy.onStartFailed(performance.now(), this.#leaseMs);
      this.#setLastError(error);
    }
  }

  #stopController(reason: string): void {
    if (this.#term === 0) return;
    const { control, log, onChange } = this.#options;
    if (this.#store !== null)
      log[this.#isStopped || this.#isMoving ? 'info' : 'warn']('controller_stopped', {
        term: this.#term,
        reason,
      });
    this.#term = 0;
    this.#tenureId += 1;
    control.close();
    // Not from within whatever has asked whether it may act.
    queueMicrotask(onChange);
  }
}
