/**
 * The outbox is the coalescing send queue of a stream. Items, such as requests or replies, that are pushed
 * during one event-loop callback, including its promise jobs, are sent as one message. With
 * `waitsForTurn`, so are those of a whole turn of the loop.
 * The outbox owns the queue, its limits and the byte count, and the caller composes
 * and writes the messages. Sending a message costs as much as many operations, so this batching is the source
 * of a stream's throughput. Items are sent in the order in which they were pushed. On a framed connection, plain
 * records (record-run.ts) take their place in that order.
 * INVARIANT: at most IN_TRANSPORT_MAX messages are pending in the transport (the socket or gRPC call). All
 * other items wait in the outbox and are counted.
 * INVARIANT: `bytes` counts the items that were pushed but not yet written by the transport, and `push`
 * refuses items beyond `bytesMax`.
 */
import { setImmediate } from 'node:timers';
import { RingkeepError } from '../../common/errors.ts';
import { ITEM_BYTES_MAX } from '../../common/limits.ts';
import type { RecordWriter } from './frames.ts';
import { RecordRun } from './record-run.ts';

/** A sender that packs several requests or replies into one message stops adding them at about this size. */
export const MESSAGE_BYTES_TARGET = 256 * 1024;
/** Number of items, such as requests or replies, that a sender packs into one message. */
const MESSAGE_ITEMS_TARGET = 2_048;

export interface OutboxOptions<T> {
  /** Upper estimate of an item's encoded bytes. */
  sizeOf(item: T): number;
  /**
   * Passes the items of one message to the transport, which calls `onWritten` once its flow control has let
   * the message through.
   */
  write(items: T[], onWritten: () => void): void;
  /**
   * Called after the transport has written a message, and its size has been subtracted from `Outbox.bytes`.
   */
  onMessageWritten?(): void;
  /**
   * Limit on unsent bytes, beyond which `push` refuses items. An empty outbox accepts an item even if it
   * exceeds the limit.
   */
  readonly bytesMax: number;
  /** Target size of one message in bytes. `messageItems` is the maximum number of items in one message. */
  readonly messageBytes?: number;
  readonly messageItems?: number;
  /** If true, items are queued but not sent until `Outbox.startSending` is called. */
  readonly held?: boolean;
  /**
   * If true, items wait until the event loop has read all sockets that are ready, so that items from different
   * connections share a message.
   */
  readonly waitsForTurn?: boolean | undefined;
}

/**
 * Maximum number of messages that were passed to the transport (the socket or gRPC call) but not yet written.
 * With two, the transport has the next message ready when it finishes one, while later items can still be
 * coalesced in the queue.
 */
const IN_TRANSPORT_MAX = 2;

/** The flushes that wait for the end of this turn of the event loop. They share one callback. */
let dueFlushes: (() => void)[] = [];

function flushAfterTurn(flush: () => void): void {
  if (dueFlushes.push(flush) === 1) setImmediate(runDueFlushes);
}

function runDueFlushes(): void {
  const flushes = dueFlushes;
  dueFlushes = [];
  for (const flush of flushes) flush();
}

/** The flushes that wait for the end of `sendAfter`. Null outside of it. */
let gatheredFlushes: (() => void)[] | null = null;

/**
 * Calls `produce`, and then sends what it has pushed into any outbox. That spares the tick that would otherwise follow the
 * current callback, and lets the caller send before it does other work.
 */
export function sendAfter<Argument>(produce: (argument: Argument) => void, argument: Argument): void {
  const outer = gatheredFlushes;
  const flushes: (() => void)[] = [];
  gatheredFlushes = flushes;
  try {
    produce(argument);
  } finally {
    gatheredFlushes = outer;
    for (const flush of flushes) flush();
  }
}

/** Queues items up to a byte limit, and writes them in as few messages as possible. */
export class Outbox<T> {
  /** The transport for plain records. Its owner sets it once the handshake has shown that the peer accepts them. */
  recordWriter: RecordWriter | null = null;
  readonly #options: OutboxOptions<T>;
  readonly #messageBytes: number;
  readonly #messageItems: number;
  #items: (T | RecordRun)[] = [];
  #sizes: number[] = [];
  /** The records that were pushed after all of `#items`. Further records are added to them. */
  #lastRun: RecordRun | null = null;
  /** A message of only records that is pending in the transport. This common case needs no callback of its own. */
  #sentRun: RecordRun | null = null;
  #bytes = 0;
  #inTransport = 0;
  #held: boolean;
  #scheduled = false;
  #flushing = false;
  #closed = false;

  constructor(options: OutboxOptions<T>) {
    this.#options = options;
    this.#messageBytes = options.messageBytes ?? MESSAGE_BYTES_TARGET;
    this.#messageItems = options.messageItems ?? MESSAGE_ITEMS_TARGET;
    this.#held = options.held ?? false;
  }

  /** The number of bytes that were pushed but not yet written by the transport. */
  get bytes(): number {
    return this.#bytes;
  }

  /** True while the transport takes no further message, so that a new item may wait as long as the receiver likes. */
  get isBlocked(): boolean {
    return this.#inTransport >= IN_TRANSPORT_MAX;
  }

