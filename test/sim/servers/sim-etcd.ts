/**
 * Simulates etcd as routers use it: leases, the controller's key, the routers' keys, and the head that guards
 * the entries of the topology store. It is one place in the network, with or without a quorum. It serves
 * `sim-election.ts`, and evaluates the transactions of the production `EtcdTopologyStore`.
 * INVARIANT: no lease ends early, except by `revoke` and `restore`; none ends without a quorum, and all
 * restart when the quorum is back.
 * INVARIANT: a call takes effect at most once, perhaps long after its caller has given up.
 */
import { EtcdKeys as KeyNames, type StoreHead } from '../../../src/router/store/etcd-keys.ts';
import type { StoreState } from '../../../src/router/store/topology-store.ts';
import type {
  Condition,
  KeyValue,
  Operation,
  Range,
  Transaction,
  TransactionResult,
} from '../../../src/wire/etcd/transactions.ts';
import type { Network } from '../network.ts';
import type { World } from '../world.ts';
import type { SimTopologyStore } from './sim-topology-store.ts';

/** Its place in the network. */
export const ETCD = 'etcd';

/** The prefix of the cluster's keys. */
export const ETCD_PREFIX = '/ringkeep';
const NAMES = new KeyNames(ETCD_PREFIX);

/** Time between two looks for leases that have run out, ms. */
const SWEEP_MS = 25;
/** Each way of a call takes up to this while nothing ails it, ms. */
const DELAY_MS = 4;

/** The controller's key; the term is the revision that has made it. */
export interface ElectionKey {
  readonly router: string;
  readonly lease: number;
  readonly term: number;
}

/** The result of a read. */
export interface EtcdKeys {
  readonly revision: number;
  readonly electionKey: ElectionKey | null;
  /** The number of nodes that each router reaches, by lease. */
  readonly routerKeys: ReadonlyMap<number, number>;
  /** Null until the first controller has created the store. */
  readonly head: StoreHead | null;
}

/** All of it at one moment. */
export interface EtcdBackup {
  readonly keys: EtcdKeys;
  readonly leases: readonly number[];
  readonly topology: StoreState;
}

/** The state of an etcd that has never been written to. */
export const EMPTY_ETCD: EtcdBackup = {
  keys: { revision: 1, electionKey: null, routerKeys: new Map(), head: null },
  leases: [],
  topology: { storeId: '', revision: 0, entries: new Map() },
};

/** Returns the rows that operations write. Of a key of the store, routers only ask whether its create revision is 0. */
function rowsPutBy(operations: readonly Operation[]): KeyValue[] {
  return operations.flatMap((each) => ('put' in each ? { ...each.put, createRevision: 1 } : []));
}

export class SimEtcd {
  readonly leaseMs: number;
  readonly topology: SimTopologyStore;
  keys: EtcdKeys = EMPTY_ETCD.keys;
  /** Its state after every write, oldest first. */
  readonly backups: EtcdBackup[] = [];
  /**
   * The callbacks, by place, for changes of the controller key or of a listing. Only reachable places are
   * notified.
   */
  readonly watchers = new Map<string, () => void>();
  /** How many faults keep it from a quorum. */
  outages = 0;
  /** Each way of a call takes up to so much longer. */
  slowMs = 0;
  restoredAt = Number.NEGATIVE_INFINITY;
  private readonly world: World;
  private readonly network: Network;
  private readonly isFlaky: () => boolean;
  /** When each ends. */
  private leases = new Map<number, number>();
  private hadQuorum = true;
  private lastId = 0;

  /** While `isUnsure`, many calls and answers are lost or late. */
  constructor(network: Network, topology: SimTopologyStore, leaseMs: number, isFlaky: () => boolean) {
    this.network = network;
    this.world = network.world;
    this.topology = topology;
    this.leaseMs = leaseMs;
    this.isFlaky = isFlaky;
    const sweep = (): void => {
      this.sweep();
      this.world.schedule(SWEEP_MS, sweep);
    };
    sweep();
  }

  get hasQuorum(): boolean {
    return this.outages === 0 && !this.topology.unavailable;
  }

  /** Returns a number that it has never returned. */
  newId(): number {
    this.lastId += 1;
    return this.lastId;
  }

  /**
   * Carries a call here and its answer back; either may be lost. `isLocal`: a member that still believes that
   * it is the leader answers it without a quorum, as it does a renewal.
   */
  deliverCall<T>(from: string, effect: () => T, respond: (result: T) => void, isLocal = false): void {
    const { world, network, restoredAt } = this;
    const isDropped = (): boolean => this.isFlaky() && world.chance(0.2);
    const arrive = (): void => {
      if (restoredAt !== this.restoredAt) return;
      const isTaken = this.hasQuorum || (isLocal && world.chance(0.3));
      if (network.isCut(from, ETCD) || !isTaken || isDropped()) {
        // Sent again by TCP, or committed by the next leader.
        if (world.chance(0.6)) world.schedule(world.between(0, this.leaseMs), arrive);
        return;
      }
      this.sweep();
      const { head } = this.keys;
      const result = effect();
      // Writes are few, so the answers that the general losses hit are rarely theirs.
      const isAiling = this.isFlaky() || this.slowMs > 0;
      if (isAiling && this.keys.head !== head && world.chance(0.5)) return;
      world.schedule(this.delay(), () => {
        if (!network.isCut(ETCD, from) && !isDropped()) respond(result);
      });
    };
    world.schedule(this.delay(), arrive);
  }

