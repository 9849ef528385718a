/**
 * A TCP proxy in the place of one network link: what dials it is connected to the target, and every byte goes through two
 * flows, one per direction, that can be cut, slowed and broken while they run. Flows belong to pairs of processes, not to
 * connections: the answers on a connection that B has dialled go through the same flow from A to B as A's own requests.
 * Like a network, a flow that is cut delivers nothing and loses nothing: what was sent before the connection ended arrives
 * after the heal. Ends of connections do not cross it either.
 * INVARIANT: bytes of one direction of one connection keep their order, whatever the delays are.
 * INVARIANT: a flow holds at most HELD_BYTES_MAX per connection; beyond that nothing is read, as behind a full window.
 * Not here: which processes there are, and which flows a split cuts (links.ts).
 */
import { createServer, connect as dial, type Server, type Socket } from 'node:net';
import type { Random } from '#src/common/random.ts';

/** How a flow is while nothing is wrong with it. */
export interface FlowShape {
  /** Nothing crosses it. */
  readonly cut: boolean;
  /** Time that every byte takes, ms, and by how much it may take more. */
  readonly delayMs: number;
  readonly jitterMs: number;
  /** 0: as fast as the machine is. */
  readonly bytesPerSecond: number;
  /** Nothing is read from the sender: its buffers fill up. */
  readonly readsPaused: boolean;
}

/** A flow that nothing is wrong with. */
export const HEALTHY_SHAPE: FlowShape = {
  cut: false,
  delayMs: 0,
  jitterMs: 0,
  bytesPerSecond: 0,
  readsPaused: false,
};

const QUEUED_BYTES_MAX = 1024 * 1024;

/** All bytes from one process to another, on however many connections. */
export class Flow {
  readonly from: string;
  readonly to: string;
  /** Bytes that have crossed it. */
  deliveredBytes = 0;
  /** Bytes that wait in it. */
  queuedBytes = 0;
  /** The longest time that bytes have taken, ms; its reader sets it back. */
  slowestMs = 0;
  #shape: FlowShape = HEALTHY_SHAPE;
  readonly #pumps = new Set<Pump>();
  readonly #random: Random;
  /** When the bytes that were taken last have gone out, by the bandwidth; performance.now(). */
  #busyUntil = 0;

  constructor(from: string, to: string, random: Random) {
    this.from = from;
    this.to = to;
    this.#random = random;
  }

  get shape(): FlowShape {
    return this.#shape;
  }

  /** Nothing is changed about it. */
  get isHealthy(): boolean {
    const { cut, delayMs, jitterMs, bytesPerSecond, readsPaused } = this.#shape;
    return !cut && !readsPaused && delayMs === 0 && jitterMs === 0 && bytesPerSecond === 0;
  }

  /** Changes some of its properties at once, for what is in it as well. */
  set(shape: Partial<FlowShape>): void {
    this.#shape = { ...this.#shape, ...shape };
    for (const pump of this.#pumps) pump.update();
  }

  /** When `bytes` that are taken at `now` arrive, if nothing is cut. */
  scheduleDelivery(now: number, bytes: number): number {
    const { delayMs, jitterMs, bytesPerSecond } = this.#shape;
    if (bytesPerSecond > 0)
      this.#busyUntil = Math.max(this.#busyUntil, now) + (bytes * 1_000) / bytesPerSecond;
    const sent = bytesPerSecond > 0 ? this.#busyUntil : now;
    return sent + delayMs + this.#random.next() * jitterMs;
  }

  /** One direction of a connection goes through it from now on. */
  addPump(source: Socket, sink: Socket): Pump {
    const pump = new Pump(this, source, sink, () => this.#pumps.delete(pump));
    this.#pumps.add(pump);
    return pump;
  }
}

/** Returns the bytes that have crossed any of these. */
export function sumDeliveredBytes(flows: readonly Flow[]): number {
  return flows.reduce((sum, { deliveredBytes: delivered }) => sum + delivered, 0);
}

/** One direction of one connection. */
class Pump {
  readonly #flow: Flow;
  readonly #source: Socket;
  readonly #sink: Socket;
  readonly #onEnd: () => void;
  readonly #queue: { readonly enqueuedAt: number; readonly at: number; readonly chunk: Buffer | null }[] = [];
  #queuedBytes = 0;
  #lastAt = 0;
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(flow: Flow, source: Socket, sink: Socket, onEnd: () => void) {
    this.#flow = flow;
    this.#source = source;
    this.#sink = sink;
    this.#onEnd = onEnd;
    source.on('data', (chunk: Buffer) => this.#enqueue(chunk));
    source.on('end', () => this.#enqueue(null));
    sink.on('drain', () => this.update());
    this.update();
  }

  #enqueue(chunk: Buffer | null): void {
    const now = performance.now();
    const bytes = chunk?.byteLength ?? 0;
    this.#lastAt = Math.max(this.#lastAt, this.#flow.scheduleDelivery(now, bytes));
    this.#queue.push({ enqueuedAt: now, at: this.#lastAt, chunk });
    this.#queuedBytes += bytes;
    this.#flow.queuedBytes += bytes;
    this.update();
  }

  /** Delivers what may be, and reads on if there is room. */
  update(): void {
    if (this.#isClosed) return;
    const { cut, readsPaused } = this.#flow.shape;
    if (!cut) this.#deliver();
    if (this.#isClosed) return;
    const full = readsPaused || this.#queuedBytes >= QUEUED_BYTES_MAX || this.#sink.writableNeedDrain;
    if (full) this.#source.pause();
    else this.#source.resume();
  }

  #deliver(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    const now = performance.now();
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      if (next.at > now) {
        this.#timer = setTimeout(() => this.update(), Math.max(1, next.at - now));
        return;
      }
      this.#queue.shift();
      if (next.chunk === null) {
        this.#sink.end();
        return this.end();
      }
      this.#queuedBytes -= next.chunk.byteLength;
      this.#flow.queuedBytes -= next.chunk.byteLength;
      this.#flow.deliveredBytes += next.chunk.byteLength;
      this.#flow.slowestMs = Math.max(this.#flow.slowestMs, now - next.enqueuedAt);
      this.#sink.write(next.chunk);
    }
  }

  /** Forgets what is in it. */
  end(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#flow.queuedBytes -= this.#queuedBytes;
    this.#queue.length = 0;
    this.#onEnd();
  }
}

/** One connection through a proxy. */
interface ProxiedConnection {
  readonly downstream: Socket;
  readonly upstream: Socket;
  readonly pumps: readonly Pump[];
  /** One side was told nothing of the end of the other. */
  halfOpen: boolean;
}

/** Stands where `target` is dialled from one process. */
export class LinkProxy {
  /** From who dials to the target, and back. */
  readonly forward: Flow;
  readonly backward: Flow;
  readonly #target: { readonly host: string; readonly port: number };
  readonly #pairs = new Set<ProxiedConnection>();
  readonly #server: Server;

  constructor(target: { readonly host: string; readonly port: number }, forward: Flow, backward: Flow) {
    this.#target = target;
    this.forward = forward;
    this.backward = backward;
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.accept(socket));
  }

  /** Connections that go through it. */
  get connections(): number {
    return this.#pairs.size;
  }

  /** Listens on a port of the loopback. Rejects with the error of the system. */
  listen(port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(port, '127.0.0.1', () => resolve());
    });
  }

