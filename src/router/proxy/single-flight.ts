/**
 * Gets of one key that a router forwards as one. A few go by themselves, so that nobody waits on a key that is not hot; while those are under
 * way, further ones wait, and all of them go together as soon as one of those has ended.
 * INVARIANT: a get joins only a flight that has not been sent: what was sent may show the state from before the get came.
 * INVARIANT: those who go together may be different users: they ask for the very same key, and nothing else of one's request decides for the others.
 */
import { NO_BYTES, toLatin1 } from '../../common/bytes.ts';
import { goesToLeader } from '../../common/replica-choice.ts';
import { LINEARIZABLE_GET, type Reply, type Request } from '../../wire/protocol/index.ts';
import { detach, type Forward, type ForwardOwner } from './forward.ts';

/** Of one key, so many are under way at a time. */
export const FLIGHTS_MAX = 4;

interface Key {
  active: number;
  waiting: Forward[];
}

/** Returns by what gets are told apart that may be one; null: this request goes by itself. Both levels are linearizable, and go different ways. */
export function sharedKey({ get, keyspace, key, attempt }: Request): string | null {
  if (get == null || (get.level !== 'READ_LINEARIZABLE' && get.level !== 'READ_QUORUM')) return null;
  const way = get.level === 'READ_LINEARIZABLE' ? 'l' : goesToLeader(attempt) ? 'q' : 'v';
  return `${way}${keyspace.length}:${keyspace}${toLatin1(key)}`;
}

/** The gets that are under way and those that wait, by key. */
export class SingleFlight {
  readonly #keys = new Map<string, Key>();

  /** Returns whether a get with a `sharedKey` waits, in the state `joined`; otherwise it goes now. */
  join(forward: Forward): boolean {
    const key = this.#keys.get(forward.sharedKey!);
    if (key === undefined) this.#keys.set(forward.sharedKey!, { active: 1, waiting: [] });
    else if (key.active < FLIGHTS_MAX) key.active += 1;
    else {
      key.waiting.push(forward);
      forward.state = 'joined';
      detach(forward);
      return true;
    }
    forward.active = true;
    return false;
  }

  /** One that went has ended. Returns those that go together now, as one that is under way; none: nobody waits any more. */
  ended(forward: Forward): readonly Forward[] {
    if (!forward.active) return [];
    forward.active = false;
    const name = forward.sharedKey!;
    const key = this.#keys.get(name)!;
    const waiters = key.waiting.filter(({ state }) => state === 'joined');
    key.waiting = [];
    if (waiters.length === 0) {
      key.active -= 1;
      if (key.active === 0) this.#keys.delete(name);
    }
    return waiters;
  }
}

/** Returns the request that stands for several gets, with the time of the most patient one. */
export function sharedRequest(waiters: readonly Forward[], now: number): Request {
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
export class Flight implements ForwardOwner {
  forward: Forward;
  readonly #waiters: readonly Forward[];
  readonly #end: (waiter: Forward, reply: Reply) => void;

  /** `waiters`: two or more, of one key and level. `end` answers one of them. */
  constructor(forward: Forward, waiters: readonly Forward[], end: (waiter: Forward, reply: Reply) => void) {
    this.forward = forward;
    this.#waiters = waiters;
    this.#end = end;
    forward.sharedKey = waiters[0]!.sharedKey;
    forward.active = true;
    for (const waiter of waiters) waiter.flight = this;
  }

  replaced(again: Forward): void {
    this.forward = again;
  }

  answer(_forward: Forward, reply: Reply): void {
    for (const waiter of this.#waiters) if (waiter.state === 'joined') this.#end(waiter, { ...reply });
  }
}