  grant(lease: number): void {
    this.leases.set(lease, this.world.now + this.leaseMs);
  }

  /** Returns whether the lease was still there. */
  renew(lease: number): boolean {
    if (this.leases.has(lease)) this.grant(lease);
    return this.leases.has(lease);
  }

  /** Ends a lease, and with it its keys. */
  revoke(lease: number): void {
    const { electionKey, routerKeys } = this.keys;
    if (!this.leases.delete(lease) || (electionKey?.lease !== lease && !routerKeys.has(lease))) return;
    if (electionKey?.lease === lease)
      this.world.trace(`etcd: term ${electionKey.term} of ${electionKey.router} is over`);
    const others = new Map([...routerKeys].filter(([other]) => other !== lease));
    this.write({ electionKey: electionKey?.lease === lease ? null : electionKey, routerKeys: others });
  }

  putRouterKey(lease: number, liveNodes: number): void {
    if (this.leases.has(lease))
      this.write({ routerKeys: new Map(this.keys.routerKeys).set(lease, liveNodes) });
  }

  /** Writes the controller's key if there is none. */
  campaign(router: string, lease: number): void {
    if (this.keys.electionKey !== null || !this.leases.has(lease)) return;
    const term = this.keys.revision + 1;
    this.world.trace(`etcd: term ${term} of ${router} begins`);
    this.world.count('term begun');
    this.write({ electionKey: { router, lease, term } });
  }

  /** Runs a transaction of a topology store. `onWrite` is called before it changes entries. */
  transact({ compare = [], success, failure = [] }: Transaction, onWrite: () => void): TransactionResult {
    const unmet = compare.filter((condition) => !this.holds(condition));
    if (unmet.some(({ key }) => key === NAMES.controller))
      this.world.count('call of a term that is over refused');
    const succeeded = unmet.length === 0;
    const operations = succeeded ? success : failure;
    const written = rowsPutBy(operations);
    if (written.length > 0) {
      const head = NAMES.parseHead(written);
      if (head === null) throw this.world.failure('entries are written to etcd without a new head');
      if (written.length > 1) onWrite();
      this.topology.write(NAMES.parseState(head, written));
      this.write({ head });
    }
    const found = operations.flatMap((each) => ('range' in each ? this.read(each.range) : []));
    return { succeeded, revision: this.keys.revision, found };
  }

  /** Evaluates one condition of a transaction. */
  holds(condition: Condition): boolean {
    const [row] = this.read(condition);
    if ('value' in condition) return row?.value === condition.value;
    if ('lease' in condition) return (row?.lease ?? 0) === condition.lease;
    return (row?.createRevision ?? 0) === condition.createRevision;
  }

  private read({ key, rangeEnd }: Range): KeyValue[] {
    const { head, electionKey } = this.keys;
    const rows: KeyValue[] = [];
    if (head !== null) rows.push({ key: NAMES.head, value: head.text, createRevision: 1, lease: 0 });
    if (electionKey !== null) {
      const { router, term, lease } = electionKey;
      rows.push({ key: NAMES.controller, value: router, createRevision: term, lease });
    }
    if (rangeEnd === undefined) return rows.filter((row) => row.key === key);
    const entries = [...this.topology.state().entries.values()].map((entry) => NAMES.putEntry(entry));
    return [...rows, ...rowsPutBy(entries)]
      .filter((row) => key <= row.key && row.key < rangeEnd)
      .sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  /** Restores keys and leases from a backup. No call in flight arrives. The caller restores the entries. */
  restore({ keys, leases }: EtcdBackup): void {
    this.restoredAt = this.world.now;
    this.keys = keys;
    this.leases = new Map();
    for (const lease of leases) this.grant(lease);
  }

  private write(change: Partial<EtcdKeys>): void {
    const { world, network } = this;
    this.keys = { ...this.keys, ...change, revision: this.keys.revision + 1 };
    this.backups.push({ keys: this.keys, leases: [...this.leases.keys()], topology: this.topology.state() });
    if (change.head !== undefined) return;
    for (const [host, notify] of this.watchers)
      world.schedule(this.delay(), () => network.isCut(ETCD, host) || notify());
  }

  private sweep(): void {
    const { world, hadQuorum, hasQuorum } = this;
    this.hadQuorum = hasQuorum;
    if (!hasQuorum) return;
    for (const [lease, expiresAt] of this.leases) {
      const isExpired = expiresAt <= world.now;
      if (!hadQuorum) {
        if (isExpired) world.count('lease extended after a time without quorum');
        this.grant(lease);
      } else if (isExpired) this.revoke(lease);
    }
  }

  private delay(): number {
    return this.world.between(0, DELAY_MS + this.slowMs);
  }
}
