/**
 * Limits the wrong passwords and concurrent logins of each HTTP client, so that one client cannot use up the
 * cluster's capacity for verifying credentials.
 * INVARIANT: once an address has used up its guesses for a user, the right password is refused too. Otherwise a
 * pooled client would confirm guesses without any limit.
 */
import { getOrCreate, networkOf, TokenBucket } from '../../common/buckets.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  GATEWAY_LOGINS_WAITING_MAX,
  OVERLOADED_RETRY_AFTER_MS,
  USER_NAME_LENGTH_MAX,
} from '../../common/limits.ts';

/**
 * The wrong passwords allowed from one address for one user. It is half of what the cluster allows a host, so one
 * guesser leaves room for the others even if the cluster cannot tell the gateway's callers apart.
 */
const USER_GUESSES = { burst: 5, perSecond: 0.1 };
/** The wrong passwords allowed from one address for all user names together. */
const ADDRESS_GUESSES = { burst: 100, perSecond: 1 };

/** The logins of one address. They run one at a time, so that other addresses get their turns in the cluster. */
interface Queue {
  tail: Promise<unknown>;
  waiting: number;
}

/** Returns the user name in a `Basic` credential, or null for any other scheme. */
function passwordUserOf(authorization: string): string | null {
  const encoded = /^basic +(.*)/i.exec(authorization)?.[1];
  if (encoded === undefined) return null;
  return Buffer.from(encoded, 'base64').toString().split(':', 1)[0]!.slice(0, USER_NAME_LENGTH_MAX);
}

function refuseIfEmpty(bucket: TokenBucket | undefined, text: string, now: number): void {
  const retryAfterMs = Math.ceil(bucket?.waitMs(1, now) ?? 0);
  if (retryAfterMs > 0) throw new RingkeepError('RATE_LIMITED', text, 'not_applied', { retryAfterMs });
}

/** Throttles the logins of all HTTP clients. */
export class LoginThrottle {
  readonly #guesses = new Map<string, TokenBucket>();
  readonly #queues = new Map<string, Queue>();
  readonly #now: () => number;

  constructor(now = () => performance.now()) {
    this.#now = now;
  }

  /**
   * Checks that `address` may present this credential. Call it before the credential is looked up in the pool.
   * @throws RingkeepError RATE_LIMITED
   */
  check(address: string, authorization: string): void {
    const user = this.#guesses.size === 0 ? null : passwordUserOf(authorization);
    if (user === null) return;
    const bucket = this.#guesses.get(`${networkOf(address)} ${user}`);
    refuseIfEmpty(bucket, 'too many failed logins of this user from your address', this.#now());
  }

  /**
   * Runs `verify`, which asks the cluster about a credential that is not pooled, in the address's turn. Rejects
   * with its error, or with RingkeepError RATE_LIMITED or OVERLOADED.
   */
  async run<T>(address: string, authorization: string, verify: () => Promise<T>): Promise<T> {
    const [network, user] = [networkOf(address), passwordUserOf(authorization)];
    if (user === null) return this.#enqueue(network, verify);
    const bucketOf = (name: string, { perSecond, burst }: typeof USER_GUESSES) =>
      getOrCreate(this.#guesses, name, () => new TokenBucket(perSecond, burst, this.#now()));
    const [ofUser, ofAddress] = [
      bucketOf(`${network} ${user}`, USER_GUESSES),
      bucketOf(network, ADDRESS_GUESSES),
    ];
    // A guess is charged in advance, so that concurrent guesses count. It stays charged after any failure,
    // because its caller has still learned that the password is not a pooled one.
    ofUser.take(1, this.#now());
    refuseIfEmpty(ofAddress, 'too many failed logins from your address', this.#now());
    ofAddress.take(1, this.#now());
    const result = await this.#enqueue(network, verify);
    for (const bucket of [ofUser, ofAddress]) bucket.take(-1, this.#now());
    return result;
  }

  #enqueue<T>(network: string, verify: () => Promise<T>): Promise<T> {
    const queue = this.#queues.get(network) ?? { tail: Promise.resolve(), waiting: 0 };
    if (queue.waiting >= GATEWAY_LOGINS_WAITING_MAX) {
      const text = `${GATEWAY_LOGINS_WAITING_MAX} credentials from your address are already waiting to be verified`;
      throw new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: OVERLOADED_RETRY_AFTER_MS });
    }
    this.#queues.set(network, queue);
    queue.waiting += 1;
    const result = queue.tail.then(verify).finally(() => {
      if (--queue.waiting === 0) this.#queues.delete(network);
    });
    queue.tail = result.catch(() => {});
    return result;
  }
}
