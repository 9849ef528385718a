/**
 * Combines concurrent gets of the same key into one forwarded request. The first few gets of a key are sent
 * individually, so that a key that is not hot sees no added latency. Further gets wait, and are sent as one
 * shared get as soon as an in-flight get finishes.
 * INVARIANT: a get joins only a shared get that has not been sent yet, because a request sent earlier may
 * return a value from before the get arrived.
 * INVARIANT: the gets in a shared get may come from different users. They request exactly the same key, and
 * no other part of one user's request determines the result for the others.
 */

import { NO_BYTES, toLatin1 } from '../../common/bytes/bytes.ts';
import { goesToLeader } from '../../common/load/replica-choice.ts';
import { NO_USER } from '../../common/load/user-shares.ts';
import { combineTraceParents } from '../../common/monitoring/trace-parent.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import { LINEARIZABLE_GET, type Reply, type Request } from '../../wire/protocol/index.ts';
import type { ForwardedRequest, ForwardOwner } from './forwarded-request.ts';
import { bucketOf, KEY_BUCKETS } from './key-buckets.ts';

/** The maximum number of gets of one key that are in flight at a time. Further gets wait and are combined. */
export const KEY_IN_FLIGHT_MAX = 4;

interface KeyState {
  readonly bucket: number;
  inFlight: number;
  waiting: ForwardedRequest[];
}

/**
 * Returns the single-flight key of a request: gets with equal keys may be combined. Returns null if the
 * request cannot be shared. READ_LINEARIZABLE and READ_QUORUM are both linearizable, but they are routed
 * differently and therefore get different keys. So do gets with different moduli, of which a node serves only one.
 * Gets of different priorities have different keys too, so that a normal get never waits for one that yields.
 */
export function sharedKey({
  get,
  keyspace,
  key,
  attempt,
  tracked,
  modulus,
  lowPriority,
  salvage,
}: Request): string | null {
  if (get == null || tracked || salvage || (get.level !== 'READ_LINEARIZABLE' && get.level !== 'READ_QUORUM'))
    return null;
  const mode = get.level === 'READ_LINEARIZABLE' ? 'l' : goesToLeader(attempt) ? 'q' : 'v';
  return `${modulus || ''}${lowPriority ? mode.toUpperCase() : mode}${keyspace.length}:${keyspace}${toLatin1(key)}`;
}

/** Tracks, for each key, the number of gets in flight and the gets that are waiting. */
export class SingleFlight {
  readonly #keys = new Map<string, KeyState>();
  /** The number of those keys in each bucket. */
  readonly #keysInBucket = new Int32Array(KEY_BUCKETS);

  /** Returns whether a registered get of some key in this bucket (key-buckets.ts) is in flight. */
  hasKeyIn(bucket: number): boolean {
    return this.#keysInBucket[bucket] !== 0;
  }

  /**
   * Registers a get that has a `sharedKey`. Returns true if the get must wait (its state becomes `joined`),
   * and false if the caller should send it now.
   */
  join(forward: ForwardedRequest): boolean {
    const key = this.#keys.get(forward.sharedKey!);
    if (key === undefined) {
      const bucket = bucketOf(forward.request.key);
      this.#keys.set(forward.sharedKey!, { bucket, inFlight: 1, waiting: [] });
      this.#keysInBucket[bucket]! += 1;
    } else if (key.inFlight < KEY_IN_FLIGHT_MAX) key.inFlight += 1;
    else {
      key.waiting.push(forward);
      forward.state = 'joined';
      return true;
    }
    forward.isInFlight = true;
    return false;
  }

  /**
   * Records that an in-flight get has finished. Returns the waiting gets of the same key, or an empty list.
   * The caller sends them as one request, which takes the finished get's place among the KEY_IN_FLIGHT_MAX
   * in-flight gets of the key.
   */
  complete(forward: ForwardedRequest): readonly ForwardedRequest[] {
    if (!forward.isInFlight) return [];
    forward.isInFlight = false;
    const name = forward.sharedKey!;
    const key = this.#keys.get(name)!;
    const waiters = key.waiting.filter(({ state }) => state === 'joined');
    key.waiting = [];
    if (waiters.length === 0) key.inFlight -= 1;
    if (key.inFlight === 0) {
      this.#keys.delete(name);
      this.#keysInBucket[key.bucket]! -= 1;
    }
    return waiters;
  }
}

/**
 * Builds the single request that is sent for several waiting gets. It uses the latest of their deadlines. It
 * counts against a user's share only if all gets are that user's, so that one user's load cannot cause the
 * refusal of another user's get.
 */
export function joinedRequest(waiters: readonly ForwardedRequest[], now: number): Request {
  const timeLeftMs = maxOf(waiters.map(({ deadline }) => deadline)) - now;
  const { keyspace, key, get, attempt, modulus, lowPriority } = waiters[0]!.request;
  const { user } = waiters[0]!;
  return {
    id: 0,
    timeLeftMs,
    keyspace,
    key,
    attempt,
    ...(modulus && { modulus }),
    ...(lowPriority && { lowPriority }),
    sharedReads: waiters.length - 1,
    ...combineTraceParents(waiters.map(({ request }) => request.traceParent)),
    clientId: NO_BYTES,
    sequence: 0,
    lowWater: 0,
    sessionTime: 0,
    ack: 'ACK_QUORUM',
    userId: waiters.every((waiter) => waiter.user === user) ? user : NO_USER,
    operation: 'get',
    get: { ...LINEARIZABLE_GET, level: get!.level },
  };
}

/**
 * Receives the reply to a request that the router sends for several gets of the same key. The request belongs
 * to no single client, and its reply goes to every one of those gets that is still waiting.
 */
export class JoinedGet implements ForwardOwner {
  forward: ForwardedRequest;
  readonly #waiters: readonly ForwardedRequest[];
  readonly #end: (waiter: ForwardedRequest, reply: Reply) => void;

  /**
   * Creates a shared get for two or more `waiters` with the same key and read level. `end` completes one
   * waiter with a reply.
   */
  constructor(
    forward: ForwardedRequest,
    waiters: readonly ForwardedRequest[],
    end: (waiter: ForwardedRequest, reply: Reply) => void,
  ) {
    this.forward = forward;
    this.#waiters = waiters;
    this.#end = end;
    forward.sharedKey = waiters[0]!.sharedKey;
    forward.isInFlight = true;
    for (const waiter of waiters) waiter.joinedGet = this;
  }

  onReplaced(replacement: ForwardedRequest): void {
    this.forward = replacement;
  }

  /** Always returns true, because each waiting get has a deadline of its own. */
  reportProgress(now: number): boolean {
    for (const waiter of this.#waiters)
      if (waiter.owner?.reportProgress(now)) waiter.replyDeadline = now + waiter.request.timeLeftMs;
    return true;
  }

  answer(_forward: ForwardedRequest, reply: Reply): void {
    for (const waiter of this.#waiters) if (waiter.state === 'joined') this.#end(waiter, { ...reply });
  }
}
