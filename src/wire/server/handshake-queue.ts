/**
 * Orders the TLS handshakes of a port. A handshake costs much more than accepting a connection, and Node.js accepts
 * only one connection in each turn of its event loop. When thousands of clients connect at once, they would therefore fill
 * the kernel's queue, where a node cannot overtake them. They wait here instead, and those that give up cost no handshake.
 * INVARIANT: a caller that offers HTTP/2, as nodes, routers, probes and administrative calls do, never waits.
 * INVARIANT: a waiting connection holds at most WAITING_BYTES_MAX, for at most WAITING_MS_MAX. The port's limit on connections
 * bounds their number.
 */
import type { Socket } from 'node:net';
import { HANDSHAKES_MAX, HELLO_TIMEOUT_MS } from '../../common/limits.ts';

/** The extension of a TLS ClientHello that offers only the application protocol `h2` (RFC 7301). */
const OFFERS_HTTP2 = Buffer.from('001000050003026832', 'hex');
/** The header ends with the record's length. */
const RECORD_HEADER_BYTES = 5;
/** A ClientHello is smaller. */
const WAITING_BYTES_MAX = 4_096;
const WAITING_MS_MAX = 2 * HELLO_TIMEOUT_MS;
/** While connections keep arriving, accepting them goes first for this many ms after each handshake. */
const ACCEPTING_MS = 4;
/** The pause between handshakes while many are unfinished. At this pace, none is closed for room before its timeout. */
const CROWDED_PAUSE_MS = Math.ceil((2 * HELLO_TIMEOUT_MS) / HANDSHAKES_MAX);

interface Waiter {
  readonly socket: Socket;
  start(): void;
}

/** The connections of one port whose handshake has not begun. */
export class HandshakeQueue {
  readonly #start: (socket: Socket) => void;
  readonly #countUnfinished: () => number;
  /** The newest is served first, because its caller has the most time left. */
  #waiters: Waiter[] = [];
  #closedCount = 0;
  #isScheduled = false;
  #hasAccepted = false;
  #servedAt = Number.NEGATIVE_INFINITY;

  /** `start` gets a paused socket, from which all received bytes can still be read. */
  constructor(start: (socket: Socket) => void, countUnfinished: () => number) {
    this.#countUnfinished = countUnfinished;
    this.#start = start;
  }

  /** Records that the port has accepted a connection, so that more may be waiting in the kernel. */
  noteAccepted(): void {
    this.#hasAccepted = this.#isScheduled;
  }

  /** Adds a connection whose first bytes have been read. */
  add(socket: Socket, first: Buffer): void {
    let received = first;
    let hasStarted = false;
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      start();
    };
    let timer: NodeJS.Timeout | undefined;
    const onClose = (): void => {
      clearTimeout(timer);
      this.#forgetClosed();
    };
    const start = (): void => {
      if (hasStarted) return;
      hasStarted = true;
      clearTimeout(timer);
      socket.off('data', onData).off('close', onClose).pause().unshift(received);
      this.#start(socket);
    };
    if (mustNotWait(received)) return start();
    // Reading goes on, so that a caller's departure is noticed.
    socket.on('data', onData).once('close', onClose);
    timer = setTimeout(() => socket.destroy(), WAITING_MS_MAX).unref();
    this.#waiters.push({ socket, start });
    this.#schedule();
  }

  #forgetClosed(): void {
    if (++this.#closedCount <= this.#waiters.length / 2) return;
    this.#waiters = this.#waiters.filter(({ socket }) => !socket.destroyed);
    this.#closedCount = 0;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiters.length === 0) return;
    this.#isScheduled = true;
    if (this.#countUnfinished() < HANDSHAKES_MAX / 2) setImmediate(() => this.#serveNext());
    else setTimeout(() => this.#serveNext(), CROWDED_PAUSE_MS);
  }

  #serveNext(): void {
    const yields = this.#hasAccepted && performance.now() - this.#servedAt < ACCEPTING_MS;
    this.#hasAccepted = false;
    this.#isScheduled = false;
    if (!yields) {
      while (this.#waiters.at(-1)?.socket.writable === false) this.#waiters.pop();
      this.#waiters.pop()?.start();
      // Node.js runs the first step of a handshake in a later tick.
      process.nextTick(() => {
        this.#servedAt = performance.now();
      });
    }
    this.#schedule();
  }
}

/** Only exactly one TLS record waits. Anything else falls under the limits on unauthenticated connections at once. */
function mustNotWait(received: Buffer): boolean {
  const { length } = received;
  const isOneRecord =
    length > RECORD_HEADER_BYTES && length === RECORD_HEADER_BYTES + received.readUInt16BE(3);
  return !isOneRecord || length > WAITING_BYTES_MAX || received.includes(OFFERS_HTTP2);
}
