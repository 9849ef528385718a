/**
 * One request on its way through the router, the answers that the router gives by itself, and the pure rules of
 * forwarding: whether a refused request may go out again. No I/O, no time of its own.
 * INVARIANT: `sent` means that a node may have it; only a refusal that says `not_applied` takes it back from there.
 * There is no retry loop here: the client's is the only one. Forwarding again is for attempts that certainly had no
 * effect, to a leadership that is newer than the refusal, FORWARDS_MAX times at most.
 */
import type { ErrorCode, Outcome } from '../../common/errors.ts';
import { OVERLOADED_RETRY_AFTER_MS } from '../../common/limits.ts';
import {
  type Failure,
  isWriteOperation,
  NO_DETAILS,
  type Reply,
  type Request,
} from '../../wire/protocol/index.ts';
import type { Bound, RequestCounters } from './request-counters.ts';
import type { Route } from './routing.ts';

/** Times that one request is sent to nodes. */
export const FORWARDS_MAX = 5;
/** With less time left than this, in ms, a refused request is not forwarded again. */
const FORWARD_TIME_MIN_MS = 5;

/**
 * `joined`: waits for another get of its key, or goes with one. `held`: no leader is known. `queued`: waits for its node's connection or credit. `sent`: a node may have it.
 * `done`: answered, or nobody waits for an answer any more.
 */
export type ForwardState = 'joined' | 'held' | 'queued' | 'sent' | 'done';

/** Whom a request's answer goes to. */
export interface ForwardOwner {
  /** Takes a reply under the owner's own request id. */
  answer(forward: ForwardedRequest, reply: Reply): void;
  /** `again` takes the place of one of its requests, under the same id. */
  onReplaced(replacement: ForwardedRequest): void;
}

/** A request in the router. Times are monotonic ms. */
export interface ForwardedRequest {
  /** Null once nobody waits for an answer any more. */
  owner: ForwardOwner | null;
  /** The request's id on the client's stream; `request.id` is the one on the node's. */
  readonly clientRequestId: number;
  readonly request: Request;
  readonly partition: number;
  /** Estimated memory. */
  readonly bytes: number;
  readonly deadline: number;
  /** While unsent it is answered at this time. */
  readonly heldUntil: number;
  state: ForwardState;
  /** Node it is queued for or was sent to, and the epoch of that leadership; empty and 0 before. */
  node: string;
  epoch: number;
  /** Times sent. */
  attempts: number;
  /** Replies allowed beyond the first, told before it was sent. */
  credits: number;
  /** By what it is told apart from gets that it may go together with; null: it goes by itself. */
  sharedKey: string | null;
  /** It is under way for its key. */
  isInFlight: boolean;
  /** With whom a `joined` one goes; null: it waits. */
  sharedGet: { readonly forward: ForwardedRequest } | null;
  /** It goes to another node than this, if it can; empty: to any. */
  avoidedNode: string;
  /** Its bytes are its own, not a view of a received message. */
  ownsBuffers: boolean;
}

/** Whether it goes to a copy of its key. */
export function targetsKeyCopy({ request }: Pick<ForwardedRequest, 'request'>): boolean {
  return Boolean(request.get) && Boolean(request.saltIn);
}

/** Returns the partition whose leader is asked: that of the request, or the one that holds a copy of its key. */
export function targetPartition({
  request,
  partition,
}: Pick<ForwardedRequest, 'request' | 'partition'>): number {
  return request.saltIn ? request.saltIn - 1 : partition;
}

/** Returns whether the request can change anything. */
export function isWrite({ operation }: Request): boolean {
  return isWriteOperation(operation);
}

/** Transfers the request's bytes, so that keeping it does not keep the whole message that it came in. */
export function copyBuffers(forward: ForwardedRequest): void {
  if (forward.ownsBuffers) return;
  forward.ownsBuffers = true;
  const { request } = forward;
  request.key = Buffer.from(request.key);
  if (request.put) request.put.value = Buffer.from(request.put.value);
  if (request.idempotencyKey) request.idempotencyKey = Buffer.from(request.idempotencyKey);
  for (const range of [request.scan, request.watch]) {
    if (range?.from) range.from = Buffer.from(range.from);
    if (range?.to) range.to = Buffer.from(range.to);
  }
  if (request.scan) request.scan.cursor = Buffer.from(request.scan.cursor);
  if (request.gets) request.gets.keys = request.gets.keys.map((key) => Buffer.from(key));
  for (const item of request.batch?.items ?? []) {
    item.key = Buffer.from(item.key);
    if (item.put) item.put.value = Buffer.from(item.put.value);
  }
}

/** What to do with a request that a node refused: forward it at once, after a moment, or answer the refusal. */
export type ReforwardDecision = 'immediately' | 'deferred' | 'fail';

/**
 * Decides on a request that was refused with NOT_LEADER and certainly had no effect. `route` is what is known now, the
 * refusal's hint included; `refusalEpoch` is the newest epoch that the refusing node knows of, 0 if it did not say.
 */
export function decideReforward(
  forward: Pick<ForwardedRequest, 'attempts' | 'node' | 'epoch' | 'deadline'>,
  refusalEpoch: number,
  route: Route | null,
  now: number,
): ReforwardDecision {
  if (forward.attempts >= FORWARDS_MAX || forward.deadline - now < FORWARD_TIME_MIN_MS) return 'fail';
  // It will be held until a leader is known.
  if (route === null) return 'immediately';
  if (route.node !== forward.node || route.epoch > forward.epoch) return 'immediately';
  // The node has not heard of its leadership yet, or has just given it up and the topology does not say so yet.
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

/** Whether only a leader can answer it. */
export function isForLeader(request: Request): boolean {
  return !isForAnyVoter(request) && !request.scan?.view;
}

/** Returns what whoever asks a router is told that is about to end. */
export function stoppingReply(): Reply {
  return failureReply('SHUTTING_DOWN', 'not_applied', 'the router is stopping');
}

/** Whether any voter of the partition may answer it. */
export function isForAnyVoter({ get }: Request): boolean {
  return get != null && get.level !== 'READ_LINEARIZABLE';
}

/** Counts the refusal of a request that does not fit, and returns it. */
export function overloadedReply(counters: RequestCounters, bound: Bound, subject: string): Reply {
  counters.refused[bound] += 1;
  const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
  return failureReply('OVERLOADED', 'not_applied', `${subject} is at capacity`, details);
}

/** Returns why a request was not sent in time. `unavailable`: reasons by partition; `lane`: the way to the node that it waits for. */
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
