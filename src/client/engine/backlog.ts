/**
 * Queues operations in the client while too many are in flight. There are separate queues by partition and
 * kind, so a partition without a leader does not block the others, and a burst of writes does not delay gets
 * or lease renewals. A queue's in-flight capacity grows while replies are fast and shrinks while they are
 * slow, so a slow cluster receives only as much as it can answer in time. This file sends nothing and reads
 * no clock.
 * INVARIANT: the operations of one queue start in call order.
 * INVARIANT: only a reply to an operation of the same queue extends the deadlines of waiting operations.
 * Without replies, they all end within one request timeout.
 */

import { partitionOf } from '../../common/hash.ts';
import { CLIENT_CALL_BYTES } from '../../common/limits.ts';
import type { Operation } from './operation.ts';

/**
 * The bounds of a queue's in-flight capacity, measured by `weightOf`: about 32 to 2,048 small operations. One
 * operation of any size always fits.
 */
const CAPACITY_BYTES_MIN = 32 * CLIENT_CALL_BYTES;
const CAPACITY_BYTES_MAX = 2_048 * CLIENT_CALL_BYTES;
/**
 * With more partitions than this, the minimum capacity of this many queues is divided among all partitions.
 */
const QUEUES_TYPICAL = 16;
/**
 * A reply counts as fast if it arrives within this fraction of the operation's remaining time, well before an
 * attempt would time out.
 */
const FAST_REPLY_FRACTION = 1 / 10;
/**
 * A fast reply must also arrive within this many ms, because operations that skip the long queues, such as
 * lease renewals, see the same latency in the cluster.
 */
const FAST_REPLY_MS_MAX = 1_000;

/** The runner callbacks that the backlog needs. */
export interface BacklogHost {
  /** Returns the cluster's partition count, or 0 if it is not known yet. */
  partitions(): number;
  /** Whether a write waits for every voter. */
  waitsForAll(operation: Operation): boolean;
  /** Starts an operation that has left its queue. */
  begin(operation: Operation, now: number): void;
  /** Fails an operation whose deadline passed while it was queued. */
  expire(operation: Operation): void;
}

/** Returns the estimated memory that an operation holds, in bytes. */
export function weightOf({ bytes }: Operation): number {
  return CLIENT_CALL_BYTES + bytes;
}

/** A FIFO queue of operations that share one in-flight capacity. */
class Queue {
  readonly name: string;
  readonly waiting = new Set<Operation>();
  /**
   * A persistent iterator over `waiting`, because a new iterator would have to skip every deleted slot. It
   * must not be advanced while the set is empty, which would end it.
   */
  readonly cursor: Iterator<Operation> = this.waiting.values();
  inFlightBytes = 0;
  /** The weight in flight, in bytes, at which this queue stops starting operations. */
  capacityBytes: number;
  /** The time of the latest reply to an operation of this queue, in monotonic ms. */
  answeredAt = Number.NEGATIVE_INFINITY;
  /** A lower bound on the deadlines of the waiting operations. */
  earliestDeadline = Number.POSITIVE_INFINITY;

  constructor(name: string, capacityBytes: number) {
    this.name = name;
    this.capacityBytes = capacityBytes;
  }

  /** Returns the deadline of a waiting operation. Each reply in this queue extends a sliding deadline. */
  deadlineOf({ deadline, spec: { slidingMs } }: Operation): number {
    return slidingMs ? Math.max(deadline, this.answeredAt + slidingMs) : deadline;
  }
}

/** The queues of one client. */
export class Backlog {
  /** The number of waiting operations. */
  size = 0;
  /**
   * The total weight of the waiting operations and of those that have left a queue but not yet ended, in
   * bytes.
   */
  bytes = 0;
  readonly #host: BacklogHost;
  /** The queues by name. A queue is removed only during a sweep, when none of its operations is left. */
  readonly #queues = new Map<string, Queue>();
  #partitions = 0;
  /** The operations added since the last sweep. */
  #addedSinceSweep: Operation[] = [];
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(host: BacklogHost) {
    this.#host = host;
  }

  get #capacityBytesMin(): number {
    return (CAPACITY_BYTES_MIN * QUEUES_TYPICAL) / Math.max(QUEUES_TYPICAL, this.#partitions);
  }

