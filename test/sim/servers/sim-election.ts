/**
 * Runs the production election (src/router/election/election.ts) and topology store in a simulated router, against `SimEtcd`.
 * It adds the counters, traces and checks, and works only within `runVirtually`. Migrations of the topology to another store
 * are not simulated.
 */
import { assert, messageWithoutCode } from '../../../src/common/errors.ts';
import { Election } from '../../../src/router/election/election.ts';
import type {
  ElectionEtcd,
  ElectionEvent,
  ElectionHost,
  ElectionReading,
  Tenure,
} from '../../../src/router/election/election-ports.ts';
import { NodeLiveness } from '../../../src/router/shell/node-liveness.ts';
import {
  type EtcdTopologyStore,
  openEtcdTopologyStore,
  type StoreClient,
} from '../../../src/router/store/etcd-topology-store.ts';
import { loadStore } from '../../../src/router/store/queued-store.ts';
import type { StoreState, TopologyStore } from '../../../src/router/store/topology-store.ts';
import type { ElectionChecks } from '../checks/election-checks.ts';
import type { World } from '../world.ts';
import { type Call, callEtcd, launch, type Task, waitFor } from './etcd-caller.ts';
import { type ElectionKey, ETCD_PREFIX, type SimEtcd } from './sim-etcd.ts';
import type { SimProcess } from './sim-process.ts';

/** The dependencies of an election. */
export interface EtcdDeps {
  readonly world: World;
  readonly etcd: SimEtcd;
  readonly checks: ElectionChecks;
  readonly process: SimProcess;
}

/** The term and lease under which a router is the controller. */
export interface ControllerTerm {
  readonly store: Pick<TopologyStore, 'read' | 'compareAndSwap'>;
  readonly state: StoreState;
  /** 0: there is no lease. */
  readonly term: number;
  /** Called before anything is sent or written. Returning false stops the controller. */
  mayAct(): boolean;
  /** See `Controller.load`. */
  readonly waitedMs?: (node: string) => number;
}

/** Starts and stops controllers. */
export interface ControlService {
  open(controllerTerm: ControllerTerm): void;
  close(): void;
}

/** The reasons for the end of a tenure that counters and traces word differently from the log. */
const COUNTED_REASONS: readonly (readonly [logged: RegExp, counted: string])[] = [
  [/left the election/, 'it leaves'],
  [/a different topology store/, 'etcd holds another topology'],
  [/^term \d+ is over/, 'its term is over'],
  [/rolled back from revision/, 'the topology has gone back'],
  [/replaced by one of revision/, 'the topology was replaced'],
];

export class SimElection {
  /** The router that held the controller's key at the last poll. */
  holder: string | null = null;
  /** Whether a poll is waiting for the response to its read. */
  isReading = false;
  private readonly deps: EtcdDeps;
  private readonly service: ControlService;
  private readonly liveness = new NodeLiveness(0);
  private readonly election: Election<Call, EtcdTopologyStore>;
  /** The key for which each store was opened. */
  private readonly fences = new WeakMap<EtcdTopologyStore, ElectionKey>();
  private isControllerRunning = false;
  private lastTerm = 0;

  constructor(deps: EtcdDeps, service: ControlService) {
    assert(deps.world.afterEvent !== null, 'a cluster with a lease runs within runVirtually');
    this.deps = deps;
    this.service = service;
    this.election = new Election(this.createEtcdPort(), this.createHost(), deps.etcd.leaseMs);
    launch(deps.process, this.election.start());
  }

  /** A node has said something on its control stream. */
  onNodeMessage(node: string): void {
    this.liveness.markSeen(node, this.deps.process.now());
  }

  /** Gives the lease up, as the last thing that its process does. */
  leave(): void {
    launch(this.deps.process, this.election.stop(true));
  }

  private createHost(): ElectionHost<Call, EtcdTopologyStore> {
    const { process } = this.deps;
    return {
      now: () => process.now(),
      schedule: (delayMs, run) => process.after(delayMs, run),
      spawn: (task) => launch(process, task),
      report: (event) => this.traceEvent(event),
      reachableNodes: () => this.liveness.countReachable(process.now()),
      isControllerRunning: () => this.isControllerRunning,
      startController: (tenure) => this.startController(tenure),
      stopController: () => this.stopController(),
      onPolled: () => {},
      migratedStoreId: () => undefined,
      onMigratedOut: migrationNotSimulated,
    };
  }

