/**
 * What `Election` needs from the program that runs it: the calls to etcd, and the router around it.
 * `etcd-election.ts` implements both interfaces for production, and the simulation implements them on virtual
 * time. All times are monotonic milliseconds.
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { Head, StoreMove, StoreState } from '../store/index.ts';

/**
 * Work that waits for etcd. It yields a `Call`, which only the runner understands, and the runner resumes it
 * with the result or throws the error into it. Expected failures are RingkeepErrors.
 */
export type ElectionTask<Call, T = void> = Generator<Call, T, unknown>;

/** The controller's key in etcd. */
export interface ControllerKey {
  readonly lease: number;
  /** The revision at which the key was created. */
  readonly term: number;
}

/** The result of one linearizable read of the election's keys and the head of the topology store. */
export interface ElectionSnapshot {
  readonly head: Head | null;
  readonly controllerKey: ControllerKey | null;
  /** Decodes the registrations of all routers. Throws RingkeepError DAMAGED. */
  readRegistrations(): readonly { readonly lease: number; readonly reachableNodes: number }[];
  /** Returns whether etcd already holds exactly what `register` would write. */
  isRegistered(lease: number, reachableNodes: number): boolean;
}

/** The topology store of one tenure. */
export interface TenureStore {
  readonly storeId: string;
  /** The head as the store last read or wrote it. */
  readonly head: Pick<Head, 'storeId' | 'revision'>;
  /** Makes every call fail that has not been sent to etcd yet. */
  abandon(): void;
}

/** The calls to etcd. A call that is not answered within `timeoutMs` throws RingkeepError UNAVAILABLE. */
export interface ElectionEtcd<Call, Store extends TenureStore> {
  /** The key prefix of the topology store, for error messages. */
  readonly storePrefix: string;
  /** Calls `onChange` when the election's keys may have changed. Returns a function that ends the watch. */
  watch(onChange: () => void): () => void;
  /** Returns an unused lease ID, which is never 0. */
  newLeaseId(): number;
  /** Creates a lease, and returns the duration that etcd granted. */
  grant(lease: number, timeoutMs: number): ElectionTask<Call, number>;
  /** Renews a lease, and returns its duration, or 0 if it has expired. */
  keepAlive(lease: number, timeoutMs: number): ElectionTask<Call, number>;
  revoke(lease: number, timeoutMs: number): ElectionTask<Call>;
  read(timeoutMs: number): ElectionTask<Call, ElectionSnapshot>;
  /** Writes this router's registration on its lease. */
  register(lease: number, reachableNodes: number, timeoutMs: number): ElectionTask<Call>;
  /** Creates the controller's key on the lease, unless the key exists. */
  claim(lease: number, timeoutMs: number): ElectionTask<Call>;
  /** Removes the migration marker from the head, unless the head has changed. */
  finishMove(head: Head, timeoutMs: number): ElectionTask<Call>;
  /** Opens a store whose writes require `fence`. It calls `onLost` when all further calls will fail. */
  openStore(
    fence: ControllerKey,
    timeoutMs: number,
    onLost: (reason: string) => void,
  ): ElectionTask<Call, Store>;
  /** Returns all entries of the store. */
  loadStore(store: Store): ElectionTask<Call, StoreState>;
  /** Like `loadStore`, but also replaces the head, so that no write in flight can take effect later. */
  rewriteHead(store: Store): ElectionTask<Call, StoreState>;
}

/** One uninterrupted period in which this router is the controller. A term can have several. */
export interface Tenure<Store> {
  readonly store: Store;
  readonly state: StoreState;
  readonly term: number;
  /** Must be called before the controller sends or writes anything. After false, the tenure is over. */
  mayAct(): boolean;
}

/** What the election reports for the log. */
export type ElectionEvent =
  | { readonly kind: 'recovered' }
  | { readonly kind: 'failed'; readonly error: RingkeepError }
  | { readonly kind: 'rolledBack'; readonly from: number; readonly to: number }
  | { readonly kind: 'tenureBegan'; readonly term: number; readonly storeId: string }
  | {
      readonly kind: 'tenureEnded';
      readonly term: number;
      readonly reason: string;
      /** True if the router is stopping or migrating the topology. */
      readonly isPlanned: boolean;
    };

/** The router that takes part in the election. */
export interface ElectionHost<Call, Store> {
  now(): number;
  /** Calls `run` after a delay. Returns a function that cancels the call. */
  schedule(delayMs: number, run: () => void): () => void;
  /** Runs a task up to its first call to etcd, and the rest of it in the background. */
  spawn(task: ElectionTask<Call>): void;
  report(event: ElectionEvent): void;
  reachableNodes(): number;
  isControllerRunning(): boolean;
  startController(tenure: Tenure<Store>): void;
  /** Also called for a tenure that ends while its store is being opened, before `startController`. */
  stopController(): void;
  /** Called after every poll, whether or not it succeeded. */
  onPolled(): void;
  /** Returns the ID of the store that this router has migrated into etcd, if any. */
  movedStoreId(): string | undefined;
  /** Called when the topology has been migrated out of etcd. May throw a RingkeepError to stay. */
  onMovedOut(move: Extract<StoreMove, { state: 'left' }>): void;
}
