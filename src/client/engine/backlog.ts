/**
 * Operations that wait in the client for their turn, because many are under way. They stand in queues, by partition and kind, so that a
 * partition without a leader holds up no other, and a burst of writes neither a get nor the renewal of a lease. A queue has more under way while
 * answers come quickly, and less when they do not: a slow cluster is sent what it can answer in time. It sends nothing and reads no clock.
 * INVARIANT: operations of a queue begin in the order of their calls.
 * INVARIANT: only an answer in its queue gives more time to what has been waiting: without any, all of it ends within one request's time.
 */

import { partitionOf } from '../../common/hash.ts';
import { CLIENT_CALL_BYTES } from '../../common/limits.ts';
import type { Operation } from './operation.ts';

/** What a queue has under way, by `weightOf`: some 32 to 2,048 small operations, and one of any size. */
const CAPACITY_BYTES_MIN = 32 * CLIENT_CALL_BYTES;
const CAPACITY_BYTES_MAX = 2_048 * CLIENT_CALL_BYTES;
/** More partitions than these share the least room of so many. */
const QUEUES_TYPICAL = 16;
/** An answer is quick within this part of the operation's time, well before an attempt is given up. */
const FAST_REPLY_FRACTION = 1 / 10;
/** ... and within this, ms: what passes the queues, as a renewal does, waits as long in the cluster. */
const FAST_REPLY_MS_MAX = 1_000;

/** What a backlog needs of its runner. */
export interface BacklogHost {
  /** 0: not known yet. */
  partitions(): number;
  /** Whether a write waits for every voter. */
  waitsForAll(operation: Operation): boolean;
  /** Its turn has come. */
  begin(operation: Operation, now: number): void;
  /** Its time is over. */
  expire(operation: Operation): void;
}

/** Returns the memory that an operation holds, about, bytes. */
export function weightOf({ bytes }: Operation): number {
  return CLIENT_CALL_BYTES + bytes;
}

/** Operations that take turns with each other. */
class Queue {
  readonly name: string;
  readonly waiting = new Set<Operation>();
  /** Kept, since a new iterator would step over every place that was given up. Never asked while none waits. */
  readonly cursor: Iterator<Operation> = this.waiting.values();
  inFlightBytes = 0;
  capacityBytes: number;
  answeredAt = Number.NEGATIVE_INFINITY;
  /** The time of none that waits is over before. */
  earliestDeadline = Number.POSITIVE_INFINITY;

  constructor(name: string, capacityBytes: number) {
    this.name = name;
    this.capacityBytes = capacityBytes;
  }

  /** When the time of one that waits is over, unless another answer comes. */
  deadlineOf({ deadline, spec: { slidingMs } }: Operation): number {
    return slidingMs ? Math.max(deadline, this.answeredAt + slidingMs) : deadline;
  }
}

/** The queues of one client. */
export class Backlog {
  /** Operations that wait. */
  size = 0;
  /** Weight of those, and of those that have had their turn and not ended. */
  bytes = 0;
  readonly #host: BacklogHost;
  /** One goes only in a sweep, when none of its operations is left. */
  readonly #queues = new Map<string, Queue>();
  #partitions = 0;
  /** Came since the last sweep. */
  #addedSinceSweep: Operation[] = [];
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(host: BacklogHost) {
    this.#host = host;
  }

  get #capacityBytesMin(): number {
    return (CAPACITY_BYTES_MIN * QUEUES_TYPICAL) / Math.max(QUEUES_TYPICAL, this.#partitions);
  }

  /** Returns what waits. */
  waiting(): Operation[] {
    return [...this.#queues.values()].flatMap(({ waiting }) => [...waiting]);
  }

  /** Takes an operation, whose turn may be at once. */
  add(operation: Operation, now: number): void {
    this.#addedSinceSweep.push(operation);
    this.#repartition();
    this.size += 1;
    this.bytes += weightOf(operation);
    this.#advance(this.#enqueue(operation), now);
  }

  /** An operation has ended. Unless the cluster has `answered` it, the next sweep gives its room away: what ends it may end others, too. */
  remove(operation: Operation, name: string): void {
    const queue = this.#queues.get(name)!;
    this.bytes -= weightOf(operation);
    if (queue.waiting.delete(operation)) this.size -= 1;
    else queue.inFlightBytes -= weightOf(operation);
  }

  /** An operation was ended by an answer of the cluster. */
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

  /** Ends what has waited too long, and begins what there is room for. */
  sweep(now: number, inFlight: Iterable<Operation>): void {
    if (this.#addedSinceSweep.length > 0) {
      // Nothing is sent while the caller's loop makes a burst, which may take seconds: the time of its calls begins behind it.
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

  /** What was called before the first connection goes to the queues of its partitions. */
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
    // Calls with a time of their own do not stand behind those that can wait, and renewals behind neither.
    return `${partition} ${consistency} ${spec.slidingMs ? '' : spec.kind === 'touch'}`;
  }
}
