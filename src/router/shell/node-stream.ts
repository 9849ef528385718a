/**
 * One node's control stream as the controller's shell sees it: what the node last said, and what it is behind with.
 * INVARIANT: Seals and Prepares go only to a node that has been sent every topology before them, or a newer full one;
 * what cannot be sent now is dropped, since the controller core repeats it.
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { Topology } from '../../common/topology.ts';
import type {
  AttachOpening,
  ControlPush,
  Heartbeat,
  Hello,
  NodeMessage,
  Peer,
  Prepare,
  ReplicaFigures,
  ReplicaReport,
  Seal,
} from '../../wire/protocol/index.ts';
import type { NodeAttachment } from '../controller/index.ts';

/** From the first message of a node to the end of its stream. */
export class NodeStream {
  readonly id: string;
  readonly hello: Hello;
  heartbeat: Heartbeat | null = null;
  /** Of its replicas, by partition, as it has told them last. */
  replicaStats: ReadonlyMap<number, ReplicaFigures> = new Map();
  /** Monotonic ms of the last message. */
  lastSeenAt: number;
  readonly #opening: AttachOpening;
  readonly #push: ControlPush;
  readonly #reports = new Map<string, ReplicaReport>();
  /** Has been sent a full topology and every change since. */
  #synced = false;

  constructor(peer: Peer, opening: AttachOpening, push: ControlPush, now: number) {
    this.id = peer.hello.nodeId;
    this.hello = peer.hello;
    this.lastSeenAt = now;
    this.#opening = opening;
    this.#push = push;
    for (const report of opening.reports) this.#storeReport(report);
  }

  /** What the controller core is told when the node comes. */
  attachment(): NodeAttachment {
    const { incarnation, boot, clusterId, protocolMax: protocol } = this.hello;
    const { register, topology: knownTopology } = this.#opening;
    const reports = [...this.#reports.values()];
    return { incarnation, boot, protocol, register, clusterId, reports, knownTopology };
  }

  /** The newest report of a replica, if there is one. */
  report(partition: number, replica: string): ReplicaReport | undefined {
    return this.#reports.get(`${partition}/${replica}`);
  }

  /** Remembers what the node says. */
  onMessage(message: NodeMessage, now: number): void {
    this.lastSeenAt = now;
    const { heartbeat } = message;
    if (heartbeat !== null) {
      this.heartbeat = heartbeat;
      if (heartbeat.figures.length > 0)
        this.replicaStats = new Map(heartbeat.figures.map((stats) => [stats.partition, stats]));
    }
    for (const report of message.reports) this.#storeReport(report);
  }

  /** Sends a change; the full topology instead while the node is behind. */
  sendTopology(change: Topology, full: () => Topology): void {
    this.#synced = this.#push.send({ topology: this.#synced ? change : full() });
  }

  /** Sends the full topology if the node is behind. */
  sync(full: () => Topology): void {
    if (!this.#synced) this.#synced = this.#push.send({ topology: full() });
  }

  sendCommands(seals: Seal[], prepares: Prepare[]): void {
    if (this.#synced) this.#push.send({ seals, prepares });
  }

  fail(error: RingkeepError): void {
    this.#push.fail(error);
  }

  #storeReport(report: ReplicaReport): void {
    this.#reports.set(`${report.partition}/${report.replica}`, report);
  }
}
