/**
 * What the stores of a router share: calls wait in a queue, are decided against a table in their order, and are answered when their
 * group is durable. How a group is made durable is each store's own.
 * INVARIANT: nobody hears of a commit, or of what was read after it, before `carryOut` has resolved for it.
 */
import { assert, RingkeepError } from '../../common/errors.ts';
import type { StoreChange, StoreEntry, StoreKey } from '../controller/index.ts';
import {
  type CasResult,
  checkChanges,
  type StoreCommit,
  type StoreState,
  type TopologyCallback,
  type TopologyStore,
  type TopologyTable,
} from './topology-store.ts';

/** A waiting call. */
export interface Job {
  /** What it may write. */
  readonly changes: readonly StoreChange[];
  /** Returns the commit to be written, if any. If it is decided again, the last time counts. */
  decide(table: TopologyTable): StoreCommit | null;
  settle(error: RingkeepError | null): void;
}

/** A store that commits in groups. */
export abstract class QueuedStore implements TopologyStore {
  #waiting: Job[] = [];
  #isBusy = false;
  /** Null until it is closed. */
  #onClosed: TopologyCallback<void> | null = null;
  readonly #listeners = new Set<(commit: StoreCommit) => void>();

  /** Random, made with the store. */
  abstract get storeId(): string;

  /** Decides a group and makes it durable; resolves with the commits to be told. Rejects with RingkeepError. */
  protected abstract commitGroup(group: readonly Job[]): Promise<readonly StoreCommit[]>;

  /** Lets go of the storage. Rejects with RingkeepError. */
  protected abstract release(): Promise<void>;

  /** How many of those who wait go together; at least one. */
  protected groupSize(waiting: readonly Job[]): number {
    return waiting.length;
  }

  load(done: TopologyCallback<StoreState>): void {
    this.#enqueueRead((table) => table.state(), done);
  }

  read(keys: readonly StoreKey[], done: TopologyCallback<readonly StoreEntry[]>): void {
    this.#enqueueRead((table) => table.read(keys), done);
  }

  compareAndSwap(changes: readonly StoreChange[], done: (answer: CasResult) => void): void {
    checkChanges(changes);
    let answer: CasResult;
    this.#enqueue({
      changes,
      decide: (table) => {
        const decided = table.compareAndSwap(changes);
        answer = decided.answer;
        return decided.commit;
      },
      settle: (error) => done(error === null ? answer : { status: 'unknown', error }),
    });
  }

  watch(listener: (commit: StoreCommit) => void): () => void {
    // Each watch is its own, also when two of them share a function.
    const wrapper = (commit: StoreCommit): void => listener(commit);
    this.#listeners.add(wrapper);
    return () => this.#listeners.delete(wrapper);
  }

  close(done: TopologyCallback<void>): void {
    assert(this.#onClosed === null, 'a topology store is closed once');
    this.#onClosed = done;
    this.#wake();
  }

  #enqueueRead<T>(read: (table: TopologyTable) => T, done: TopologyCallback<T>): void {
    let result: T | undefined;
    this.#enqueue({
      changes: [],
      decide: (table) => {
        result = read(table);
        return null;
      },
      settle: (error) => {
        if (error === null) return done(null, result);
        const text = 'the topology store cannot be read';
        done(new RingkeepError(error.code, text, 'not_applied', { cause: error }));
      },
    });
  }

  #enqueue(job: Job): void {
    if (this.#onClosed !== null) {
      const error = new RingkeepError('SHUTTING_DOWN', 'the topology store is closed');
      queueMicrotask(() => job.settle(error));
      return;
    }
    this.#waiting.push(job);
    this.#wake();
  }

  #wake(): void {
    if (this.#isBusy) return;
    this.#isBusy = true;
    // At the end of the current event, so that all its calls share one write.
    queueMicrotask(() => this.#startGroup());
  }

  #startGroup(): void {
    if (this.#waiting.length > 0) {
      const group = this.#waiting.splice(0, this.groupSize(this.#waiting));
      this.commitGroup(group).then(
        (commits) => this.#endGroup(group, commits, null),
        (error: unknown) => {
          assert(error instanceof RingkeepError, `a topology store threw ${String(error)}`);
          this.#endGroup(group, [], error);
        },
      );
      return;
    }
    const onClosed = this.#onClosed;
    if (onClosed === null) this.#isBusy = false;
    else this.release().then(() => onClosed(null), onClosed);
  }

  #endGroup(group: readonly Job[], commits: readonly StoreCommit[], error: RingkeepError | null): void {
    queueMicrotask(() => this.#startGroup());
    for (const commit of commits) for (const listener of [...this.#listeners]) listener(commit);
    for (const job of group) job.settle(error);
  }
}

/** Decides a group in its order; returns its commits. */
export function decideAll(group: readonly Job[], table: TopologyTable): StoreCommit[] {
  return group.flatMap((job) => job.decide(table) ?? []);
}

/** Returns of each key that commits have written the last entry. */
export function newestEntries(commits: readonly StoreCommit[]): StoreEntry[] {
  return [...new Map(commits.flatMap(({ entries }) => entries.map((entry) => [entry.key, entry]))).values()];
}

/** `load` as a promise. */
export function loadStore(store: TopologyStore): Promise<StoreState> {
  return new Promise((resolve, reject) =>
    store.load((error, state) => (error ? reject(error) : resolve(state!))),
  );
}

/** `close` as a promise. */
export function closeStore(store: TopologyStore): Promise<void> {
  return new Promise((resolve, reject) => store.close((error) => (error ? reject(error) : resolve())));
}
