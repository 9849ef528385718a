/**
 * Where the control streams of nodes arrive. While this router is the controller they are the controller's. While it stands by they
 * are only kept, so that it knows who is alive; when it takes over it ends them, and the nodes begin anew with all their reports.
 * INVARIANT: a stream belongs to one controller run or to none, for all of its life.
 */
import { isDeepStrictEqual } from 'node:util';
import { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord } from '../../common/topology.ts';
import type { AttachSink, ControlHandler, ControlPush, Opening, Peer } from '../../wire/protocol/index.ts';
import type { Controller } from '../controller/index.ts';
import type { StoreState, TopologyStore } from '../store/index.ts';
import { ControllerCounts, ControllerShell, type ControllerShellOptions } from './controller-shell.ts';
import { Hearing } from './hearing.ts';

/** What all its controller runs share. */
export interface ControlDeskOptions
  extends Pick<
    ControllerShellOptions,
    'routers' | 'known' | 'onTopology' | 'onDamage' | 'addresses' | 'onFatal' | 'log'
  > {
  makeController(): Controller;
}

/** By what right a router is the controller. */
export interface Mandate {
  readonly store: TopologyStore;
  /** All of the store, as it is now. */
  readonly state: StoreState;
  /** 0: the store is embedded. */
  readonly term: number;
  /** Whether the right lasts; who says no closes the desk. */
  readonly mayAct: () => boolean;
}

/** The service Control of a router. */
export class ControlDesk implements ControlHandler {
  /** Of all its runs. */
  readonly counts = new ControllerCounts();
  readonly #options: ControlDeskOptions;
  /** The streams that are kept, each with the address of its node. */
  readonly #kept = new Map<ControlPush, { readonly id: string; readonly address: string }>();
  readonly #hearing = new Hearing(performance.now());
  #routers: readonly RouterRecord[] = [];
  #run: { readonly shell: ControllerShell; readonly mandate: Mandate } | null = null;

  constructor(options: ControlDeskOptions) {
    this.#options = options;
  }

  /** The controller; null while this router stands by. */
  get shell(): ControllerShell | null {
    return this.#run?.mandate.mayAct() ? this.#run.shell : null;
  }

  /** What nodes are welcomed with. */
  identity(): { storeId: string; term: number; standby: boolean } {
    if (this.shell === null) return { storeId: '', term: 0, standby: true };
    const { state, term } = this.#run!.mandate;
    return { storeId: state.storeId, term, standby: false };
  }

  /** Returns how many nodes this router hears. */
  hears(): number {
    return this.#hearing.count(performance.now());
  }

  /** Returns the nodes whose streams are kept. */
  kept(): { readonly id: string; readonly address: string }[] {
    return [...this.#kept.values()];
  }

  /** Says which routers the nodes are told of whose streams are kept: one that knows only this router has to find the controller. */
  refer(routers: readonly RouterRecord[]): void {
    if (isDeepStrictEqual(routers, this.#routers)) return;
    this.#routers = routers;
    for (const push of this.#kept.keys()) push.send({ routers });
  }

  /** Becomes the controller. */
  open(mandate: Mandate): void {
    const { makeController, ...shared } = this.#options;
    const { store, state, mayAct } = mandate;
    const shell = new ControllerShell({
      ...shared,
      controller: makeController(),
      store,
      storeId: state.storeId,
      mayAct,
      counts: this.counts,
    });
    this.#run = { shell, mandate };
    const kept = [...this.#kept.keys()];
    this.#kept.clear();
    for (const push of kept) push.fail(new RingkeepError('UNAVAILABLE', 'this router is the controller now'));
    shell.start(state, this.#hearing.waited(performance.now()));
  }

  /** Stands by again. Idempotent. */
  close(): void {
    const run = this.#run;
    this.#run = null;
    run?.shell.stop();
  }

  /** @throws RingkeepError as `ControllerShell.onAttach` */
  onAttach(peer: Peer, opening: Opening, push: ControlPush): AttachSink {
    const id = peer.hello.nodeId;
    const sink = this.shell?.onAttach(peer, opening, push);
    if (sink === undefined) {
      this.#kept.set(push, { id, address: opening.register.address });
      push.send({ routers: this.#routers });
    }
    this.#hearing.hear(id, performance.now());
    return {
      onMessage: (message) => {
        this.#hearing.hear(id, performance.now());
        sink?.onMessage(message);
      },
      onEnd: () => {
        this.#kept.delete(push);
        sink?.onEnd();
      },
    };
  }
}
