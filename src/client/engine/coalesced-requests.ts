/**
 * A coalesced request after coalescer.ts has formed it: what its attempts ask for, how its reply or error
 * reaches its calls, and when it is split. Its state is `Operation.coalescing`; runner.ts retries it.
 * No call fails because of another: a run that is refused falls apart, and its calls go alone.
 * INVARIANT: a run of writes falls apart only when no attempt of it can take effect any more. Where that is unknown, an *inquiry* settles
 * it: a check under the run's sequence, which every protocol version knows. Deduplication decides only the first of the two.
 */
import type { Clock } from '../../common/clock.ts';
import type { ErrorCode, RingkeepError } from '../../common/errors.ts';
import type { BatchItem, Condition, Reply, Request } from '../../wire/protocol/index.ts';
import { copyError } from './attempts.ts';
import type { Coalescer } from './coalescer.ts';
import type { Operation } from './operation.ts';
import { isPermanentDataLoss, retryClass } from './retry-policy.ts';

/** The steps of the retry loop (runner.ts) that coalesced requests need. */
export interface CoalescingHost {
  dispatch(operation: Operation, now: number): void;
  /** Takes over a call that has left its request: sends it, or retries it after `transientError`. */
  resume(call: Operation, transientError: RingkeepError | null): void;
  recordReply(operation: Operation, reply: Reply, now: number): void;
  resolve(call: Operation, reply: Reply): void;
  fail(call: Operation, error: RingkeepError): void;
  /** Releases what an operation holds, without notifying a caller. */
  end(operation: Operation): void;
}

/** Completes and splits the coalesced requests of one client. */
export class CoalescedRequests {
  readonly #clock: Clock;
  readonly #coalescer: Coalescer;
  readonly #host: CoalescingHost;

  constructor(clock: Clock, coalescer: Coalescer, host: CoalescingHost) {
    this.#clock = clock;
    this.#coalescer = coalescer;
    this.#host = host;
  }

  /** Resolves the calls that the reply answers, and sends the others separately. */
  onReply(coalesced: Operation, reply: Reply): void {
    const now = this.#clock.now();
    this.#host.recordReply(coalesced, reply, now);
    let index = 0;
    for (const call of this.#end(coalesced)) {
      const memberReply = replyForMember(reply, index++);
      if (memberReply === null) this.#sendAlone(call, null);
      else {
        if (memberReply !== reply) this.#host.recordReply(call, memberReply, now);
        this.#host.resolve(call, memberReply);
      }
    }
  }

  /** Fails every call of the request with its own copy of the error. */
  fail(coalesced: Operation, error: RingkeepError): void {
    for (const call of this.#end(coalesced)) this.#host.fail(call, copyError(error));
  }

  /** Splits a request after a failed attempt, or sends the probe that allows it; false: it is kept. */
  trySplit(coalesced: Operation, error: RingkeepError): boolean {
    const decision = decideSplit(coalesced, error);
    if (error.code === 'VERSION_MISMATCH') this.#coalescer.disableFor(coalesced.partition, this.#clock.now());
    if (decision === 'split') {
      const transientError = retryClass(error.code) === 'never' ? null : error;
      for (const call of this.#end(coalesced)) this.#sendAlone(call, transientError);
    } else if (decision === 'probe') {
      coalesced.coalescing!.probeCount += 1;
      coalesced.pipeline = null;
      this.#host.dispatch(coalesced, this.#clock.now());
    }
    return decision !== 'keep';
  }

  /** Sends a call whose request had no effect: at once, or after the backoff for a transient error. */
  #sendAlone(call: Operation, transientError: RingkeepError | null): void {
    call.attempt = transientError === null ? 0 : call.coalescedInto!.attempt;
    // A burst extends the deadline of the coalesced request, not those of its calls.
    call.deadline = call.coalescedInto!.deadline;
    call.coalescedInto = null;
    this.#host.resume(call, transientError);
  }

  /** Ends the request and returns its calls, which have to be ended or sent now. */
  #end(coalesced: Operation): readonly Operation[] {
    const state = coalesced.coalescing!;
    const calls = state.members;
    // Discarded tables of sets and maps keep an ended request alive for long; its calls should die young.
    state.members = [];
    this.#host.end(coalesced);
    return calls;
  }
}

const PROBE_CONDITION: Condition = { kind: 'CONDITION_EXISTS', version: 0 };

function itemOf({ spec: { key, put } }: Operation): BatchItem {
  return put === null ? { key, operation: 'delete', delete: {} } : { key, operation: 'put', put };
}

/** Puts what a run asks for into the request of its attempt. */
export function fillCoalescedRequest(request: Request, { coalescing, isWrite }: Operation): Request {
  const { members, probeCount } = coalescing!;
  if (!isWrite) request.gets = { keys: members.map(({ spec }) => spec.key) };
  else if (probeCount === 0) request.batch = { items: members.map(itemOf), run: true };
  else {
    request.key = members[probeCount - 1]!.spec.key;
    request.batch = {
      items: [{ key: request.key, operation: 'check', check: {}, condition: PROBE_CONDITION }],
    };
    if (request.ack === 'ACK_LEADER') request.ack = 'ACK_QUORUM';
  }
  return request;
}

/** Returns what the answer to a run says to its call at a place; null: nothing, that call has to go alone. */
function replyForMember(reply: Reply, index: number): Reply | null {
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
function decideSplit(coalesced: Operation, error: RingkeepError): 'split' | 'probe' | 'keep' {
  const { code, outcome } = error;
  if (coalesced.isProbe) {
    const { members, probeCount } = coalesced.coalescing!;
    // That key cannot be checked; the next one may.
    const isKeyError = code === 'COUNTER_SALTED' || isPermanentDataLoss(error);
    return isKeyError && probeCount < members.length ? 'probe' : 'keep';
  }
  if (REQUEST_WIDE_ERRORS.has(code) || (coalesced.isWrite && outcome !== 'not_applied')) return 'keep';
  if (!coalesced.maybeApplied) return 'split';
  return retryClass(code) === 'never' ? 'probe' : 'keep';
}
