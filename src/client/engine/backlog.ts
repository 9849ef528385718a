/**
 * Operations that wait in the client for their turn, because many are under way. They stand in lanes, by partition and kind, so that a
 * partition without a leader holds up no other, and a burst of writes neither a get nor the renewal of a lease. A lane has more under way while
 * answers come quickly, and less when they do not: a slow cluster is sent what it can answer in time. It sends nothing and reads no clock.
 * INVARIANT: operations of a lane begin in the order of their calls.
 * INVARIANT: only an answer in its lane gives more time to what has been waiting: without any, all of it ends within one request's time.
 */
import { partitionOf } from '../../common/hash.ts';
import { CLIENT_CALL_BYTES } from '../../common/limits.ts';
import type { Operation } from './operation.ts';

/** What a lane has under way, by `weightOf`: some 32 to 2,048 small operations, and one of any size. */
const ROOM_MIN = 32 * CLIENT_CALL_BYTES;
const ROOM_MAX = 2_048 * CLIENT_CALL_BYTES;
/** More partitions than these share the least room of so many. */
const LANES_USUAL = 16;
/** An answer is quick within this part of the operation's time, well before an attempt is given up. */
const QUICK_PART = 1 / 10;
/** ... and within this, ms: what passes the lanes, as a renewal does, waits as long in the cluster. */
const QUICK_MS_MAX = 1_000;

/** What a backlog needs of its engine. */
export interface BacklogHost {
  /** 0: not known yet. */
  partitions(): number;
  /** Whether a write waits for every voter. */
  isWhole(operation: Operation): boolean;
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
export class Lane {
  readonly waiting = new Set<Operation>();
  /** Kept, since a new iterator would step over every place that was given up. Never asked while none waits. */
  readonly turns: Iterator<Operation> = this.waiting.values();
  underWay = 0;
  room: number;
  answeredAt = Number.NEGATIVE_INFINITY;
  /** The time of none that waits is over before. */
  dueAt = Number.POSITIVE_INFINITY;

  constructor(room: number) {
    this.room = room;
  }

  /** When the time of one that waits is over, unless another answer comes. */
  deadlineOf({ deadline, spec: { patienceMs } }: Operation): number {
    return patienceMs ? Math.max(deadline, this.answeredAt + patienceMs) : deadline;
  }
}

/** The lanes of one client. */
export class Backlog {
  /** Operations that wait. */
  size = 0;
  /** Weight of those, and of those that have had their turn and not ended. */
  bytes = 0;
  readonly #host: BacklogHost;
  readonly #lanes = new Map<string, Lane>();
  #partitions = 0;

  constructor(host: BacklogHost) {
    this.#host = host;
  }

  get #roomMin(): number {
    return (ROOM_MIN * LANES_USUAL) / Math.max(LANES_USUAL, this.#partitions);
  }

  /** Returns what waits. */
  waiting(): Operation[] {
    return [...this.#lanes.values()].flatMap(({ waiting }) => [...waiting]);
  }

  /** Takes an operation, whose turn may be at once. */
  add(operation: Operation, now: number): void {
    this.#learnPartitions();
    this.size += 1;
    this.bytes += weightOf(operation);
    this.#advance(this.#place(operation), now);
  }

  /** An operation has ended. Unless the cluster has `answered` it, the next sweep gives its room away: what ends it may end others, too. */
  remove(operation: Operation, lane: Lane): void {
    this.bytes -= weightOf(operation);
    if (lane.waiting.delete(operation)) this.size -= 1;
    else lane.underWay -= weightOf(operation);
  }

  /** An operation was ended by an answer of the cluster. */
  answered(operation: Operation, lane: Lane, now: number): void {
    const { turnAt, deadline } = operation;
    const isQuick = now - turnAt <= Math.min(QUICK_MS_MAX, (deadline - turnAt) * QUICK_PART);
    if (!isQuick) lane.room = Math.max(this.#roomMin, lane.room - weightOf(operation) / 2);
    else if (lane.waiting.size > 0) lane.room = Math.min(ROOM_MAX, lane.room + weightOf(operation) / 2);
    lane.answeredAt = now;
    this.#advance(lane, now);
  }

  /** Ends what has waited too long, and begins what there is room for. */
  sweep(now: number): void {
    this.#learnPartitions();
    for (const [name, lane] of this.#lanes) {
      if (now >= lane.dueAt) this.#expire(lane, now);
      this.#advance(lane, now);
      if (lane.underWay === 0) this.#lanes.delete(name);
    }
  }

  #expire(lane: Lane, now: number): void {
    lane.dueAt = Number.POSITIVE_INFINITY;
    for (const operation of lane.waiting) {
      const deadline = lane.deadlineOf(operation);
      if (now >= deadline) this.#host.expire(operation);
      else lane.dueAt = Math.min(lane.dueAt, deadline);
    }
  }

  #advance(lane: Lane, now: number): void {
    while (lane.waiting.size > 0 && lane.underWay < lane.room) {
      const operation: Operation = lane.turns.next().value;
      operation.deadline = lane.deadlineOf(operation);
      if (now >= operation.deadline) {
        this.#host.expire(operation);
        continue;
      }
      lane.waiting.delete(operation);
      this.size -= 1;
      lane.underWay += weightOf(operation);
      operation.turnAt = now;
      this.#host.begin(operation, now);
    }
  }

  /** What was called before the first connection goes to the lanes of its partitions. */
  #learnPartitions(): void {
    if (this.#partitions === this.#host.partitions()) return;
    this.#partitions = this.#host.partitions();
    const waiting = this.waiting();
    for (const lane of this.#lanes.values()) lane.waiting.clear();
    for (const operation of waiting) this.#place(operation);
  }

  #place(operation: Operation): Lane {
    const name = this.#nameOf(operation);
    const lane = this.#lanes.get(name) ?? new Lane(this.#roomMin);
    this.#lanes.set(name, lane);
    lane.waiting.add(operation);
    lane.dueAt = Math.min(lane.dueAt, operation.deadline);
    operation.lane = lane;
    return lane;
  }

  #nameOf(operation: Operation): string {
    const { spec, range, isWrite } = operation;
    const partitions = this.#partitions;
    const partition = partitions === 0 ? -1 : (range?.partition ?? partitionOf(spec.key, partitions));
    const needs = isWrite ? this.#host.isWhole(operation) : spec.level;
    // Calls with a time of their own do not stand behind those that can wait, and renewals behind neither.
    return `${partition} ${needs} ${spec.patienceMs ? '' : spec.kind === 'touch'}`;
  }
}
