/**
 * A simulated router's standing in etcd: the calls of src/router/election/etcd-election.ts in their order, on virtual time. Production decides:
 * `candidacy.ts` and `node-liveness.ts`. Moves of the topology to another store are not simulated.
 * INVARIANT: a controller run ends with the certainty of its term, and where etcd has gone back in time. The next one loads anew.
 */
import { Candidacy, detectRollback, electionTimings } from '../../../src/router/election/candidacy.ts';
import { NodeLiveness } from '../../../src/router/shell/node-liveness.ts';
import type { StoreState, TopologyStore } from '../../../src/router/store/topology-store.ts';
import { call, launch, requireExpected, type Task } from './etcd-caller.ts';
import type { ElectionKey, EtcdKeys } from './sim-etcd.ts';
import { type EtcdDeps, TermStore } from './term-store.ts';

/** By what right a router is the controller. */
export interface ControllerTerm {
  readonly store: Pick<TopologyStore, 'read' | 'compareAndSwap'>;
  readonly state: StoreState;
  /** 0: there is no lease. */
  readonly term: number;
  /** Asked before anything is sent or written; who says no ends the run. */
  mayAct(): boolean;
  /** See `Controller.load`. */
  readonly waitedMs?: (node: string) => number;
}

/** What begins and ends controller runs. */
export interface ControlService {
  open(controllerTerm: ControllerTerm): void;
  close(): void;
}

export class SimElection {
  /** The router that had the seat at the last look. */
  holder: string | null = null;
  /** A look waits for the answer to its read. */
  isReading = false;
  private readonly deps: EtcdDeps;
  private readonly service: ControlService;
  private readonly candidacy = new Candidacy();
  private readonly liveness = new NodeLiveness(0);
  private readonly times: ReturnType<typeof electionTimings>;
  private lease = 0;
  private head: EtcdKeys['head'] | null = null;
  /** From when a controller run is being opened; its store, from when it is open. */
  private tenure: { readonly electionKey: ElectionKey; store: TermStore | null } | null = null;
  private lastTerm = 0;
  private lastStore: TermStore | null = null;
  private isPolling = false;
  private pollsAgain = false;
  private cancelPoll = (): void => {};

  constructor(deps: EtcdDeps, service: ControlService) {
    this.deps = deps;
    this.service = service;
    const { etcd, process } = deps;
    this.times = electionTimings(etcd.leaseMs);
    etcd.watchers.set(process.id, () => process.enter(() => this.pollNow()));
    this.pollNow();
  }

  /** A node has said something on its control stream. */
  onNodeMessage(node: string): void {
    this.liveness.markSeen(node, this.deps.process.now());
  }

  /** Gives the lease up, as the last thing that its process does. */
  leave(): void {
    const { etcd, process } = this.deps;
    this.endTenure('it leaves');
    launch(etcd, process, this.resign());
  }

  private liveNodeCount(): number {
    return this.liveness.countReachable(this.deps.process.now());
  }

  private pollNow(): void {
    this.pollsAgain = this.isPolling;
    if (this.isPolling) return;
    this.isPolling = true;
    this.cancelPoll();
    launch(this.deps.etcd, this.deps.process, this.pollAndReschedule());
  }

  private *pollAndReschedule(): Task {
    const { etcd, process } = this.deps;
    let pauseMs = this.times.pollMs;
    try {
      yield* this.poll();
    } catch (error) {
      requireExpected(error);
      pauseMs = etcd.leaseMs / 20;
    }
    this.isPolling = false;
    this.isReading = false;
    this.cancelPoll = process.after(this.pollsAgain ? 0 : pauseMs, () => this.pollNow());
  }

