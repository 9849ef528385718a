/**
 * Runs the production election (src/router/election/election.ts) in a simulated router, against `SimEtcd` and
 * on virtual time. It adds the counters, traces and checks. Migrations of the topology to another store are
 * not simulated.
 */
import { Election } from '../../../src/router/election/election.ts';
import type {
  ElectionEtcd,
  ElectionEvent,
  ElectionHost,
  ElectionReading,
  Tenure,
} from '../../../src/router/election/election-ports.ts';
import { NodeLiveness } from '../../../src/router/shell/node-liveness.ts';
import type { StoreState, TopologyStore } from '../../../src/router/store/topology-store.ts';
import { type Call, call, launch, type Task } from './etcd-caller.ts';
import { type EtcdDeps, TermStore } from './term-store.ts';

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
const COUNTED_REASONS: Readonly<Record<string, string>> = {
  'the router left the election': 'it leaves',
  'etcd now holds a different topology store': 'etcd holds another topology',
};

export class SimElection {
  /** The router that held the controller's key at the last poll. */
  holder: string | null = null;
  /** Whether a poll is waiting for the response to its read. */
  isReading = false;
  private readonly deps: EtcdDeps;
  private readonly service: ControlService;
  private readonly liveness = new NodeLiveness(0);
  private readonly election: Election<Call, TermStore>;
  private isControllerRunning = false;
  private lastTerm = 0;

  constructor(deps: EtcdDeps, service: ControlService) {
    this.deps = deps;
    this.service = service;
    this.election = new Election(this.createEtcdPort(), this.createHost(), deps.etcd.leaseMs);
    launch(deps.etcd, deps.process, this.election.start());
  }

  /** A node has said something on its control stream. */
  onNodeMessage(node: string): void {
    this.liveness.markSeen(node, this.deps.process.now());
  }

  /** Gives the lease up, as the last thing that its process does. */
  leave(): void {
    launch(this.deps.etcd, this.deps.process, this.election.stop(true));
  }

  private createHost(): ElectionHost<Call, TermStore> {
    const { etcd, process } = this.deps;
    return {
      now: () => process.now(),
      schedule: (delayMs, run) => process.after(delayMs, run),
      spawn: (task) => launch(etcd, process, task),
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

  private createEtcdPort(): ElectionEtcd<Call, TermStore> {
    const { deps } = this;
    const { etcd, process } = deps;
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
      *openStore(fence, timeoutMs, onLost) {
        const head = yield* call(timeoutMs, () => etcd.keys.head);
        return new TermStore(deps, { ...fence, router: process.id }, head, onLost);
      },
      loadStore: (store) => store.transact(() => etcd.topology.state()),
      rewriteHead: (store) =>
        store.transact(() => {
          etcd.moveHead();
          return etcd.topology.state();
        }),
    };
  }

  private *read(timeoutMs: number): Task<ElectionReading> {
    this.isReading = true;
    try {
      const { electionKey, routerKeys, head } = yield* call(timeoutMs, () => this.deps.etcd.keys);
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

  private startController(tenure: Tenure<TermStore>): void {
    const { checks, process } = this.deps;
    const checkAction = (): void => checks.onAction(process, tenure.store.electionKey);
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
      this.traceTenure(`ended: ${COUNTED_REASONS[event.reason] ?? event.reason}`, event.term);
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
