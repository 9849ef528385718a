/**
 * Where the control streams of nodes arrive. While this router is the controller they are the controller's. While it stands by they
 * are only kept, so that it knows who is alive; when it takes over it ends them, and the nodes begin anew with all their reports.
 * INVARIANT: a stream belongs to one controller run or to none, for all of its life.
 */
import { isDeepStrictEqual } from 'node:util';
import { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord } from '../../common/topology.ts';
import type {
  AttachOpening,
  AttachSink,
  ControlHandler,
  ControlPush,
  Peer,
} from '../../wire/protocol/index.ts';
import type { Controller } from '../controller/index.ts';
import type { StoreState, TopologyStore } from '../store/index.ts';
import { ControllerCounts, ControllerShell, type ControllerShellOptions } from './controller-shell.ts';
import { NodeLiveness } from './node-liveness.ts';

/** What all its controller runs share. */
export interface ControlServiceOptions
  extends Pick<
    ControllerShellOptions,
    'routers' | 'known' | 'onTopology' | 'onDamage' | 'addresses' | 'onFatal' | 'log'
  > {
  makeController(): Controller;
}

/** By what right a router is the controller. */
export interface ControllerTerm {
  readonly store: TopologyStore;
  /** All of the store, as it is now. */
  readonly state: StoreState;
  /** 0: the store is embedded. */
  readonly term: number;
  /** Whether the right lasts; who says no closes the desk. */
  readonly mayAct: () => boolean;
}

/** The service Control of a router. */
export class ControlService implements ControlHandler {
  /** Of all its runs. */
  readonly counts = new ControllerCounts();
  readonly #options: ControlServiceOptions;
  /** The streams that are kept, each with the address of its node. */
  readonly #standbyStreams = new Map<ControlPush, { readonly id: string; readonly address: string }>();
  readonly #liveness = new NodeLiveness(performance.now());
  #routers: readonly RouterRecord[] = [];
  #active: { readonly shell: ControllerShell; readonly controllerTerm: ControllerTerm } | null = null;

  constructor(options: ControlServiceOptions) {
    this.#options = options;
  }

  /** The controller; null while this router stands by. */
  get shell(): ControllerShell | null {
    return this.#active?.controllerTerm.mayAct() ? this.#active.shell : null;
  }

  /** What nodes are welcomed with. */
  identity(): { storeId: string; term: number; standby: boolean } {
    if (this.shell === null) return { storeId: '', term: 0, standby: true };
    const { state, term } = this.#active!.controllerTerm;
    return { storeId: state.storeId, term, standby: false };
  }

  /** Returns how many nodes this router hears. */
  reachableNodes(): number {
    return this.#liveness.countReachable(performance.now());
  }

  /** Returns the nodes whose streams are kept. */
  standbyNodes(): { readonly id: string; readonly address: string }[] {
    return [...this.#standbyStreams.values()];
  }

  /** Says which routers the nodes are told of whose streams are kept: one that knows only this router has to find the controller. */
  advertiseRouters(routers: readonly RouterRecord[]): void {
    if (isDeepStrictEqual(routers, this.#routers)) return;
    this.#routers = routers;
    for (const push of this.#standbyStreams.keys()) push.send({ routers });
  }

  /** Becomes the controller. */
  open(controllerTerm: ControllerTerm): void {
    const { makeController, ...shared } = this.#options;
    const { store, state, mayAct } = controllerTerm;
    const shell = new ControllerShell({
      ...shared,
      controller: makeController(),
      store,
      storeId: state.storeId,
      mayAct,
      counts: this.counts,
    });
    this.#active = { shell, controllerTerm };
    const streams = [...this.#standbyStreams.keys()];
    this.#standbyStreams.clear();
    for (const push of streams)
      push.fail(new RingkeepError('UNAVAILABLE', 'this router is the controller now'));
    shell.start(state, this.#liveness.waitedMsByNode(performance.now()));
  }

  /** Stands by again. Idempotent. */
  close(): void {
    const active = this.#active;
    this.#active = null;
    active?.shell.stop();
  }

  /** @throws RingkeepError as `ControllerShell.onAttach` */
  onAttach(peer: Peer, opening: AttachOpening, push: ControlPush): AttachSink {
    const id = peer.hello.nodeId;
    const sink = this.shell?.onAttach(peer, opening, push);
    if (sink === undefined) {
      this.#standbyStreams.set(push, { id, address: opening.register.address });
      push.send({ routers: this.#routers });
    }
    this.#liveness.markSeen(id, performance.now());
    return {
      onMessage: (message) => {
        this.#liveness.markSeen(id, performance.now());
        sink?.onMessage(message);
      },
      onEnd: () => {
        this.#standbyStreams.delete(push);
        sink?.onEnd();
      },
    };
  }
}
