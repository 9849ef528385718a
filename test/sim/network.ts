/**
 * The simulated network: cuts between places, in-order connections that lose the messages in flight when they
 * break, and peer links that are either such streams or unordered datagrams (drop, duplicate, reorder). A
 * direction may have a limited bandwidth, which the messages of all its connections that state their size
 * share. A place is a name: a node id, a controller id or a client id. It carries values by reference:
 * senders copy.
 * INVARIANT: nothing crosses a cut direction; a stream delivers a prefix of the sent messages, in order, at
 * most once.
 */
import type { World } from './world.ts';

/** Delays and faults of all links; probabilities are per message, delays in ms. */
export interface NetworkProfile {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  /** The chance that a connection breaks, and loses the messages in flight. */
  readonly breakChance: number;
  /** Peers talk in datagrams: each may be lost, doubled or overtaken. */
  readonly datagrams: boolean;
  readonly dropChance: number;
  readonly duplicateChance: number;
}

/** One end of a connection. It receives messages and, once, the end of the connection. */
export interface ConnectionEnd<In> {
  message(message: In): void;
  closed(): void;
}

/** A direction with a limited bandwidth. */
export interface Bottleneck {
  readonly bytesPerMs: number;
  /** The time at which everything that was sent so far has been transmitted. */
  freeAt: number;
  /** The bytes of all messages that were sent in this direction. */
  bytes: number;
}

interface Pipe {
  readonly from: string;
  readonly to: string;
  readonly queue: { readonly at: number; readonly firstByteAt: number; readonly deliver: () => void }[];
  lastAt: number;
  stalledSince: number;
  pumping: boolean;
}

/** A cut-off connection breaks after this long, as keepalive would find it. */
const STALL_MS_MIN = 300;
const STALL_MS_MAX = 1_500;

/** How often a connection checks for a cut while a message is crossing a bottleneck, in ms. */
const CUT_POLL_MS = 50;

/** A connection between two places, `left` (which opened it) and `right`. */
export class Connection<ToRight, ToLeft> {
  open = true;
  private readonly network: Network;
  private readonly rightward: Pipe;
  private readonly leftward: Pipe;
  private readonly leftEnd: ConnectionEnd<ToLeft>;
  private readonly rightEnd: ConnectionEnd<ToRight>;

  constructor(
    network: Network,
    left: string,
    right: string,
    leftEnd: ConnectionEnd<ToLeft>,
    rightEnd: ConnectionEnd<ToRight>,
  ) {
    this.network = network;
    this.rightward = { from: left, to: right, queue: [], lastAt: 0, stalledSince: -1, pumping: false };
    this.leftward = { from: right, to: left, queue: [], lastAt: 0, stalledSince: -1, pumping: false };
    this.leftEnd = leftEnd;
    this.rightEnd = rightEnd;
  }

  /** Sends from left to right; lost when the connection is closed. */
  sendRight(message: ToRight, bytes = 0): void {
    this.push(this.rightward, bytes, () => this.rightEnd.message(message));
  }

  /** Sends from right to left; lost when the connection is closed. */
  sendLeft(message: ToLeft, bytes = 0): void {
    this.push(this.leftward, bytes, () => this.leftEnd.message(message));
  }

  /** True while the bytes of an incomplete message are arriving at the left end. */
  get isArrivingLeft(): boolean {
    const { from, to, queue } = this.leftward;
    return (
      queue.length > 0 && queue[0]!.firstByteAt <= this.network.world.now && !this.network.isCut(from, to)
    );
  }

  /** Breaks the connection. Messages in flight are lost, and each end notices after its own delay. */
  break(): void {
    if (!this.open) return;
    this.open = false;
    this.rightward.queue.length = 0;
    this.leftward.queue.length = 0;
    const world = this.network.world;
    world.schedule(world.between(0, 30), () => this.leftEnd.closed());
    world.schedule(world.between(0, 30), () => this.rightEnd.closed());
  }

  private push(pipe: Pipe, bytes: number, deliver: () => void): void {
    if (!this.open) return;
    const { world, profile } = this.network;
    if (world.chance(profile.breakChance)) {
      world.trace(`network: connection ${pipe.from} -> ${pipe.to} breaks`);
      this.break();
      return;
    }
    const delayMs = this.network.delay(pipe.from, pipe.to);
    const { startAt, endAt } = this.network.transmit(pipe.from, pipe.to, bytes);
    pipe.lastAt = Math.max(pipe.lastAt, endAt + delayMs);
    pipe.queue.push({ at: pipe.lastAt, firstByteAt: startAt + delayMs, deliver });
    this.schedulePump(pipe, pipe.lastAt - world.now);
  }

  private schedulePump(pipe: Pipe, delayMs: number): void {
    if (pipe.pumping) return;
    pipe.pumping = true;
    const isEarly = delayMs > CUT_POLL_MS && this.network.isLimited(pipe.from, pipe.to);
    this.network.world.schedule(isEarly ? CUT_POLL_MS : delayMs, () => {
      pipe.pumping = false;
      if (isEarly && !this.network.isCut(pipe.from, pipe.to)) this.schedulePump(pipe, delayMs - CUT_POLL_MS);
      else this.pump(pipe);
    });
  }

