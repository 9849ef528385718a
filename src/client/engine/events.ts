/**
 * Reports a client's connection, circuit and topology events through a typed event emitter and a logger. The
 * first two are also published on diagnostics channels shared by all clients (docs/reference/diagnostics-channels.md).
 * An `error` event without a listener never throws, because a problem with one connection should not
 * terminate the process.
 */
import { AsyncResource } from 'node:async_hooks';
import { type Channel, channel } from 'node:diagnostics_channel';
import { EventEmitter } from 'node:events';
import type { RingkeepError } from '../../common/errors.ts';
import { bindContext } from './async-context.ts';
import type { CircuitChange } from './circuits.ts';

/** A change of state in the circuit breaker (docs/reference/circuit-breaker.md). */
export interface CircuitEvent extends CircuitChange {
  /** The error of the partition's latest failed probe. Null if the circuit has closed. */
  readonly error: RingkeepError | null;
}

/** Events of a client and their arguments. */
export interface ClientEvents {
  /**
   * A connection was established to the router or node (`role`) with the id `nodeId` at `address`
   * (HOST:PORT).
   */
  connect: [{ readonly address: string; readonly role: 'router' | 'node'; readonly nodeId: string }];
  /** An established connection to `address` has ended. `error` gives the reason. */
  disconnect: [{ readonly address: string; readonly error: RingkeepError }];
  /** The client received a topology with this `revision` (direct mode only). Revisions only increase. */
  topology: [{ readonly revision: number }];
  /** The circuit of a partition has changed its state. Emitted only with the option `circuitBreaker`. */
  circuit: [CircuitEvent];
  /**
   * A connection could not be opened, or the cluster is not the one expected. Operations report their own
   * errors.
   */
  error: [RingkeepError];
}

/**
 * The subset of a pino logger that the client uses. Each call logs one event: `fields` holds its details, and
 * `message` is constant for each kind of event.
 */
export interface ClientLogger {
  /** Logs topology updates and the probes of open circuits; see {@link ClientLogger} for `fields` and `message`. */
  debug(fields: object, message: string): void;
  /** Logs established and lost connections, and closed circuits; see {@link ClientLogger} for `fields` and `message`. */
  info(fields: object, message: string): void;
  /** Logs failed connections, opened circuits, errors of consumers and mistakes of the application; see {@link ClientLogger} for `fields` and `message`. */
  warn(fields: object, message: string): void;
}

const connects = channel('ringkeep:connect');
const disconnects = channel('ringkeep:disconnect');
const circuits = channel('ringkeep:circuit');
const errors = channel('ringkeep:error');

/** Emits events and writes them to the logger. */
export class ClientReporter {
  readonly emitter = new EventEmitter<ClientEvents>();
  readonly #logger: ClientLogger | undefined;
  /**
   * The async context for connection events. A connection serves all callers, so its events must not be
   * attributed to the caller that happened to open it.
   */
  readonly #asyncResource = new AsyncResource('RingkeepClient');

  constructor(logger: ClientLogger | undefined) {
    const bind = (level: keyof ClientLogger): ClientLogger['warn'] =>
      bindContext((fields, message) => logger?.[level](fields, message));
    this.#logger = logger && { debug: bind('debug'), info: bind('info'), warn: bind('warn') };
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
    this.#logger?.debug({ revision }, 'topology updated');
    this.emitter.emit('topology', { revision });
  }

  circuitChanged(event: CircuitEvent): void {
    const { partition, state, previous, error } = event;
    const fields = { partition, code: error?.code, reason: error?.message };
    if (previous === 'closed') this.#logger?.warn(fields, 'circuit opened');
    else if (state === 'closed') this.#logger?.info({ partition }, 'circuit closed');
    else this.#logger?.debug(fields, state === 'open' ? 'circuit still open' : 'circuit half-open');
    this.#publish(circuits, event);
    this.emitter.emit('circuit', event);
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
