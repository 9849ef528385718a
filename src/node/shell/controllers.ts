/**
 * A node's streams to the routers, one of which is the controller: registers, sends heartbeats and reports, hands on
 * what the controller says. The node dials, so that a router needs no address of a node to reach it for control.
 * INVARIANT: every stream begins with all reports; later ones carry changes only.
 * INVARIANT: one topology store is obeyed at a time (followed-store.ts).
 */

import { RingkeepError } from '../../common/errors.ts';
import { HEARTBEAT_MS, TICK_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { grpcConnector, type Reconnecting, reconnecting } from '../../wire/dial/index.ts';
import type {
  AddressCheck,
  Attachment,
  ControllerMessage,
  Heartbeat,
  Hello,
  NodePart,
  Opening,
  Welcome,
} from '../../wire/protocol/index.ts';
import { FollowedStore } from './followed-store.ts';

export interface ControllerEvents {
  hello(): Hello;
  opening(): Opening;
  heartbeat(sequence: number): Heartbeat;
  /** Returns false to refuse: the router belongs to another cluster. */
  welcomed(welcome: Welcome): boolean;
  message(message: ControllerMessage): void;
  /** A router refused this node for good. */
  refused(error: RingkeepError): void;
}

/** What dialing again does not get over. */
const REFUSALS: ReadonlySet<string> = new Set(['WRONG_CLUSTER', 'WRONG_NODE', 'ROLLED_BACK']);

/** Keeps a stream to every router open. */
export class ControllerLinks {
  readonly #links: Reconnecting<Attachment>[];
  readonly #events: ControllerEvents;
  readonly #log: Log;
  readonly #followed = new FollowedStore();
  #sequence = 0;
  #sentAt = Number.NEGATIVE_INFINITY;

  constructor(routers: readonly string[], log: Log, events: ControllerEvents) {
    this.#events = events;
    this.#log = log;
    this.#links = routers.map((address) => reconnecting((signals) => this.#attach(address, signals)));
  }

  #attach(address: string, signals: { up(): void; down(): void }): Attachment {
    const hello = { ...this.#events.hello(), storeId: this.#followed.current(performance.now()) };
    let storeId = '';
    let follows = false;
    const attachment = grpcConnector.attachController(address, hello, this.#events.opening(), {
      onWelcome: (welcome) => {
        storeId = welcome.storeId;
        if (!this.#events.welcomed(welcome)) {
          const { clusterId } = welcome;
          this.#events.refused(
            new RingkeepError('WRONG_CLUSTER', `the router at ${address} leads ${clusterId}`),
          );
          attachment.close();
          return;
        }
        signals.up();
        this.#log.info('controller_attached', { router: address });
      },
      onMessage: (message) => {
        if (message.addressCheck !== null) return this.#addressChecked(address, message.addressCheck);
        if (!this.#followed.allows(storeId, performance.now())) {
          this.#log.error('second_router', { router: address, storeId });
          attachment.close();
          return;
        }
        if (message.topology !== null && !follows) {
          follows = true;
          this.#followed.joined(storeId);
        }
        this.#events.message(message);
      },
      onEnd: (error) => {
        if (follows) this.#followed.left(storeId, performance.now());
        this.#log.debug('controller_detached', { router: address, code: error.code });
        if (REFUSALS.has(error.code)) this.#events.refused(error);
        signals.down();
      },
    });
    return attachment;
  }

  /** Such a message carries nothing else. */
  #addressChecked(router: string, { address, trouble }: AddressCheck): void {
    if (trouble === '') this.#log.info('advertised_address_reached', { address, router });
    else this.#log.error('advertised_address_unreachable', { address, router, trouble });
  }

  /** Sends the regular heartbeats, with the node's ticks: with each of a node at rest. */
  tick(isResting: boolean): void {
    if (isResting || performance.now() - this.#sentAt >= HEARTBEAT_MS - TICK_MS / 2) this.heartbeat();
  }

  /** Sends a heartbeat now. */
  heartbeat(): void {
    this.#sentAt = performance.now();
    this.#sequence++;
    this.send({ heartbeat: this.#events.heartbeat(this.#sequence) });
  }

  /** Sends to every router that is attached. */
  send(part: NodePart): void {
    for (const link of this.#links) if (link.current?.ready === true) link.current.send(part);
  }

  get attached(): boolean {
    return this.#links.some((link) => link.current?.ready === true);
  }

  stop(): void {
    for (const link of this.#links) link.stop();
  }
}
