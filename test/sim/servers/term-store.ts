/**
 * The topology store of one controller term in the simulated etcd, modelled on
 * src/router/store/etcd-topology-store.ts. Calls are sent in groups, one at a time. Each is conditional on
 * the controller key having its term and lease, and on the head being the known one. Equal heads mean equal
 * entries, so it needs no copy of them.
 * INVARIANT: once its term is over, or etcd holds another store, an older one than was seen or another writer's
 * head, every call fails.
 */
import { RingkeepError } from '../../../src/common/errors.ts';
import type { StoreChange, StoreEntry, StoreKey } from '../../../src/router/controller/index.ts';
import type { CasResult, TopologyCallback } from '../../../src/router/store/topology-store.ts';
import type { ElectionChecks } from '../checks/election-checks.ts';
import type { World } from '../world.ts';
import { call, launch, requireExpected, type Task } from './etcd-caller.ts';
import type { ElectionKey, EtcdKeys, SimEtcd } from './sim-etcd.ts';
import type { SimProcess } from './sim-process.ts';

/** The dependencies of an election and its stores. */
export interface EtcdDeps {
  readonly world: World;
  readonly etcd: SimEtcd;
  readonly checks: ElectionChecks;
  readonly process: SimProcess;
}

interface Job {
  /** Runs in etcd, and returns the function that answers the caller. */
  decide(): () => void;
  fail(error: RingkeepError): void;
}

export class TermStore {
  /** As it was read or written last. */
  head: EtcdKeys['head'];
  readonly electionKey: ElectionKey;
  private readonly deps: EtcdDeps;
  private readonly onLost: (reason: string) => void;
  private readonly waiting: Job[] = [];
  /** The heads that it has written since its last confirmed write. Null before the first. */
  private sentHeads: Set<string> | null = null;
  private isBusy = false;
  private lost: RingkeepError | null = null;

  constructor(
    deps: EtcdDeps,
    electionKey: ElectionKey,
    head: EtcdKeys['head'],
    onLost: (reason: string) => void,
  ) {
    this.deps = deps;
    this.electionKey = electionKey;
    this.head = head;
    this.onLost = onLost;
  }

  get storeId(): string {
    return this.head.storeId;
  }

  read(keys: readonly StoreKey[], done: TopologyCallback<readonly StoreEntry[]>): void {
    const decide = (): (() => void) => {
      const { entries } = this.deps.etcd.topology.state();
      return () =>
        done(
          null,
          keys.flatMap((key) => entries.get(key) ?? []),
        );
    };
    this.enqueue({ decide, fail: done });
  }

  compareAndSwap(changes: readonly StoreChange[], done: (answer: CasResult) => void): void {
    const { etcd, checks } = this.deps;
    const own = structuredClone(changes);
    const decide = (): (() => void) => {
      const answer = etcd.topology.apply(own);
      if (answer.status === 'ok') checks.onWrite(this.electionKey);
      return () => done(answer);
    };
    this.enqueue({ decide, fail: (error) => done({ status: 'unknown', error }) });
  }

  /** Has `effect` run in etcd under both conditions, and returns its result. Throws RingkeepError. */
  *transact<T>(effect: () => T): Task<T> {
    const { etcd, world } = this.deps;
    for (;;) {
      if (this.lost !== null) throw this.lost;
      const { head } = this;
      const { done, keys } = yield* call(etcd.leaseMs / 2, () => {
        const isInTerm = this.isInTerm(etcd.keys);
        if (!isInTerm) world.count('call of a term that is over refused');
        const done = isInTerm && etcd.keys.head.text === head.text ? { result: effect() } : null;
        if (etcd.topology.state().revision !== etcd.keys.head.revision) etcd.moveHead();
        if (done !== null) this.sentHeads?.add(etcd.keys.head.text);
        return { done, keys: etcd.keys };
      });
      if (done === null) this.catchUp(keys);
      else if (keys.head.text !== head.text) this.sentHeads = new Set();
      this.head = keys.head;
      if (done !== null) return done.result;
    }
  }

  abandon(): void {
    this.lost ??= new RingkeepError('UNAVAILABLE', 'a later run has begun');
  }

  /** The fence. */
  isInTerm({ electionKey }: EtcdKeys): boolean {
    return electionKey?.term === this.electionKey.term && electionKey.lease === this.electionKey.lease;
  }

  private catchUp(keys: EtcdKeys): void {
    if (!this.isInTerm(keys)) this.lose('its term is over');
    if (keys.head.storeId !== this.storeId) this.lose('etcd holds another topology');
    if (keys.head.revision < this.head.revision) this.lose('the topology has gone back');
    if (this.sentHeads?.has(keys.head.text) === false) this.lose('the topology was replaced');
    this.deps.world.count('write without an answer found in etcd');
  }

  private lose(reason: string): never {
    this.lost = new RingkeepError('UNAVAILABLE', reason);
    this.onLost(reason);
    throw this.lost;
  }

  private enqueue(job: Job): void {
    const { etcd, process } = this.deps;
    this.waiting.push(job);
    if (this.isBusy) return;
    this.isBusy = true;
    process.after(0, () => launch(etcd, process, this.work()));
  }

  /** Keeps running after its controller has stopped, as in production. */
  private *work(): Task {
    while (this.waiting.length > 0) {
      const group = this.waiting.splice(0);
      let callbacks: (() => void)[];
      try {
        callbacks = yield* this.transact(() => group.map((job) => job.decide()));
      } catch (error) {
        const failure = requireExpected(error);
        callbacks = group.map((job) => () => job.fail(failure));
      }
      for (const callback of callbacks) callback();
    }
    this.isBusy = false;
  }
}