  /**
   * Queues an item for the next message.
   * @returns false if the item was not queued, because the byte limit is reached or the outbox is closed
   * @throws RingkeepError MESSAGE_TOO_LARGE if the item alone exceeds the maximum message size
   */
  push(item: T): boolean {
    if (this.#closed) return false;
    const size = this.#options.sizeOf(item);
    if (!this.#hasRoomFor(size)) return false;
    this.#append(item, size);
    return true;
  }

  /** Works like `push` for a copy of the plain records in `[start, end)`. `recordWriter` must be set. */
  pushRecords(bytes: Buffer, start: number, end: number): boolean {
    const size = end - start;
    if (this.#closed || !this.#hasRoomFor(size)) return false;
    if (this.#lastRun?.hasRoomFor(size) === false) this.#endRun();
    this.#lastRun ??= new RecordRun(size);
    this.#lastRun.add(bytes, start, end);
    this.#bytes += size;
    this.#schedule();
    return true;
  }

  #hasRoomFor(size: number): boolean {
    if (size > ITEM_BYTES_MAX) {
      throw new RingkeepError('MESSAGE_TOO_LARGE', `${size} bytes do not fit into a message`);
    }
    return this.#bytes === 0 || this.#bytes + size <= this.#options.bytesMax;
  }

  #endRun(): void {
    if (this.#lastRun === null) return;
    this.#items.push(this.#lastRun);
    this.#sizes.push(this.#lastRun.recordBytes);
    this.#lastRun = null;
  }

  #hasQueued(): boolean {
    return this.#items.length > 0 || this.#lastRun !== null;
  }

  /**
   * Queues an item regardless of the byte limit. Only for items whose number is bounded in another way, such
   * as failures and final replies.
   */
  pushUnbounded(item: T): void {
    if (!this.#closed) this.#append(item, this.#options.sizeOf(item));
  }

  /**
   * Starts sending the queued items, if the outbox was created with the option `held`, which delays sending.
   */
  startSending(): void {
    this.#held = false;
    this.#schedule();
  }

  /**
   * Passes all queued items to the transport now, however many messages are already pending there. Used
   * before a stream is closed gracefully.
   */
  flushAll(): void {
    this.#held = false;
    while (this.#hasQueued()) this.#sendOne();
  }

  /** Discards all queued items and refuses later pushes. */
  close(): void {
    this.#closed = true;
    this.#items = [];
    this.#sizes = [];
    this.#lastRun = null;
    this.#bytes = 0;
  }

  #append(item: T, size: number): void {
    this.#endRun();
    this.#items.push(item);
    this.#sizes.push(size);
    this.#bytes += size;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#scheduled || this.#held || this.#inTransport >= IN_TRANSPORT_MAX) return;
    this.#scheduled = true;
    if (gatheredFlushes !== null) gatheredFlushes.push(this.#runScheduled);
    else if (this.#options.waitsForTurn === true) flushAfterTurn(this.#runScheduled);
    else process.nextTick(this.#runScheduled);
  }

  readonly #runScheduled = (): void => {
    this.#scheduled = false;
    this.#flush();
  };

  #flush(): void {
    // Guards against reentry, because a transport may call `onWritten` from inside `write`.
    if (this.#flushing) return;
    this.#flushing = true;
    while (!this.#held && this.#hasQueued() && this.#inTransport < IN_TRANSPORT_MAX) this.#sendOne();
    this.#flushing = false;
  }

  #sendOne(): void {
    const run = this.#lastRun;
    if (run === null || this.#items.length > 0 || this.#sentRun !== null) return this.#sendItems();
    this.#lastRun = null;
    this.#sentRun = run;
    this.#inTransport += 1;
    run.writeTo(this.recordWriter!, this.#onRunWritten);
  }

  readonly #onRunWritten = (): void => {
    const run = this.#sentRun!;
    this.#sentRun = null;
    run.release();
    this.#endMessage(run.recordBytes);
  };

  #sendItems(): void {
    this.#endRun();
    let count = 0;
    let bytes = 0;
    while (count < this.#items.length && count < this.#messageItems) {
      const size = this.#sizes[count] ?? 0;
      if (count > 0 && bytes + size > this.#messageBytes) break;
      bytes += size;
      count += 1;
    }
    let items: (T | RecordRun)[];
    if (count === this.#items.length) {
      items = this.#items;
      this.#items = [];
      this.#sizes = [];
    } else {
      items = this.#items.splice(0, count);
      this.#sizes.splice(0, count);
    }
    this.#inTransport += 1;
    let done = false;
    const onWritten = (): void => {
      if (done) return;
      done = true;
      this.#endMessage(bytes);
    };
    if (this.recordWriter !== null && items.some(isRun)) this.#writeMixed(items, onWritten);
    else this.#options.write(items as T[], onWritten);
  }

  /** Writes records, and the items between them, as separate frames in one system call. */
  #writeMixed(items: (T | RecordRun)[], onWritten: () => void): void {
    const writer = this.recordWriter!;
    const onLastWritten = (): void => {
      for (const item of items) if (isRun(item)) item.release();
      onWritten();
    };
    writer.cork();
    for (let start = 0, end = 1; start < items.length; start = end++) {
      const first = items[start];
      if (!isRun(first)) while (end < items.length && !isRun(items[end])) end += 1;
      const onPartWritten = end === items.length ? onLastWritten : ignore;
      if (isRun(first)) first.writeTo(writer, onPartWritten);
      else this.#options.write(items.slice(start, end) as T[], onPartWritten);
    }
    writer.uncork();
  }

  #endMessage(bytes: number): void {
    this.#inTransport -= 1;
    if (this.#closed) return;
    this.#bytes -= bytes;
    this.#flush();
    this.#options.onMessageWritten?.();
  }
}

function isRun(item: unknown): item is RecordRun {
  return item instanceof RecordRun;
}

function ignore(): void {}
