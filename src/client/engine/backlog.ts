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
const ROOM_MIN = 32 * CLIENT_CALL_BYTES;
const ROOM_MAX = 2_048 * CLIENT_CALL_BYTES;
/** More partitions than these share the least room of so many. */
const QUEUES_USUAL = 16;
/** An answer is quick within this part of the operation's time, well before an attempt is given up. */
const QUICK_PART = 1 / 10;
/** ... and within this, ms: what passes the queues, as a renewal does, waits as long in the cluster. */
const QUICK_MS_MAX = 1_000;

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
  readonly turns: Iterator<Operation> = this.waiting.values();
  inFlight = 0;
  room: number;
  answeredAt = Number.NEGATIVE_INFINITY;
  /** The time of none that waits is over before. */
  dueAt = Number.POSITIVE_INFINITY;

  constructor(name: string, room: number) {
    this.name = name;
    this.room = room;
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
  #newcomers: Operation[] = [];
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(host: BacklogHost) {
    this.#host = host;
  }

  get #roomMin(): number {
    return (ROOM_MIN * QUEUES_USUAL) / Math.max(QUEUES_USUAL, this.#partitions);
  }

  /** Returns what waits. */
  waiting(): Operation[] {
    return [...this.#queues.values()].flatMap(({ waiting }) => [...waiting]);
  }

  /** Takes an operation, whose turn may be at once. */
  add(operation: Operation, now: number): void {
    this.#newcomers.push(operation);
    this.#learnPartitions();
    this.size += 1;
    this.bytes += weightOf(operation);
    this.#advance(this.#place(operation), now);
  }

  /** An operation has ended. Unless the cluster has `answered` it, the next sweep gives its room away: what ends it may end others, too. */
  remove(operation: Operation, name: string): void {
    const queue = this.#queues.get(name)!;
    this.bytes -= weightOf(operation);
    if (queue.waiting.delete(operation)) this.size -= 1;
    else queue.inFlight -= weightOf(operation);
  }

  /** An operation was ended by an answer of the cluster. */
  answered(operation: Operation, name: string, now: number): void {
    const queue = this.#queues.get(name)!;
    const { turnAt, deadline } = operation;
    const isQuick = now - turnAt <= Math.min(QUICK_MS_MAX, (deadline - turnAt) * QUICK_PART);
    if (!isQuick) queue.room = Math.max(this.#roomMin, queue.room - weightOf(operation) / 2);
    else if (queue.waiting.size > 0) queue.room = Math.min(ROOM_MAX, queue.room + weightOf(operation) / 2);
    queue.answeredAt = now;
    this.#advance(queue, now);
  }

  /** Ends what has waited too long, and begins what there is room for. */
  sweep(now: number, inFlight: Iterable<Operation>): void {
    if (this.#newcomers.length > 0) {
      // Nothing is sent while the caller's loop makes a burst, which may take seconds: the time of its calls begins behind it.
      for (const operation of [...inFlight, ...this.#newcomers]) {
        const { deadline, slidingMs } = operation.spec;
        if (slidingMs && deadline >= this.#sweptAt + slidingMs) operation.deadline = now + slidingMs;
      }
      this.#newcomers = [];
    }
    this.#sweptAt = now;
    this.#learnPartitions();
    for (const [name, queue] of this.#queues) {
      if (now >= queue.dueAt) this.#expire(queue, now);
      this.#advance(queue, now);
      if (queue.inFlight === 0) this.#queues.delete(name);
    }
  }

  #expire(queue: Queue, now: number): void {
    queue.dueAt = Number.POSITIVE_INFINITY;
    for (const operation of queue.waiting) {
      const deadline = queue.deadlineOf(operation);
      if (now >= deadline) this.#host.expire(operation);
      else queue.dueAt = Math.min(queue.dueAt, deadline);
    }
  }

  #advance(queue: Queue, now: number): void {
    while (queue.waiting.size > 0 && queue.inFlight < queue.room) {
      const operation: Operation = queue.turns.next().value;
      operation.deadline = queue.deadlineOf(operation);
      if (now >= operation.deadline) {
        this.#host.expire(operation);
        continue;
      }
      queue.waiting.delete(operation);
      this.size -= 1;
      queue.inFlight += weightOf(operation);
      operation.turnAt = now;
      this.#host.begin(operation, now);
    }
  }

  /** What was called before the first connection goes to the queues of its partitions. */
  #learnPartitions(): void {
    if (this.#partitions === this.#host.partitions()) return;
    this.#partitions = this.#host.partitions();
    const waiting = this.waiting();
    for (const queue of this.#queues.values()) queue.waiting.clear();
    for (const operation of waiting) this.#place(operation);
  }

  #place(operation: Operation): Queue {
    const name = this.#nameOf(operation);
    const queue = this.#queues.get(name) ?? new Queue(name, this.#roomMin);
    this.#queues.set(name, queue);
    queue.waiting.add(operation);
    queue.dueAt = Math.min(queue.dueAt, operation.deadline);
    operation.queue = queue.name;
    return queue;
  }

  #nameOf(operation: Operation): string {
    const { spec, range, isWrite } = operation;
    const partitions = this.#partitions;
    const partition = partitions === 0 ? -1 : (range?.partition ?? partitionOf(spec.key, partitions));
    const needs = isWrite ? this.#host.waitsForAll(operation) : spec.level;
    // Calls with a time of their own do not stand behind those that can wait, and renewals behind neither.
    return `${partition} ${needs} ${spec.slidingMs ? '' : spec.kind === 'touch'}`;
  }
}
