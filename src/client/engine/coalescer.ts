/**
 * Runs: plain calls for one partition that go as one request. A run of puts and deletes is one batch under one sequence, so it is one log
 * entry, and is retried and deduplicated like any write. A run of gets shares a round of confirmations.
 * No call fails because of another: a run that is refused falls apart, and its calls go alone.
 * INVARIANT: a run of writes falls apart only when no attempt of it can take effect any more. Where that is unknown, an *inquiry* settles
 * it: a check under the run's sequence, which every protocol version knows. Deduplication decides only the first of the two.
 * INVARIANT: no key comes twice in a run, and gathered writes of one partition and keyspace leave in the order of their calls.
 */
import { hashOfKey } from '../../common/bytes.ts';
import type { Clock } from '../../common/clock.ts';
import type { ErrorCode, RingkeepError } from '../../common/errors.ts';
import { COALESCED_BYTES_TARGET, COALESCED_OPERATIONS_MAX } from '../../common/limits.ts';
import type { BatchItem, Condition, Reply, Request } from '../../wire/protocol/index.ts';
import { createSpec, throwUnexpectedReply } from '../calls/index.ts';
import { Operation } from './operation.ts';
import { isPermanentDataLoss, retryClass } from './retry-policy.ts';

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
  coalesced.members = calls;
  for (const call of calls) {
    call.state = 'coalesced';
    call.coalescedInto = coalesced;
    coalesced.deadline = Math.max(coalesced.deadline, call.deadline);
  }
  return coalesced;
}

const PROBE_CONDITION: Condition = { kind: 'CONDITION_EXISTS', version: 0 };

function itemOf({ spec: { key, put } }: Operation): BatchItem {
  return put === null ? { key, operation: 'delete', delete: {} } : { key, operation: 'put', put };
}

/** Puts what a run asks for into the request of its attempt. */
export function fillCoalescedRequest(
  request: Request,
  { members, isWrite, probeCount: inquiries }: Operation,
): Request {
  if (!isWrite) request.gets = { keys: members!.map(({ spec }) => spec.key) };
  else if (inquiries === 0) request.batch = { items: members!.map(itemOf), run: true };
  else {
    request.key = members![inquiries - 1]!.spec.key;
    request.batch = {
      items: [{ key: request.key, operation: 'check', check: {}, condition: PROBE_CONDITION }],
    };
    if (request.ack === 'ACK_LEADER') request.ack = 'ACK_QUORUM';
  }
  return request;
}

/** Returns what the answer to a run says to its call at a place; null: nothing, that call has to go alone. */
export function replyForMember(reply: Reply, index: number): Reply | null {
  // Only the check of an inquiry has an item: it has taken the sequence, so the run never takes effect.
  if (!reply.values) return reply.receipt?.items.length ? null : reply;
  const value = reply.values.values[index];
  return value === undefined ? null : { id: reply.id, end: true, result: 'value', value };
}

/** Refusals that no single call of a run can be the reason of. */
const REQUEST_WIDE_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'NOT_LEADER',
  'NO_QUORUM',
  'SESSION_TIME',
  'SESSION_EXPIRED',
  'RATE_LIMITED',
]);

/**
 * Decides what follows a failed attempt of a coalesced request: `split` sends its calls separately, `probe`
 * finds out whether it took effect, and `keep` leaves it to the retry rules of any operation.
 */
export function decideSplit(coalesced: Operation, error: RingkeepError): 'split' | 'probe' | 'keep' {
  const { code, outcome } = error;
  if (coalesced.isProbe) {
    // That key cannot be checked; the next one may.
    const isKeyError = code === 'COUNTER_SALTED' || isPermanentDataLoss(error);
    return isKeyError && coalesced.probeCount < coalesced.members!.length ? 'probe' : 'keep';
  }
  if (REQUEST_WIDE_ERRORS.has(code) || (coalesced.isWrite && outcome !== 'not_applied')) return 'keep';
  if (!coalesced.maybeApplied) return 'split';
  return retryClass(code) === 'never' ? 'probe' : 'keep';
}
