/**
 * The topology store of simulated clusters: `TopologyTable` on virtual time, with the failures of a remote
 * store. A compare-and-swap takes effect at some time after the call, is answered later still, and may be
 * answered `unknown` whether it has taken effect, never will, or will only after the answer.
 * INVARIANT: deterministic, and as weak as `TopologyStore` allows; never weaker, except through `restore`.
 */
import { assert, RingkeepError } from '../../../src/common/errors.ts';
import type {
  StoreChange,
  StoreEntry,
  StoreKey,
} from '../../../src/router/controller/state/store-entries.ts';
import {
  type CasResult,
  checkChanges,
  type StoreCommit,
  type StoreState,
  type TopologyCallback,
  type TopologyStore,
  TopologyTable,
} from '../../../src/router/store/topology-store.ts';

/** The fate of one compare-and-swap. All but `normal` are answered `unknown`. */
export type CasOutcome = 'normal' | 'lost' | 'applied' | 'applied-late';

/** The store's dependencies in the simulator, and its behaviour. */
export interface SimTopologyStoreOptions {
  /** Runs `fn` after `delayMs` of virtual time, never inside this call. */
  schedule(delayMs: number, fn: () => void): void;
  /** Returns a number in [0, 1). */
  random(): number;
  readonly storeId?: string;
  /** Mean time of each of the two ways, in virtual ms. */
  readonly delayMs?: number;
  /** Decides at the call; without it every one is `normal`. */
  chooseOutcome?(changes: readonly StoreChange[]): CasOutcome;
  /** Called first at the moment of every commit, for the invariants. */
  committed?(commit: StoreCommit): void;
}

const UNAVAILABLE = 'the topology store cannot be reached';

/** How much later than usual a late write takes effect. */
const LATE_FACTOR = 20;

/** See the head of this file. Several controllers share one object. */
export class SimTopologyStore implements TopologyStore {
  /**
   * While true, calls that have not taken effect fail: reads with UNAVAILABLE, writes unapplied and
   * `unknown`.
   */
  unavailable = false;
  readonly #options: SimTopologyStoreOptions;
  readonly #delayMs: number;
  #table: TopologyTable;
  #startId = 0;
  #closed = false;
  /**
   * Effects of calls in call order: an earlier call never takes effect after a later one, save when `applied-
   * late`.
   */
  readonly #effects: (() => void)[] = [];
  readonly #watches = new Set<(commit: StoreCommit) => void>();

  constructor(options: SimTopologyStoreOptions) {
    this.#options = options;
    this.#delayMs = options.delayMs ?? 2;
    const storeId = options.storeId ?? 'sim-store';
    this.#table = new TopologyTable({ storeId, revision: 0, entries: new Map() });
  }

  load(done: TopologyCallback<StoreState>): void {
    this.#read(() => this.#table.state(), done);
  }

  read(keys: readonly StoreKey[], done: TopologyCallback<readonly StoreEntry[]>): void {
    this.#read(() => this.#table.read(keys), done);
  }

  compareAndSwap(changes: readonly StoreChange[], done: (answer: CasResult) => void): void {
    checkChanges(changes);
    // The changes are copied as encoding would do, so that the caller cannot alter a stored entry afterwards.
    const own = structuredClone(changes);
    const injected = this.#options.chooseOutcome?.(changes) ?? 'normal';
    const answer = (value: CasResult): void => this.#later(this.#delay(), () => done(value));
    this.#inOrder(() => {
      if (this.#closed) {
        answer(unknown('SHUTTING_DOWN', 'the topology store is closed'));
      } else if (this.unavailable || injected === 'lost') {
        answer(unknown('UNAVAILABLE', UNAVAILABLE));
      } else if (injected === 'applied-late') {
        this.#later(LATE_FACTOR * this.#delay(), () => this.#apply(own));
        answer(unknown('DEADLINE_EXCEEDED', 'no answer in time'));
      } else {
        const outcome = this.#apply(own);
        answer(injected === 'normal' ? outcome : unknown('DEADLINE_EXCEEDED', 'no answer in time'));
      }
    });
  }

  watch(listener: (commit: StoreCommit) => void): () => void {
    let waiting: StoreCommit[] = [];
    const own = (commit: StoreCommit): void => {
      waiting.push(commit);
      // One event per commit, each taking the oldest: random delays cannot change the order.
      this.#later(this.#delay(), () => {
        const next = waiting.shift();
        if (next !== undefined) listener(next);
      });
    };
    this.#watches.add(own);
    return () => {
      this.#watches.delete(own);
      waiting = [];
    };
  }

  close(done: TopologyCallback<void>): void {
    assert(!this.#closed, 'a topology store is closed once');
    // In its turn, so that calls before this one still take effect.
    this.#inOrder(() => {
      this.#closed = true;
      this.#later(this.#delay(), () => done(null));
    });
  }

  /** Returns the current state of the store, for invariants and as a backup. */
  state(): StoreState {
    return this.#table.state();
  }

  /**
   * Puts an older state back, as an operator does from a backup: calls under way are never answered, watches
   * end.
   */
  restore(backup: StoreState): void {
    this.#startId += 1;
    this.#table = new TopologyTable(backup);
    this.#effects.length = 0;
    this.#watches.clear();
    this.#closed = false;
  }

  #read<T>(read: () => T, done: TopologyCallback<T>): void {
    this.#inOrder(() => {
      if (this.#closed || this.unavailable) {
        const [code, text] = this.#closed
          ? (['SHUTTING_DOWN', 'the topology store is closed'] as const)
          : (['UNAVAILABLE', UNAVAILABLE] as const);
        this.#later(this.#delay(), () => done(new RingkeepError(code, text)));
        return;
      }
      const result = read();
      this.#later(this.#delay(), () => done(null, result));
    });
  }

  /** Stores the entries of a transaction that the simulated etcd has accepted. */
  write({ storeId, revision, entries }: StoreState): void {
    this.#table = new TopologyTable({
      storeId,
      revision,
      entries: new Map([...this.state().entries, ...entries]),
    });
    if (entries.size > 0) this.#options.committed?.({ revision, entries: [...entries.values()] });
  }

  #apply(changes: readonly StoreChange[]): CasResult {
    const { answer, commit } = this.#table.compareAndSwap(changes);
    if (commit !== null) {
      this.#options.committed?.(commit);
      for (const watch of this.#watches) watch(commit);
    }
    return answer;
  }

  #inOrder(effect: () => void): void {
    this.#effects.push(effect);
    this.#later(this.#delay(), () => this.#effects.shift()?.());
  }

  #later(delayMs: number, fn: () => void): void {
    const startId = this.#startId;
    this.#options.schedule(delayMs, () => {
      if (startId === this.#startId) fn();
    });
  }

  #delay(): number {
    return this.#delayMs * 2 * this.#options.random();
  }
}

function unknown(code: 'UNAVAILABLE' | 'DEADLINE_EXCEEDED' | 'SHUTTING_DOWN', text: string): CasResult {
  return { status: 'unknown', error: new RingkeepError(code, text, 'unknown') };
}
