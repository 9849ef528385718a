/**
 * Gets of one key that a router forwards as one. A few go by themselves, so that nobody waits on a key that is not hot; while those are under
 * way, further ones wait, and all of them go together as soon as one of those has ended.
 * INVARIANT: a get joins only a flight that has not been sent: what was sent may show the state from before the get came.
 * INVARIANT: those who go together may be different users: they ask for the very same key, and nothing else of one's request decides for the others.
 */
import { NO_BYTES, toLatin1 } from '../../common/bytes.ts';
import { goesToLeader } from '../../common/replica-choice.ts';
import { LINEARIZABLE_GET, type Reply, type Request } from '../../wire/protocol/index.ts';
import { copyBuffers, type ForwardedRequest, type ForwardOwner } from './forwarded-request.ts';

/** Of one key, so many are under way at a time. */
export const KEY_IN_FLIGHT_MAX = 4;

interface KeyState {
  inFlight: number;
  waiting: ForwardedRequest[];
}

/** Returns by what gets are told apart that may be one; null: this request goes by itself. Both levels are linearizable, and go different ways. */
export function sharedKey({ get, keyspace, key, attempt }: Request): string | null {
  if (get == null || (get.level !== 'READ_LINEARIZABLE' && get.level !== 'READ_QUORUM')) return null;
  const mode = get.level === 'READ_LINEARIZABLE' ? 'l' : goesToLeader(attempt) ? 'q' : 'v';
  return `${mode}${keyspace.length}:${keyspace}${toLatin1(key)}`;
}

/** The gets that are under way and those that wait, by key. */
export class SingleFlight {
  readonly #keys = new Map<string, KeyState>();

  /** Returns whether a get with a `sharedKey` waits, in the state `joined`; otherwise it goes now. */
  join(forward: ForwardedRequest): boolean {
    const key = this.#keys.get(forward.sharedKey!);
    if (key === undefined) this.#keys.set(forward.sharedKey!, { inFlight: 1, waiting: [] });
    else if (key.inFlight < KEY_IN_FLIGHT_MAX) key.inFlight += 1;
    else {
      key.waiting.push(forward);
      forward.state = 'joined';
      copyBuffers(forward);
      return true;
    }
    forward.isInFlight = true;
    return false;
  }

  /** One that went has ended. Returns those that go together now, as one that is under way; none: nobody waits any more. */
  complete(forward: ForwardedRequest): readonly ForwardedRequest[] {
    if (!forward.isInFlight) return [];
    forward.isInFlight = false;
    const name = forward.sharedKey!;
    const key = this.#keys.get(name)!;
    const waiters = key.waiting.filter(({ state }) => state === 'joined');
    key.waiting = [];
    if (waiters.length === 0) {
      key.inFlight -= 1;
      if (key.inFlight === 0) this.#keys.delete(name);
    }
    return waiters;
  }
}

/** Returns the request that stands for several gets, with the time of the most patient one. */
export function sharedRequest(waiters: readonly ForwardedRequest[], now: number): Request {
  const timeLeftMs = Math.max(...waiters.map(({ deadline }) => deadline)) - now;
  const { keyspace, key, get, attempt, traceParent } = waiters[0]!.request;
  return {
    ...{ id: 0, timeLeftMs, keyspace, key, attempt, traceParent, sharedReads: waiters.length - 1 },
    ...{ clientId: NO_BYTES, sequence: 0, lowWater: 0, sessionTime: 0, ack: 'ACK_QUORUM' },
    operation: 'get',
    get: { ...LINEARIZABLE_GET, level: get!.level },
  };
}

/** Several gets on their way as one, which is nobody's own: it ends for all who still wait. */
export class SharedGet implements ForwardOwner {
  forward: ForwardedRequest;
  readonly #waiters: readonly ForwardedRequest[];
  readonly #end: (waiter: ForwardedRequest, reply: Reply) => void;

  /** `waiters`: two or more, of one key and level. `end` answers one of them. */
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
    for (const waiter of waiters) waiter.sharedGet = this;
  }

  onReplaced(replacement: ForwardedRequest): void {
    this.forward = replacement;
  }

  answer(_forward: ForwardedRequest, reply: Reply): void {
    for (const waiter of this.#waiters) if (waiter.state === 'joined') this.#end(waiter, { ...reply });
  }
}