  /** Returns all waiting operations. */
  waiting(): Operation[] {
    return [...this.#queues.values()].flatMap(({ waiting }) => [...waiting]);
  }

  /** Queues an operation. It starts immediately if its queue has capacity. */
  add(operation: Operation, now: number): void {
    this.#addedSinceSweep.push(operation);
    this.#repartition();
    this.size += 1;
    this.bytes += weightOf(operation);
    this.#advance(this.#enqueue(operation), now);
  }

  /**
   * Removes an operation that has ended. Unless `recordReply` follows, the freed capacity is not reused until
   * the next sweep, because whatever ended this operation may end others too.
   */
  remove(operation: Operation, name: string): void {
    const queue = this.#queues.get(name)!;
    this.bytes -= weightOf(operation);
    if (queue.waiting.delete(operation)) this.size -= 1;
    else queue.inFlightBytes -= weightOf(operation);
  }

  /**
   * Records that a reply from the cluster ended an operation. Adjusts the queue's capacity to the latency and
   * starts the next operations.
   */
  recordReply(operation: Operation, name: string, now: number): void {
    const queue = this.#queues.get(name)!;
    const { admittedAt: turnAt, deadline } = operation;
    const isFast = now - turnAt <= Math.min(FAST_REPLY_MS_MAX, (deadline - turnAt) * FAST_REPLY_FRACTION);
    if (!isFast)
      queue.capacityBytes = Math.max(this.#capacityBytesMin, queue.capacityBytes - weightOf(operation) / 2);
    else if (queue.waiting.size > 0)
      queue.capacityBytes = Math.min(CAPACITY_BYTES_MAX, queue.capacityBytes + weightOf(operation) / 2);
    queue.answeredAt = now;
    this.#advance(queue, now);
  }

  /** Expires the operations that have waited too long, and starts as many others as capacity allows. */
  sweep(now: number, inFlight: Iterable<Operation>): void {
    if (this.#addedSinceSweep.length > 0) {
      // Nothing is sent while the caller's synchronous loop submits a burst, which may take seconds. The
      // sliding timeouts of these calls therefore start now.
      for (const operation of [...inFlight, ...this.#addedSinceSweep]) {
        const { deadline, slidingMs } = operation.spec;
        if (slidingMs && deadline >= this.#sweptAt + slidingMs) operation.deadline = now + slidingMs;
      }
      this.#addedSinceSweep = [];
    }
    this.#sweptAt = now;
    this.#repartition();
    for (const [name, queue] of this.#queues) {
      if (now >= queue.earliestDeadline) this.#expire(queue, now);
      this.#advance(queue, now);
      if (queue.inFlightBytes === 0) this.#queues.delete(name);
    }
  }

  #expire(queue: Queue, now: number): void {
    queue.earliestDeadline = Number.POSITIVE_INFINITY;
    for (const operation of queue.waiting) {
      const deadline = queue.deadlineOf(operation);
      if (now >= deadline) this.#host.expire(operation);
      else queue.earliestDeadline = Math.min(queue.earliestDeadline, deadline);
    }
  }

  #advance(queue: Queue, now: number): void {
    while (queue.waiting.size > 0 && queue.inFlightBytes < queue.capacityBytes) {
      const operation: Operation = queue.cursor.next().value;
      operation.deadline = queue.deadlineOf(operation);
      if (now >= operation.deadline) {
        this.#host.expire(operation);
        continue;
      }
      queue.waiting.delete(operation);
      this.size -= 1;
      queue.inFlightBytes += weightOf(operation);
      operation.admittedAt = now;
      this.#host.begin(operation, now);
    }
  }

  /**
   * Moves the operations submitted before the first connection into the queues of their partitions, once the
   * partition count is known.
   */
  #repartition(): void {
    if (this.#partitions === this.#host.partitions()) return;
    this.#partitions = this.#host.partitions();
    const waiting = this.waiting();
    for (const queue of this.#queues.values()) queue.waiting.clear();
    for (const operation of waiting) this.#enqueue(operation);
  }

  #enqueue(operation: Operation): Queue {
    const name = this.#queueNameOf(operation);
    const queue = this.#queues.get(name) ?? new Queue(name, this.#capacityBytesMin);
    this.#queues.set(name, queue);
    queue.waiting.add(operation);
    queue.earliestDeadline = Math.min(queue.earliestDeadline, operation.deadline);
    operation.backlogQueue = queue.name;
    return queue;
  }

  #queueNameOf(operation: Operation): string {
    const { spec, range, isWrite } = operation;
    const partitions = this.#partitions;
    const partition = partitions === 0 ? -1 : (range?.partition ?? partitionOf(spec.key, partitions));
    const consistency = isWrite ? this.#host.waitsForAll(operation) : spec.level;
    // Calls with an explicit timeout are queued separately from those with a sliding deadline, and lease
    // renewals separately from both.
    return `${partition} ${consistency} ${spec.slidingMs ? '' : spec.kind === 'touch'}`;
  }
}
