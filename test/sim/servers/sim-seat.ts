/**
 * A simulated router's standing in etcd: the calls of src/router/seat/etcd-seat.ts in their order, on virtual time. Production decides:
 * `candidacy.ts` and `hearing.ts`. Moves of the topology to another store are not simulated.
 * INVARIANT: a controller run ends with the certainty of its term, and where etcd has gone back in time. The next one loads anew.
 */
import { Candidacy, setbackOf, timesOf } from '../../../src/router/seat/candidacy.ts';
import { Hearing } from '../../../src/router/shell/hearing.ts';
import type { StoreState, TopologyStore } from '../../../src/router/store/topology-store.ts';
import { call, expected, launch, type Task } from './etcd-caller.ts';
import type { EtcdKeys, SeatKey } from './sim-etcd.ts';
import { type EtcdSurroundings, TermStore } from './term-store.ts';

/** By what right a router is the controller. */
export interface Mandate {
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
export interface Desk {
  open(mandate: Mandate): void;
  close(): void;
}

export class SimSeat {
  /** The router that had the seat at the last look. */
  holder: string | null = null;
  /** A look waits for the answer to its read. */
  isReading = false;
  private readonly around: EtcdSurroundings;
  private readonly desk: Desk;
  private readonly candidacy = new Candidacy();
  private readonly hearing = new Hearing(0);
  private readonly times: ReturnType<typeof timesOf>;
  private lease = 0;
  private head: EtcdKeys['head'] | null = null;
  /** From when a controller run is being opened; its store, from when it is open. */
  private run: { readonly seat: SeatKey; store: TermStore | null } | null = null;
  private lastTerm = 0;
  private lastStore: TermStore | null = null;
  private isLooking = false;
  private looksAgain = false;
  private cancelLook = (): void => {};

  constructor(around: EtcdSurroundings, desk: Desk) {
    this.around = around;
    this.desk = desk;
    const { etcd, process } = around;
    this.times = timesOf(etcd.leaseMs);
    etcd.watchers.set(process.id, () => process.enter(() => this.lookNow()));
    this.lookNow();
  }

  /** A node has said something on its control stream. */
  hear(node: string): void {
    this.hearing.hear(node, this.around.process.now());
  }

  /** Gives the lease up, as the last thing that its process does. */
  leave(): void {
    const { etcd, process } = this.around;
    this.endRun('it leaves');
    launch(etcd, process, this.resign());
  }

  private hears(): number {
    return this.hearing.count(this.around.process.now());
  }

  private lookNow(): void {
    this.looksAgain = this.isLooking;
    if (this.isLooking) return;
    this.isLooking = true;
    this.cancelLook();
    launch(this.around.etcd, this.around.process, this.lookAndPlan());
  }

  private *lookAndPlan(): Task {
    const { etcd, process } = this.around;
    let pauseMs = this.times.lookMs;
    try {
      yield* this.look();
    } catch (error) {
      expected(error);
      pauseMs = etcd.leaseMs / 20;
    }
    this.isLooking = false;
    this.isReading = false;
    this.cancelLook = process.after(this.looksAgain ? 0 : pauseMs, () => this.lookNow());
  }

  private *look(): Task {
    const { etcd, process } = this.around;
    const { leaseMs } = etcd;
    const askedAt = process.now();
    yield* this.renew();
    const { lease } = this;
    const known = [this.head, this.run?.store?.head];
    this.isReading = true;
    const { seat, listings, head } = yield* call(this.times.callMs, () => etcd.keys);
    this.isReading = false;
    if (setbackOf(head, known) !== null) this.endRun('etcd has gone back');
    this.head = head;
    this.holder = seat?.router ?? null;
    const step = this.candidacy.observe(process.now(), {
      askedAt,
      leaseMs,
      holder: seat === null ? 'nobody' : seat.lease === lease ? seat.term : 'another',
      isOpen: true,
      hears: this.hears(),
      othersHear: Math.max(0, ...[...listings].map(([other, hears]) => (other === lease ? 0 : hears))),
    });
    if (step !== 'hold') this.endRun(step === 'resign' ? 'it resigns' : 'it has lost the seat');
    else if (this.mayAct() && head.storeId !== (this.run?.store ?? head).storeId)
      this.endRun('etcd holds another topology');
    else if (this.run === null) launch(etcd, process, this.beginRun(seat!));
    if (step === 'resign') return yield* this.resign();
    const hears = this.hears();
    if (listings.get(lease) !== hears) yield* call(this.times.callMs, () => etcd.list(lease, hears));
    if (step !== 'claim') return;
    yield* call(this.times.callMs, () => etcd.claim(process.id, lease));
    this.looksAgain = true;
  }

  private *resign(): Task {
    const { etcd } = this.around;
    const { lease } = this;
    this.lease = 0;
    yield* call(this.times.callMs, () => etcd.revoke(lease));
  }

  private *renew(): Task {
    const { etcd } = this.around;
    const { lease } = this;
    if (lease !== 0 && (yield* call(this.times.callMs, () => etcd.renew(lease), true))) return;
    this.candidacy.forget();
    this.endRun('its lease has run out');
    const next = etcd.newId();
    this.lease = next;
    yield* call(this.times.callMs, () => etcd.grant(next));
  }

  private mayAct(): boolean {
    if (this.candidacy.term(this.around.process.now()) === this.run?.seat.term) return true;
    this.endRun('its lease was not renewed in time');
    return false;
  }

  private *beginRun(seat: SeatKey): Task {
    const { etcd, checks, process } = this.around;
    const run = { seat, store: null as TermStore | null };
    const isPresent = (): boolean => this.run === run;
    const mayAct = (): boolean => {
      if (!isPresent() || !this.mayAct()) return false;
      checks.acts(process, seat);
      return true;
    };
    this.run = run;
    try {
      const head = yield* call(this.times.storeCallMs, () => etcd.keys.head);
      const store = new TermStore(this.around, seat, head, (why) => isPresent() && this.endRun(why));
      if (!isPresent()) return;
      this.lastStore?.abandon();
      const state = yield* store.transact(() => {
        if (seat.term === this.lastTerm) etcd.moveHead();
        return etcd.topology.state();
      });
      if (!mayAct()) return;
      run.store = store;
      this.candidacy.began();
      this.note(seat.term === this.lastTerm ? 'begun again in its term' : 'begun', seat);
      this.lastTerm = seat.term;
      this.lastStore = store;
      const waitedMs = this.hearing.waited(process.now());
      this.desk.open({ store, state, term: seat.term, mayAct, ...(waitedMs && { waitedMs }) });
    } catch (error) {
      expected(error);
      if (!isPresent()) return;
      this.run = null;
      this.candidacy.failed(process.now(), etcd.leaseMs);
    }
  }

  private endRun(reason: string): void {
    const { run } = this;
    this.run = null;
    if (run?.store == null) return;
    this.note(`ended: ${reason}`, run.seat);
    this.desk.close();
  }

  private note(what: string, { router, term }: SeatKey): void {
    const { world } = this.around;
    world.count(`controller run ${what}`);
    world.trace(`${router}: term ${term}, run ${what}`);
  }
}