  private *poll(): Task {
    const { etcd, process } = this.deps;
    const { leaseMs } = etcd;
    const requestedAt = process.now();
    yield* this.renew();
    const { lease } = this;
    const known = [this.head, this.tenure?.store?.head];
    this.isReading = true;
    const { electionKey, routerKeys, head } = yield* call(this.times.callMs, () => etcd.keys);
    this.isReading = false;
    if (detectRollback(head, known) !== null) this.endTenure('etcd has gone back');
    this.head = head;
    this.holder = electionKey?.router ?? null;
    const step = this.candidacy.observe(process.now(), {
      renewSentAt: requestedAt,
      leaseMs,
      holder: electionKey === null ? 'nobody' : electionKey.lease === lease ? electionKey.term : 'another',
      isOpen: true,
      reachableNodes: this.liveNodeCount(),
      reachableByOthers: Math.max(
        0,
        ...[...routerKeys].map(([other, liveNodes]) => (other === lease ? 0 : liveNodes)),
      ),
    });
    if (step !== 'hold') this.endTenure(step === 'resign' ? 'it resigns' : 'it has lost the seat');
    else if (this.mayAct() && head.storeId !== (this.tenure?.store ?? head).storeId)
      this.endTenure('etcd holds another topology');
    else if (this.tenure === null) launch(etcd, process, this.beginTenure(electionKey!));
    if (step === 'resign') return yield* this.resign();
    const liveNodes = this.liveNodeCount();
    if (routerKeys.get(lease) !== liveNodes)
      yield* call(this.times.callMs, () => etcd.putRouterKey(lease, liveNodes));
    if (step !== 'claim') return;
    yield* call(this.times.callMs, () => etcd.claim(process.id, lease));
    this.pollsAgain = true;
  }

  private *resign(): Task {
    const { etcd } = this.deps;
    const { lease } = this;
    this.lease = 0;
    yield* call(this.times.callMs, () => etcd.revoke(lease));
  }

  private *renew(): Task {
    const { etcd } = this.deps;
    const { lease } = this;
    if (lease !== 0 && (yield* call(this.times.callMs, () => etcd.renew(lease), true))) return;
    this.candidacy.clearTerm();
    this.endTenure('its lease has run out');
    const next = etcd.newId();
    this.lease = next;
    yield* call(this.times.callMs, () => etcd.grant(next));
  }

  private mayAct(): boolean {
    if (this.candidacy.term(this.deps.process.now()) === this.tenure?.electionKey.term) return true;
    this.endTenure('its lease was not renewed in time');
    return false;
  }

  private *beginTenure(electionKey: ElectionKey): Task {
    const { etcd, checks, process } = this.deps;
    const tenure = { electionKey, store: null as TermStore | null };
    const isCurrent = (): boolean => this.tenure === tenure;
    const mayAct = (): boolean => {
      if (!isCurrent() || !this.mayAct()) return false;
      checks.onAction(process, electionKey);
      return true;
    };
    this.tenure = tenure;
    try {
      const head = yield* call(this.times.storeCallMs, () => etcd.keys.head);
      const store = new TermStore(
        this.deps,
        electionKey,
        head,
        (reason) => isCurrent() && this.endTenure(reason),
      );
      if (!isCurrent()) return;
      this.lastStore?.abandon();
      const state = yield* store.transact(() => {
        if (electionKey.term === this.lastTerm) etcd.moveHead();
        return etcd.topology.state();
      });
      if (!mayAct()) return;
      tenure.store = store;
      this.candidacy.onStarted();
      this.traceTenure(electionKey.term === this.lastTerm ? 'begun again in its term' : 'begun', electionKey);
      this.lastTerm = electionKey.term;
      this.lastStore = store;
      const waitedMs = this.liveness.waitedMsByNode(process.now());
      this.service.open({ store, state, term: electionKey.term, mayAct, ...(waitedMs && { waitedMs }) });
    } catch (error) {
      requireExpected(error);
      if (!isCurrent()) return;
      this.tenure = null;
      this.candidacy.onStartFailed(process.now(), etcd.leaseMs);
    }
  }

  private endTenure(reason: string): void {
    const { tenure } = this;
    this.tenure = null;
    if (tenure?.store == null) return;
    this.traceTenure(`ended: ${reason}`, tenure.electionKey);
    this.service.close();
  }

  private traceTenure(event: string, { router, term }: ElectionKey): void {
    const { world } = this.deps;
    world.count(`controller run ${event}`);
    world.trace(`${router}: term ${term}, run ${event}`);
  }
}
