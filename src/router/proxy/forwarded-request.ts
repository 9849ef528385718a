/**
 * Defines the router's record of a forwarded request, the error replies that the router generates itself, and
 * the rules that decide whether a refused request may be forwarded again. This file does no I/O and reads no
 * clock.
 * INVARIANT: the state `sent` means that a node may have received the request. Only a refusal with the
 * outcome `not_applied` makes the request unsent again.
 * The only retry loop is in the client. The router forwards a request again only if the previous attempt
 * certainly had no effect and the known leadership is newer than the refusal. It sends a request at most
 * FORWARDS_MAX times.
 */
import type { ErrorCode, Outcome } from '../../common/errors.ts';
import {
  OVERLOADED_RETRY_AFTER_MS,
  REQUEST_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../common/limits.ts';
import { NO_USER } from '../../common/load/user-shares.ts';
import type { Clock } from '../../common/time/clock.ts';
import {
  type BufferLoan,
  type Failure,
  isWriteOperation,
  NO_DETAILS,
  type Reply,
  type Request,
  type RequestSpan,
  replicaGetOf,
  requestMemoryBytes,
  viewOfRequest,
} from '../../wire/protocol/index.ts';
import type { Bound, RequestCounters } from './request-counters.ts';
import type { Route } from './routing.ts';

/** The maximum number of times that the router sends one request to nodes. */
export const FORWARDS_MAX = 5;
/** A refused request is not forwarded again if less than this many ms remain until its deadline. */
const FORWARD_TIME_MIN_MS = 5;
/**
 * A request that could not be sent is failed this many ms before its deadline (at most a tenth of its
 * timeout), so that the error reaches the client before the client times out.
 */
const REPLY_MARGIN_MS = 50;
/** Estimated memory overhead of one request in bytes, excluding its keys and values. */
export const REQUEST_BYTES = 256;
/**
 * How often a router tells a client that a late request or its reply is still crossing the link to a node. It
 * is less than half of the shortest attempt of a client.
 */
export const PROGRESS_NOTICE_MS = 200;

/**
 * The state of a request in the router.
 * - `joined`: a get that waits for in-flight gets of the same key, or is answered by one request that the
 *   router sends for several gets (see `single-flight.ts`).
 * - `held`: waits because no leader is known.
 * - `queued`: waits for the connection to its node, or because the node's limit of in-flight requests is
 *   reached.
 * - `sent`: a node may have received it.
 * - `done`: answered, or no longer awaited by any client.
 */
export type ForwardState = 'joined' | 'held' | 'queued' | 'sent' | 'done';

/**
 * The recipient of a request's replies: a client's stream, or a `JoinedGet`, which passes the reply on to
 * several clients' gets of the same key.
 */
export interface ForwardOwner {
  /** The number of requests that are open on the recipient's stream. Absent if it is not a stream. */
  readonly openCount?: number;
  /** Delivers a reply to the request `forward`. The recipient passes it on under the client's request id. */
  answer(forward: ForwardedRequest, reply: Reply): void;
  /**
   * Notifies the recipient that its replies now come from the request `replacement`, instead of the earlier
   * request with the same `clientRequestId`.
   */
  onReplaced(replacement: ForwardedRequest): void;
  /**
   * Tells the recipient that data is still moving on the link to the node. Returns whether the recipient
   * waits for such a request beyond its deadline, which a unary call does not.
   */
  reportProgress(now: number): boolean;
}

/** The router's record of one request. All times are milliseconds on the monotonic clock. */
export interface ForwardedRequest {
  /** The recipient of the replies. Null once the request has been answered or its client has disconnected. */
  owner: ForwardOwner | null;
  /**
   * The request's id on the client's stream. `request.id` is overwritten with its id on the node's stream.
   */
  readonly clientRequestId: number;
  /** The id of the user whose share of the router's limits the request counts against (`Request.userId`). */
  readonly user: number;
  readonly request: Request;
  readonly partition: number;
  /** The estimated memory use of the request in bytes. */
  readonly bytes: number;
  /** When the request arrived, when it was admitted, and when it was last sent to a node (0 until then). */
  readonly receivedAt: number;
  readonly admittedAt: number;
  sentAt: number;
  /** True once the request has had to wait for a leader, or for the connection to its node. */
  hasWaited: boolean;
  /** For a get that was `joined`: how much of that time the get before it has stated as a wait, in ms. */
  joinedWaitMs: number;
  /** True once the node that the request was last sent to has replied. */
  hasNodeReplied: boolean;
  /** True if the client has asked for `Reply.timing`. The router asks the node for it in any case. */
  readonly isTimed: boolean;
  readonly deadline: number;
  /**
   * The time until which the router waits for the node's reply. It starts as `deadline`, and is extended
   * while data is moving on the link to the node.
   */
  replyDeadline: number;
  /** The time at which the request fails if it is still unsent. This is slightly before `deadline`. */
  readonly sendDeadline: number;
  state: ForwardState;
  /**
   * The node that the request is queued for or was sent to; `epoch` is the partition epoch of that route.
   * They are empty and 0 until the request is first queued.
   */
  node: string;
  epoch: number;
  /** The number of times that the router has sent the request to a node. */
  attempts: number;
  /**
   * The flow-control credit that the client has granted, in replies beyond the first. It is passed on to the
   * node when the request is sent.
   */
  credits: number;
  /**
   * Identifies the keyspace, key and read level of a get. Concurrent gets with equal values may be combined
   * into one request to a node. Null if the request cannot be combined.
   */
  sharedKey: string | null;
  /**
   * True while this get counts toward the limit of in-flight gets of its key (KEY_IN_FLIGHT_MAX in
   * `single-flight.ts`).
   */
  isInFlight: boolean;
  /**
   * If this get was combined with other gets of the same key, the one request that the router sends for all
   * of them. Null otherwise.
   */
  joinedGet: { readonly forward: ForwardedRequest } | null;
  /** For a hedged read, the node that has not answered the first attempt. Empty otherwise. */
  slowNode: string;
  /** The buffer that the request's keys and values lie in, or null if the request owns them. */
  loan: BufferLoan | null;
  /** The router's span, if the request is sampled and has not been answered yet. Null otherwise. */
  span: RequestSpan | null;
}

/** Returns the time in ms that the router gives a request with this `timeLeftMs`. */
export function timeoutOf(timeLeftMs: number): number {
  return Math.min(timeLeftMs > 0 ? timeLeftMs : REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX);
}

/** Creates the router's tracking record for a request that is admitted at `now`, after waiting `queuedMs`. */
export function createForward(
  owner: ForwardOwner | null,
  request: Request,
  partition: number,
  now: number,
  queuedMs = 0,
): ForwardedRequest {
  const timeMs = timeoutOf(request.timeLeftMs);
  return {
    owner,
    clientRequestId: request.id,
    user: request.userId ?? NO_USER,
    request,
    partition,
    bytes: REQUEST_BYTES + requestMemoryBytes(request),
    receivedAt: now - queuedMs,
    admittedAt: now,
    sentAt: 0,
    hasWaited: false,
    joinedWaitMs: 0,
    hasNodeReplied: false,
    isTimed: request.timed === true,
    deadline: now + timeMs,
    replyDeadline: now + timeMs,
    sendDeadline: now + timeMs - Math.min(REPLY_MARGIN_MS, timeMs / 10),
    state: 'held',
    node: '',
    epoch: 0,
    attempts: 0,
    credits: 0,
    sharedKey: null,
    isInFlight: false,
    joinedGet: null,
    slowNode: '',
    loan: null,
    span: null,
  };
}

/** Returns whether the request is a get that is routed to a copy of a salted key. */
export function targetsKeyCopy({ request }: Pick<ForwardedRequest, 'request'>): boolean {
  return Boolean(request.get) && Boolean(request.saltIn);
}

/**
 * Returns the partition to send the request to: the partition of a key copy or sub-counter if `saltIn` is
 * set, and otherwise the request's own partition.
 */
export function targetPartition({
  request,
  partition,
}: Pick<ForwardedRequest, 'request' | 'partition'>): number {
  return request.saltIn ? request.saltIn - 1 : partition;
}

/** Returns whether a get has joined a shared get whose transfer has extended its time beyond `now`. */
export function isWaitingForTransfer({ deadline, replyDeadline }: ForwardedRequest, now: number): boolean {
  return replyDeadline > deadline && now < replyDeadline;
}

/** Returns whether the request can modify data. */
export function isWrite({ operation }: Request): boolean {
  return isWriteOperation(operation);
}

/**
 * How to handle a request that a node refused: forward it again now, forward it in the next periodic call of
 * `Dispatcher.sweep`, or pass the refusal to the client.
 */
export type ReforwardDecision = 'immediately' | 'deferred' | 'fail';

/**
 * Decides whether to forward a request again that was refused with NOT_LEADER and certainly had no effect.
 * `route` is the currently known leader, taking the refusal's hint into account. `refusalEpoch` is the newest
 * epoch that the refusing node knows, or 0 if the node did not report one.
 */
export function decideReforward(
  forward: Pick<ForwardedRequest, 'attempts' | 'node' | 'epoch' | 'deadline'>,
  refusalEpoch: number,
  route: Route | null,
  now: number,
): ReforwardDecision {
  if (forward.attempts >= FORWARDS_MAX || forward.deadline - now < FORWARD_TIME_MIN_MS) return 'fail';
  // Without a route, the dispatcher will hold the request until a leader is known.
  if (route === null) return 'immediately';
  if (route.node !== forward.node || route.epoch > forward.epoch) return 'immediately';
  // The router's routing table still names the refusing node as the leader. If that node knows only an older
  // epoch, it has not yet learned that it leads, so try again shortly. Otherwise it has just stepped down and
  // the routing table is out of date.
  return refusalEpoch < route.epoch ? 'deferred' : 'fail';
}

/** Returns a reply that ends the request with a failure. */
export function failureReply(
  code: ErrorCode,
  outcome: Outcome,
  message: string,
  details: Partial<Pick<Failure, 'retryAfterMs' | 'partition'>> = {},
): Reply {
  const failure: Failure = { ...NO_DETAILS, ...details, code, outcome, message };
  return { id: 0, end: true, result: 'failure', failure };
}

/** Returns whether only the partition's leader can answer the request. */
export function isForLeader(request: Request): boolean {
  return !isForAnyVoter(request) && viewOfRequest(request) === '';
}

/** Returns the SHUTTING_DOWN reply that clients get from a router that is stopping. */
export function stoppingReply(): Reply {
  return failureReply('SHUTTING_DOWN', 'not_applied', 'the router is stopping');
}

/** Returns whether any voter of the partition may answer the request. */
export function isForAnyVoter(request: Request): boolean {
  return replicaGetOf(request) !== null;
}

/**
 * Counts a request that was refused for exceeding the limit `bound`, and returns the OVERLOADED reply for it.
 */
export function overloadedReply(counters: RequestCounters, bound: Bound, subject: string): Reply {
  counters.refused[bound] += 1;
  const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
  return failureReply('OVERLOADED', 'not_applied', `${subject} is at capacity`, details);
}

/**
 * Returns the failure reply that explains why a request could not be sent before its deadline. `pipeline` is
 * the connection that the request was queued for. `unavailable` maps partitions to the reason why they have
 * no leader.
 */
export function unsentReply(
  { partition, state, node }: Pick<ForwardedRequest, 'partition' | 'state' | 'node'>,
  pipeline: { readonly ready: boolean; readonly lastError: string } | undefined,
  unavailable: ReadonlyMap<number, string>,
): Reply {
  const answer = (code: ErrorCode, text: string): Reply =>
    failureReply(code, 'not_applied', text, { partition });
  if (state === 'joined')
    return answer('DEADLINE_EXCEEDED', 'other gets of the same key were not answered in time');
  if (state === 'held') {
    const reason = unavailable.get(partition) ?? '';
    return reason === ''
      ? answer('UNAVAILABLE', `partition ${partition} had no leader in time`)
      : answer('NO_QUORUM', `partition ${partition} has no leader: ${reason}`);
  }
  return pipeline === undefined || pipeline.ready
    ? answer('DEADLINE_EXCEEDED', `the request timed out before node ${node} accepted it`)
    : answer('UNAVAILABLE', `node ${node} cannot be reached (${pipeline.lastError})`);
}

/** Returns a final reply whose `waitedMs` includes the request's waits in the router. */
export function withRouterWait(forward: ForwardedRequest, reply: Reply, clock: Clock): Reply {
  const { hasWaited, joinedWaitMs, state, admittedAt, sentAt } = forward;
  const waitedMs = hasWaited ? (state === 'sent' ? sentAt : clock.now()) - admittedAt : joinedWaitMs;
  return waitedMs === 0 ? reply : { ...reply, waitedMs: (reply.waitedMs ?? 0) + Math.round(waitedMs) };
}
