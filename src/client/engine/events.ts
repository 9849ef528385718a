/**
 * What a client tells besides its results: typed events, those of connections also on channels for all clients (docs/TRACING.md), and a logger.
 * An `error` event without a listener never throws, as trouble with one connection is not a reason to end a process.
 */
import { AsyncResource } from 'node:async_hooks';
import { type Channel, channel } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import type { RingkeepError } from '../../common/errors.ts';

/** Events of a client and their arguments. */
export interface ClientEvents {
  /** A session is open: with a `role`, at `address` (HOST:PORT), whose id is `nodeId`. */
  connect: [{ readonly address: string; readonly role: 'router' | 'node'; readonly nodeId: string }];
  /** A session with `address` that was open is over; `error` says why. */
  disconnect: [{ readonly address: string; readonly error: RingkeepError }];
  /** A topology was taken (direct mode): the one with this `revision`, which only grows. */
  topology: [{ readonly revision: number }];
  /**
   * A connection could not be opened, or the cluster is not the one expected. Operations report their own
   * errors.
   */
  error: [RingkeepError];
}

/** The part of a pino logger that is used. Each call is one event: `fields` with its details, and a `message` that is always the same. */
export interface ClientLogger {
  /** Takes topologies; see {@link ClientLogger} for `fields` and `message`. */
  debug(fields: object, message: string): void;
  /** Takes connections that are made, and lost; see {@link ClientLogger} for `fields` and `message`. */
  info(fields: object, message: string): void;
  /** Takes connections that fail; see {@link ClientLogger} for `fields` and `message`. */
  warn(fields: object, message: string): void;
}

const connects = channel('ringkeep:connect');
const disconnects = channel('ringkeep:disconnect');
const errors = channel('ringkeep:error');

/** Emits events and writes them to the logger. */
export class ClientReporter {
  readonly emitter = new EventEmitter<ClientEvents>();
  readonly #logger: ClientLogger | undefined;
  /** A connection serves all callers: its events are not those of the one that was the first to need it. */
  readonly #asyncResource = new AsyncResource('RingkeepClient');

  constructor(logger: ClientLogger | undefined) {
    this.#logger = logger;
  }

  connected(address: string, role: 'router' | 'node', nodeId: string): void {
    this.#logger?.info({ address, role, nodeId }, 'connected');
    const event = { address, role, nodeId };
    this.#publish(connects, event);
    this.emitter.emit('connect', event);
  }

  disconnected(address: string, error: RingkeepError): void {
    this.#logger?.info({ address, code: error.code }, 'disconnected');
    const event = { address, error };
    this.#publish(disconnects, event);
    this.emitter.emit('disconnect', event);
  }

  topologyUpdated(revision: number): void {
    this.#logger?.debug({ revision }, 'topology taken');
    this.emitter.emit('topology', { revision });
  }

  connectionFailed(address: string, error: RingkeepError): void {
    this.#logger?.warn({ address, code: error.code, reason: error.message }, 'connection failed');
    this.#publish(errors, { address, error });
    if (this.emitter.listenerCount('error') > 0) this.emitter.emit('error', error);
  }

  #publish(channel: Channel, event: object): void {
    if (channel.hasSubscribers) this.#asyncResource.runInAsyncScope(channel.publish, channel, event);
  }
}