  private pump(pipe: Pipe): void {
    if (!this.open) return;
    const world: World = this.network.world;
    if (this.network.isCut(pipe.from, pipe.to)) {
      if (pipe.stalledSince < 0) pipe.stalledSince = world.now;
      if (world.now - pipe.stalledSince > world.between(STALL_MS_MIN, STALL_MS_MAX)) this.break();
      else this.schedulePump(pipe, 50);
      return;
    }
    pipe.stalledSince = -1;
    const head = pipe.queue[0];
    if (head === undefined) return;
    if (head.at - world.now > CUT_POLL_MS) return this.schedulePump(pipe, head.at - world.now);
    pipe.queue.shift();
    head.deliver();
    const next = pipe.queue[0];
    if (this.open && next !== undefined) this.schedulePump(pipe, next.at - world.now);
  }
}

/** Cuts and delays, shared by all connections and datagrams. */
export class Network {
  readonly world: World;
  profile: NetworkProfile;
  /** Cut directions, and how many cuts each is part of. */
  private readonly cuts = new Map<string, number>();
  private readonly bottlenecks = new Map<string, Bottleneck>();
  /** The additional delay of slow directions, in ms. */
  private readonly extraDelays = new Map<string, number>();

  constructor(world: World, profile: NetworkProfile) {
    this.world = world;
    this.profile = profile;
  }

  /** Draws one message's delay in ms: mostly short, now and then ten times as long. */
  delay(from: string, to: string): number {
    const { delayMsMin, delayMsMax } = this.profile;
    const base = this.world.between(delayMsMin, delayMsMax);
    const extraMs = this.extraDelays.size === 0 ? 0 : (this.extraDelays.get(`${from}>${to}`) ?? 0);
    return extraMs + (this.world.chance(0.01) ? base * 10 : base);
  }

  /** Adds `extraMs` to the delay of every later message from one place to another. 0 ends that. */
  slowDown(from: string, to: string, extraMs: number): void {
    if (extraMs > 0) this.extraDelays.set(`${from}>${to}`, extraMs);
    else this.extraDelays.delete(`${from}>${to}`);
  }

  /** Limits the bandwidth from one place to another from now on. */
  limit(from: string, to: string, megabitsPerSecond: number): Bottleneck {
    const bottleneck = { bytesPerMs: megabitsPerSecond * 125, freeAt: 0, bytes: 0 };
    this.bottlenecks.set(`${from}>${to}`, bottleneck);
    return bottleneck;
  }

  get hasBottlenecks(): boolean {
    return this.bottlenecks.size > 0;
  }

  /** True if the bandwidth between two places is limited in either direction. */
  isLimited(left: string, right: string): boolean {
    const { bottlenecks } = this;
    return (
      this.hasBottlenecks && (bottlenecks.has(`${left}>${right}`) || bottlenecks.has(`${right}>${left}`))
    );
  }

  /** Queues bytes behind all earlier ones of a direction, and returns when their transmission starts and ends. */
  transmit(from: string, to: string, bytes: number): { startAt: number; endAt: number } {
    const { now } = this.world;
    const bottleneck = bytes === 0 ? undefined : this.bottlenecks.get(`${from}>${to}`);
    if (bottleneck === undefined) return { startAt: now, endAt: now };
    const startAt = Math.max(now, bottleneck.freeAt);
    bottleneck.freeAt = startAt + bytes / bottleneck.bytesPerMs;
    bottleneck.bytes += bytes;
    return { startAt, endAt: bottleneck.freeAt };
  }

  isCut(from: string, to: string): boolean {
    return this.cuts.has(`${from}>${to}`);
  }

  /** Cuts the direction from one place to another; directions may be cut several times. */
  cut(from: string, to: string): void {
    const name = `${from}>${to}`;
    this.cuts.set(name, (this.cuts.get(name) ?? 0) + 1);
  }

  /** Ends one cut of a direction. */
  repair(from: string, to: string): void {
    const name = `${from}>${to}`;
    const left = (this.cuts.get(name) ?? 0) - 1;
    if (left > 0) this.cuts.set(name, left);
    else this.cuts.delete(name);
  }

  /** Ends all cuts and additional delays. */
  heal(): void {
    this.cuts.clear();
    this.extraDelays.clear();
  }

  /** True when neither direction is cut: a connection can be opened. */
  reachable(left: string, right: string): boolean {
    return !this.isCut(left, right) && !this.isCut(right, left);
  }

  /** Opens a connection at once; the caller has checked `reachable` and waited for the handshake's delay. */
  connect<ToRight, ToLeft>(
    left: string,
    right: string,
    leftEnd: ConnectionEnd<ToLeft>,
    rightEnd: ConnectionEnd<ToRight>,
  ): Connection<ToRight, ToLeft> {
    return new Connection(this, left, right, leftEnd, rightEnd);
  }

  /** Sends one datagram: it may be lost, doubled or overtaken. */
  datagram(from: string, to: string, deliver: () => void): void {
    const { world, profile } = this;
    const copies = world.chance(profile.dropChance) ? 0 : world.chance(profile.duplicateChance) ? 2 : 1;
    for (let copy = 0; copy < copies; copy += 1) {
      world.schedule(this.delay(from, to), () => {
        if (!this.isCut(from, to)) deliver();
      });
    }
  }
}