  private createEtcdPort(): ElectionEtcd<Call, EtcdTopologyStore> {
    const { deps } = this;
    const { etcd, process } = deps;
    const call = <T>(timeoutMs: number, effect: () => T, isLocal = false): Task<T> =>
      waitFor(callEtcd(deps, timeoutMs, effect, isLocal));
    return {
      storePrefix: 'store',
      watch: (onChange) => {
        etcd.watchers.set(process.id, () => process.enter(onChange));
        return () => etcd.watchers.delete(process.id);
      },
      newLeaseId: () => etcd.newId(),
      *grant(lease, timeoutMs) {
        yield* call(timeoutMs, () => etcd.grant(lease));
        return etcd.leaseMs;
      },
      keepAlive: (lease, timeoutMs) => call(timeoutMs, () => (etcd.renew(lease) ? etcd.leaseMs : 0), true),
      revoke: (lease, timeoutMs) => call(timeoutMs, () => etcd.revoke(lease)),
      read: (timeoutMs) => this.read(timeoutMs),
      register: (lease, nodes, timeoutMs) => call(timeoutMs, () => etcd.putRouterKey(lease, nodes)),
      campaign: (lease, timeoutMs) => call(timeoutMs, () => etcd.campaign(process.id, lease)),
      finishMigration: migrationNotSimulated,
      openStore: (fence, timeoutMs, onLost) =>
        this.openStore({ ...fence, router: process.id }, timeoutMs, onLost),
      loadStore: (store) => waitFor(loadStore(store)),
      rewriteHead: (store) => waitFor(store.rewriteHead()),
    };
  }

  private *openStore(
    key: ElectionKey,
    timeoutMs: number,
    onLost: (reason: string) => void,
  ): Task<EtcdTopologyStore> {
    const { etcd, checks, world } = this.deps;
    let ownHead = '';
    const client: StoreClient = {
      url: { prefix: ETCD_PREFIX },
      // The first read allows more time. But a real call is lost with its connection, which the next poll then closes.
      txn: (transaction) =>
        callEtcd(this.deps, timeoutMs, () => {
          const { head, electionKey } = etcd.keys;
          const result = etcd.transact(transaction, () => checks.onWrite(key));
          if (etcd.keys.head !== head) ownHead = etcd.keys.head!.text;
          if (!result.succeeded && head?.text === ownHead && electionKey?.lease === key.lease)
            world.count('write without an answer found in etcd');
          return result;
        }),
      watch: () => {
        throw new Error('a controller with a lease does not watch its store');
      },
    };
    const store = yield* waitFor(
      openEtcdTopologyStore(client, {
        fence: { createRevision: key.term, lease: key.lease },
        timeoutMs,
        onLost: (error) => onLost(messageWithoutCode(error)),
      }),
    );
    this.fences.set(store, key);
    return store;
  }

  private *read(timeoutMs: number): Task<ElectionReading> {
    this.isReading = true;
    try {
      const { electionKey, routerKeys, head } = yield* waitFor(
        callEtcd(this.deps, timeoutMs, () => this.deps.etcd.keys),
      );
      this.holder = electionKey?.router ?? null;
      return {
        head,
        controllerKey: electionKey,
        readRegistrations: () =>
          [...routerKeys].map(([lease, reachableNodes]) => ({ lease, reachableNodes })),
        isRegistered: (lease, reachableNodes) => routerKeys.get(lease) === reachableNodes,
      };
    } finally {
      this.isReading = false;
    }
  }

  private startController(tenure: Tenure<EtcdTopologyStore>): void {
    const { checks, process } = this.deps;
    const checkAction = (): void => checks.onAction(process, this.fences.get(tenure.store)!);
    const mayAct = (): boolean => {
      if (!tenure.mayAct()) return false;
      checkAction();
      return true;
    };
    checkAction();
    this.isControllerRunning = true;
    const waitedMs = this.liveness.waitedMsByNode(process.now());
    this.service.open({ ...tenure, mayAct, ...(waitedMs && { waitedMs }) });
  }

  private stopController(): void {
    if (!this.isControllerRunning) return;
    this.isControllerRunning = false;
    this.service.close();
  }

  private traceEvent(event: ElectionEvent): void {
    if (event.kind === 'tenureBegan') {
      this.traceTenure(event.term === this.lastTerm ? 'begun again in its term' : 'begun', event.term);
      this.lastTerm = event.term;
    } else if (event.kind === 'tenureEnded') {
      const counted = COUNTED_REASONS.find(([logged]) => logged.test(event.reason))?.[1];
      this.traceTenure(`ended: ${counted ?? event.reason}`, event.term);
    }
  }

  private traceTenure(event: string, term: number): void {
    const { world, process } = this.deps;
    world.count(`controller run ${event}`);
    world.trace(`${process.id}: term ${term}, run ${event}`);
  }
}

function migrationNotSimulated(): never {
  throw new Error('the simulated etcd never holds a topology that is being migrated');
}
