/**
 * Holds the open connections of a port, and limits their number, so that they cannot use up the process's file
 * descriptors. A connection is *in use* while it carries an accepted stream or call, or checks the server's health. The
 * limits of slots.ts bound the number of those. At the limit, a new connection closes the one that has been unused longest.
 * INVARIANT: a new connection is never refused, because it may come from a node, a router, a probe or an administrator.
 * INVARIANT: a connection that is in use is never closed to make room.
 */
import { HEALTH_CONNECTIONS_MAX } from '../../common/limits.ts';

/** This many unused connections may always stay, so that a new one has time for its handshake. */
export const UNUSED_CONNECTIONS_MIN = 64;

/** The connections of one port, by the address of their peer. */
export class ConnectionTable<Connection> {
  readonly #max: number;
  readonly #close: (connection: Connection) => void;
  readonly #byPeer = new Map<string, Connection>();
  /** The number of uses of each open connection. */
  readonly #uses = new Map<Connection, number>();
  /** The connections without a use, in the order in which they became unused. */
  readonly #unused = new Set<Connection>();
  /** The connections that check health, oldest first, each with the function that ends that use. */
  readonly #probes = new Map<Connection, () => void>();

  /** `close` destroys a connection to make room. Its owner must still call `delete` afterwards. */
  constructor(max: number, close: (connection: Connection) => void) {
    this.#max = max;
    this.#close = close;
  }

  get size(): number {
    return this.#byPeer.size;
  }

  get(peer: string): Connection | undefined {
    return this.#byPeer.get(peer);
  }

  values(): Iterable<Connection> {
    return this.#byPeer.values();
  }

  add(peer: string, connection: Connection): void {
    while (this.#uses.size >= this.#max && this.#unused.size >= UNUSED_CONNECTIONS_MIN) {
      const [oldest] = this.#unused;
      this.#forget(oldest!);
      this.#close(oldest!);
    }
    this.#byPeer.set(peer, connection);
    this.#uses.set(connection, 0);
    this.#unused.add(connection);
  }

  delete(peer: string): void {
    const connection = this.#byPeer.get(peer);
    if (connection !== undefined) this.#forget(connection);
    this.#byPeer.delete(peer);
  }

  /** Marks a connection as in use, and returns the function that ends this use. Call that at most once. */
  use(peer: string): () => void {
    const connection = this.#byPeer.get(peer);
    if (connection === undefined) return () => {};
    this.#addUses(connection, 1);
    return () => this.#addUses(connection, -1);
  }

  /** Marks a connection as in use until it closes, or until HEALTH_CONNECTIONS_MAX newer ones check health. */
  useForProbes(peer: string): void {
    const connection = this.#byPeer.get(peer);
    if (connection === undefined || this.#probes.has(connection)) return;
    this.#probes.set(connection, this.use(peer));
    if (this.#probes.size <= HEALTH_CONNECTIONS_MAX) return;
    const [oldest, endUse] = this.#probes.entries().next().value!;
    this.#probes.delete(oldest);
    endUse();
  }

  #addUses(connection: Connection, change: 1 | -1): void {
    const uses = this.#uses.get(connection);
    if (uses === undefined) return;
    this.#uses.set(connection, uses + change);
    if (uses + change === 0) this.#unused.add(connection);
    else this.#unused.delete(connection);
  }

  #forget(connection: Connection): void {
    this.#uses.delete(connection);
    this.#unused.delete(connection);
    this.#probes.delete(connection);
  }
}