  /** Takes a connection, also one that has come in elsewhere. */
  accept(downstream: Socket): void {
    // Both ends see it open, also while the flows are cut: nothing that is said on it arrives then. A network would not let it open either
    // (kernel-links.ts).
    const upstream = dial({ ...this.#target, allowHalfOpen: true, noDelay: true });
    const pumps = [this.forward.addPump(downstream, upstream), this.backward.addPump(upstream, downstream)];
    const pair: ProxiedConnection = { downstream, upstream, pumps, halfOpen: false };
    this.#pairs.add(pair);
    const handleClose = (socket: Socket, other: Socket): void => {
      if (pair.halfOpen) return;
      // A reset, or the end of both directions. What was cut off hears of it after the heal.
      if (!other.destroyed && socket.errored !== null) this.#destroyAfterHeal(pair);
      if (downstream.destroyed && upstream.destroyed) this.#drop(pair);
    };
    downstream.on('error', () => {});
    upstream.on('error', () => {});
    downstream.on('close', () => handleClose(downstream, upstream));
    upstream.on('close', () => handleClose(upstream, downstream));
  }

  #destroyAfterHeal(pair: ProxiedConnection): void {
    const attempt = (): void => {
      if (this.forward.shape.cut || this.backward.shape.cut) {
        setTimeout(attempt, 50).unref();
        return;
      }
      for (const socket of [pair.downstream, pair.upstream]) socket.destroy();
      this.#drop(pair);
    };
    attempt();
  }

  #drop(pair: ProxiedConnection): void {
    for (const pump of pair.pumps) pump.end();
    this.#pairs.delete(pair);
  }

  /** Resets all connections; both sides notice. Returns how many there were. */
  reset(): number {
    const pairs = [...this.#pairs];
    for (const pair of pairs) {
      pair.downstream.resetAndDestroy();
      pair.upstream.resetAndDestroy();
      this.#drop(pair);
    }
    return pairs.length;
  }

  /**
   * The target's side of all connections ends, and who has dialled is told nothing: as after a machine was replaced. What is
   * sent disappears. Returns how many there were.
   */
  makeHalfOpen(): number {
    const pairs = [...this.#pairs].filter((pair) => !pair.halfOpen);
    for (const pair of pairs) {
      pair.halfOpen = true;
      for (const pump of pair.pumps) pump.end();
      pair.upstream.resetAndDestroy();
      pair.downstream.removeAllListeners('data');
      pair.downstream.on('data', () => {});
      pair.downstream.resume();
    }
    return pairs.length;
  }

  /** Breaks what is half open, so that it is noticed. */
  resetHalfOpen(): void {
    for (const pair of [...this.#pairs]) {
      if (!pair.halfOpen) continue;
      pair.downstream.resetAndDestroy();
      this.#drop(pair);
    }
  }

  /** Ends everything. */
  close(): void {
    this.reset();
    this.#server.close();
  }
}
