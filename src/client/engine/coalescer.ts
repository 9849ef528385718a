/**
 * Groups simple calls for the same partition into coalesced requests. Coalesced puts and deletes form one
 * batch under one sequence number, so they become one log entry and are retried and deduplicated like any
 * write. Coalesced gets share one round of leadership confirmation. coalesced-requests.ts handles the replies
 * and failures of these requests.
 * INVARIANT: no key appears twice in a coalesced request, and the writes of one partition and keyspace leave
 * the coalescer in call order.
 */
import { hashOfKey } from '../../common/bytes.ts';
import type { Clock } from '../../common/clock.ts';
import { COALESCED_BYTES_TARGET, COALESCED_OPERATIONS_MAX } from '../../common/limits.ts';
import { createSpec, throwUnexpectedReply } from '../calls/index.ts';
import { Operation } from './operation.ts';
import { traceCoalesced } from './tracing.ts';

/**
 * The maximum difference between the deadlines of calls in one coalesced request, in ms. The request uses the
 * latest deadline.
 */
const DEADLINE_SPREAD_MS = 10;
/** Values larger than this many bytes are not coalesced, because they would gain nothing. */
const VALUE_BYTES_SMALL = 4 * 1024;
/**
 * The weight of each new sample in the moving average of the value sizes that gets return. The average thus
 * covers about the last sixteen replies.
 */
const VALUE_SIZE_EWMA_WEIGHT = 1 / 16;
/**
 * Calls are held back beyond the current event loop turn, to coalesce them with later calls, only if their
 * request pipeline has at least LINGER_LOAD_MIN calls in flight, and for at most LINGER_MS_MAX ms.
 */
const LINGER_LOAD_MIN = 8;
const LINGER_MS_MAX = 3;
/** How long coalescing stays disabled for a partition whose leader does not support it, in ms. */
const DISABLED_MS = 5_000;

/** The only property of a `RequestPipeline` that the coalescer uses: its number of calls in flight. */
interface PipelineLoad {
  readonly load: number;
}

/** A group of calls that will be sent as one request. */
class Group {
  readonly calls: Operation[] = [];
  /**
   * The hashes of the group's keys. A hash collision is harmless: the two calls just go in separate requests.
   */
  readonly #keys = new Set<number>();
  #bytes = 0;

  /**
   * Adds a call to the group. The call must have the group's partition and keyspace, and must be a write if
   * the group holds writes or a get if it holds gets. Returns false if its options differ from the group's,
   * its key is already present, or the group is full.
   */
  tryAdd(call: Operation): boolean {
    const { spec, deadline } = this.calls[0] ?? call;
    const { ack, session, signal, slidingTimeoutMs: slidingMs, key } = call.spec;
    if (ack !== spec.ack || session !== spec.session || signal !== spec.signal) return false;
    if (slidingMs !== spec.slidingTimeoutMs || Math.abs(call.deadline - deadline) > DEADLINE_SPREAD_MS / 2)
      return false;
    if (this.calls.length === COALESCED_OPERATIONS_MAX || this.#bytes >= COALESCED_BYTES_TARGET) return false;
    if (this.#keys.add(hashOfKey(key) >> 1).size === this.calls.length) return false;
    this.calls.push(call);
    this.#bytes += call.bytes;
    return true;
  }
}

/** The calls that the coalescer is holding for one request pipeline, that is, for one server. */
interface PendingFlush {
  calls: number;
  /** The calls of each future request, in sending order. */
  readonly requests: Operation[][];
  /** The groups that still accept calls, keyed by keyspace and then by `3 * partition`, plus 1 for writes
   * and 2 for the gets of transactions. */
  readonly open: Map<string, Map<number, Group>>;
  stopTimer: (() => void) | null;
}

/**
 * Collects calls and groups them into coalesced requests. It holds them until the end of the event loop turn,
 * and a few ms longer while their request pipeline has more calls in flight than are being held. Without this
 * extra wait, the few calls that each reply triggers would be sent at once, spread over all partitions, and
 * coalesced requests would keep shrinking. The calls for each pipeline are sent independently, so a dead node
 * does not delay the others.
 */
export class Coalescer {
  /** True if the coalescer is holding no calls. */
  isEmpty = true;
  readonly #clock: Clock;
  readonly #send: (operation: Operation) => void;
  readonly #pending = new Map<PipelineLoad, PendingFlush>();
  readonly #disabledUntil = new Map<number, number>();
  /** The moving average of the value size in replies to gets, in bytes. */
  #valueBytes = 0;
  #isFlushScheduled = false;

  /** `send` is called with each coalesced request and with each call that is sent individually. */
  constructor(clock: Clock, send: (operation: Operation) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  /**
   * Queues a write or get that has never been sent. `pipeline` is the pipeline that leads to its partition's
   * leader.
   */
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
    const slot = call.partition * 3 + (call.isWrite ? 1 : call.spec.transactional === null ? 0 : 2);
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

  #canCoalesce({ spec, bytes, partition }: Operation, now: number): boolean {
    if (now < (this.#disabledUntil.get(partition) ?? now)) return false;
    if (spec.kind === 'get') return this.#valueBytes <= VALUE_BYTES_SMALL;
    if (spec.condition !== null || spec.idempotencyKey.length > 0) return false;
    return (spec.kind === 'put' || spec.kind === 'delete') && bytes <= VALUE_BYTES_SMALL;
  }

  waiting(): Operation[] {
    return [...this.#pending.values()].flatMap(({ requests }) => requests.flat().filter(isCoalescing));
  }

  /** Records the value size of a get's reply in the moving average. */
  recordValueSize(bytes: number): void {
    this.#valueBytes += (bytes - this.#valueBytes) * VALUE_SIZE_EWMA_WEIGHT;
  }

  /**
   * Temporarily disables coalescing for a partition whose leader speaks a wire protocol version without
   * coalesced requests.
   */
  disableFor(partition: number, now: number): void {
    this.#disabledUntil.set(partition, now + DISABLED_MS);
  }

  /**
   * Schedules the sending of the held calls for the end of this event loop turn. If a request pipeline then
   * has many calls in flight, its held calls wait up to LINGER_MS_MAX longer, so that more can join them.
   */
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

/** Returns whether a call is still waiting in the coalescer. False once it has been cancelled. */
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
  spec.transactional = first.transactional;
  spec.session = first.session;
  spec.signal = first.signal;
  spec.slidingTimeoutMs = first.slidingTimeoutMs;
  const coalesced = new Operation(spec);
  coalesced.partition = partition;
  coalesced.coalescing = { members: calls, probeCount: 0 };
  for (const call of calls) {
    call.state = 'coalesced';
    call.coalescedInto = coalesced;
    coalesced.deadline = Math.max(coalesced.deadline, call.deadline);
  }
  traceCoalesced(coalesced, calls);
  return coalesced;
}
