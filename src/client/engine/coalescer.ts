/**
 * Runs: plain calls for one partition that go as one request. A run of puts and deletes is one batch under one sequence, so it is one log
 * entry, and is retried and deduplicated like any write. A run of gets shares a round of confirmations.
 * This file groups the calls; coalesced-requests.ts handles the replies and failures of the requests.
 * INVARIANT: no key comes twice in a run, and gathered writes of one partition and keyspace leave in the order of their calls.
 */
import { hashOfKey } from '../../common/bytes.ts';
import type { Clock } from '../../common/clock.ts';
import { COALESCED_BYTES_TARGET, COALESCED_OPERATIONS_MAX } from '../../common/limits.ts';
import { createSpec, throwUnexpectedReply } from '../calls/index.ts';
import { Operation } from './operation.ts';

/** The deadlines of a run's calls lie within this, ms; it has the last of them. */
const DEADLINE_SPREAD_MS = 10;
/** Longer values gain nothing by company. */
const VALUE_BYTES_SMALL = 4 * 1024;
/** The length of the next value is guessed from the last sixteen or so. */
const VALUE_SIZE_EWMA_WEIGHT = 1 / 16;
/** With fewer calls than this under way on a lane, nothing waits for their answers; with more, at most so long, ms. */
const LINGER_LOAD_MIN = 8;
const LINGER_MS_MAX = 3;
/** A partition whose leader knows no runs is sent none for so long, ms. */
const DISABLED_MS = 5_000;

/** What gathering knows of a lane. */
interface PipelineLoad {
  readonly load: number;
}

/** Calls that will be one request. */
class Group {
  readonly calls: Operation[] = [];
  /** Hashes: two keys with the same one only go apart. */
  readonly #keys = new Set<number>();
  #bytes = 0;

  /** Takes a plain call of its partition, keyspace and kind, unless that has to go apart. */
  tryAdd(call: Operation): boolean {
    const { spec, deadline } = this.calls[0] ?? call;
    const { ack, session, signal, slidingMs, key } = call.spec;
    if (ack !== spec.ack || session !== spec.session || signal !== spec.signal) return false;
    if (slidingMs !== spec.slidingMs || Math.abs(call.deadline - deadline) > DEADLINE_SPREAD_MS / 2)
      return false;
    if (this.calls.length === COALESCED_OPERATIONS_MAX || this.#bytes >= COALESCED_BYTES_TARGET) return false;
    if (this.#keys.add(hashOfKey(key) >> 1).size === this.calls.length) return false;
    this.calls.push(call);
    this.#bytes += call.bytes;
    return true;
  }
}

/** What waits for one lane. */
interface PendingFlush {
  calls: number;
  /** In the order in which they will leave. */
  readonly requests: Operation[][];
  /** Those that take more, by keyspace, and by twice the partition, plus 1 for writes. */
  readonly open: Map<string, Map<number, Group>>;
  stopTimer: (() => void) | null;
}

/**
 * Gathers calls until the end of the turn, and beyond it while their lane has more under way than waits: else what each answer sets free
 * would be spread over all partitions at once, and runs would get ever shorter. Each lane has its own gate, so a dead node holds up no other.
 */
export class Coalescer {
  /** Nothing waits. */
  isEmpty = true;
  readonly #clock: Clock;
  readonly #send: (operation: Operation) => void;
  readonly #pending = new Map<PipelineLoad, PendingFlush>();
  readonly #disabledUntil = new Map<number, number>();
  #valueBytes = 0;
  #isFlushScheduled = false;

  /** `send` is given each run, and each call that goes alone. */
  constructor(clock: Clock, send: (operation: Operation) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /** Takes a write or a get that was never sent, for the lane to its leader. */
  add(call: Operation, pipeline: PipelineLoad, now: number): void {
    let pending = this.#pending.get(pipeline);
    if (pending === undefined) {
      pending = { calls: 0, requests: [], open: new Map(), stopTimer: null };
      this.#pending.set(pipeline, pending);
      this.isEmpty = false;
    }
    call.state = 'coalescing';
    pending.calls += 1;
    this.scheduleFlush();
    const { keyspace } = call.spec;
    if (!pending.open.has(keyspace)) pending.open.set(keyspace, new Map());
    const open = pending.open.get(keyspace)!;
    const slot = call.partition * 2 + Number(call.isWrite);
    if (!this.#canCoalesce(call, now)) {
      if (call.isWrite) open.delete(slot);
      pending.requests.push([call]);
    } else if (!open.get(slot)?.tryAdd(call)) {
      const group = new Group();
      group.tryAdd(call);
      open.set(slot, group);
      pending.requests.push(group.calls);
    }
  }

  #canCoalesce({ spec, bytes, trace, partition }: Operation, now: number): boolean {
    if (trace !== null || now < (this.#disabledUntil.get(partition) ?? now)) return false;
    if (spec.kind === 'get') return this.#valueBytes <= VALUE_BYTES_SMALL;
    if (spec.condition !== null || spec.idempotencyKey.length > 0) return false;
    return (spec.kind === 'put' || spec.kind === 'delete') && bytes <= VALUE_BYTES_SMALL;
  }

  waiting(): Operation[] {
    return [...this.#pending.values()].flatMap(({ requests }) => requests.flat().filter(isCoalescing));
  }

  /** A get was answered with so many bytes. */
  recordValueSize(bytes: number): void {
    this.#valueBytes += (bytes - this.#valueBytes) * VALUE_SIZE_EWMA_WEIGHT;
  }

  /** The leader of a partition speaks an earlier protocol. */
  disableFor(partition: number, now: number): void {
    this.#disabledUntil.set(partition, now + DISABLED_MS);
  }

  /** A gate may have opened: sees to it at the end of the turn. */
  scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#clock.soon(() => {
      this.#isFlushScheduled = false;
      for (const [pipeline, pending] of this.#pending) {
        if (pipeline.load < LINGER_LOAD_MIN || pending.calls >= pipeline.load) this.#flush(pipeline, pending);
        else pending.stopTimer ??= this.#clock.after(LINGER_MS_MAX, () => this.#flush(pipeline, pending));
      }
    });
  }

  #flush(pipeline: PipelineLoad, pending: PendingFlush): void {
    pending.stopTimer?.();
    pending.open.clear();
    this.#pending.delete(pipeline);
    this.isEmpty = this.#pending.size === 0;
    for (const grouped of pending.requests.splice(0)) {
      const calls = grouped.filter(isCoalescing);
      if (calls.length > 0) this.#send(calls.length === 1 ? calls[0]! : createCoalescedRequest(calls));
    }
  }
}

/** False once its caller has given it up. */
function isCoalescing({ state }: Operation): boolean {
  return state === 'coalescing';
}

function createCoalescedRequest(calls: readonly Operation[]): Operation {
  const { spec: first, isWrite, partition } = calls[0]!;
  const spec = createSpec(
    isWrite ? 'batch' : 'gets',
    throwUnexpectedReply,
    first.keyspace,
    first.key,
    first.deadline,
  );
  spec.ack = first.ack;
  spec.session = first.session;
  spec.signal = first.signal;
  spec.slidingMs = first.slidingMs;
  const coalesced = new Operation(spec);
  coalesced.partition = partition;
  coalesced.coalescing = { members: calls, probeCount: 0 };
  for (const call of calls) {
    call.state = 'coalesced';
    call.coalescedInto = coalesced;
    coalesced.deadline = Math.max(coalesced.deadline, call.deadline);
  }
  return coalesced;
}
