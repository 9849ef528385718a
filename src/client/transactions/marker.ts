/**
 * Records the idempotency key of a transaction in a *marker*: a key that the transaction reads first and writes last.
 * A marker holds a `msgpack` list of the result, and since version 0.3.0 the parts of the call's identity.
 *
 *   @transaction:KEY         the first call with this idempotency key
 *   @transaction:KEY:SCOPE   a later call with another scope; SCOPE has 64 bytes, so no KEY can produce this name
 *
 * INVARIANT: a committed call leaves the first of these keys in place, with a result as its first element. Version
 * 0.2.0 reads nothing else, and so does not apply a repeat either.
 */

import { createHash } from 'node:crypto';
import { assert, RingkeepError } from '../../common/errors.ts';
import { TRANSACTION_MARKER_PREFIX } from '../../common/internal-keys.ts';
import { IDEMPOTENCY_MS } from '../../common/limits.ts';
import { CODEC_TAGS, checkIdempotencyKey, decodeValue, encodeItem } from '../calls/index.ts';
import { warnOnce } from '../engine/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import type { Attempt } from './attempt.ts';

/** Tells apart calls with the same idempotency key. */
export interface CallIdentity {
  /** Calls with different scopes are independent. Without one, the idempotency key covers the whole keyspace. */
  readonly scope?: Uint8Array;
  /** Precedes the marker's key. A shared keyspace uses it, so that its grants cover the marker. */
  readonly markerPrefix?: string;
  /** Describes what the call does. Within a scope, a call with another fingerprint is refused. */
  readonly fingerprint: string;
  /** The call's function. A deployment may change its text, so a repeat with another only causes a warning. */
  readonly body?: unknown;
  /** True if a different call within the scope counts as a repeat, with a warning, instead of being refused. */
  readonly skipsIfReused?: boolean;
  /** Returns whether this call has written a marker of version 0.2.0, which holds only its `result`. */
  hasWritten(result: unknown, attempt: Attempt): boolean | Promise<boolean>;
}

type Content = readonly [result?: unknown, scope?: string, fingerprint?: string, bodyHash?: string];

const USED = 'a different call has used this idempotency key; give each its own';

const OTHER_FUNCTION =
  'a call was taken for a repeat and its function did not run, although another function had used its ' +
  'idempotency key; give each transaction, and each update of one document, its own key';

function hashOf(content: string | Uint8Array): string {
  return createHash('sha256').update(content).digest('hex');
}

function idempotencyConflict(text: string): RingkeepError {
  return new RingkeepError('IDEMPOTENCY_CONFLICT', text);
}

/** Returns the identity of a transaction that consists of a function. Any such transaction can repeat another. */
export function identifyFunction(body: unknown): CallIdentity {
  return { fingerprint: 'function', body, hasWritten: () => true };
}

/** The marker of one call. */
export class Marker {
  readonly #context: KeyspaceContext;
  readonly #identity: CallIdentity;
  /** The hash of the call's scope, or the empty string. */
  readonly #scope: string;
  readonly #bodyHash: string;
  /** The keys that may hold the call's marker. */
  readonly #keys: Uint8Array[];
  /** The first of those keys that the current attempt has found absent. */
  #freeKey: Uint8Array | undefined;

  constructor(context: KeyspaceContext, idempotencyKey: string | Uint8Array, identity: CallIdentity) {
    const shared = Buffer.concat([
      Buffer.from((identity.markerPrefix ?? '') + TRANSACTION_MARKER_PREFIX),
      checkIdempotencyKey(idempotencyKey),
    ]);
    this.#context = context;
    this.#identity = identity;
    this.#scope = identity.scope ? hashOf(identity.scope) : '';
    this.#bodyHash = hashOf(String(identity.body)).slice(0, 8);
    this.#keys = this.#scope ? [shared, Buffer.concat([shared, Buffer.from(`:${this.#scope}`)])] : [shared];
  }

  /**
   * Resolves with the result of an earlier call that this one repeats, or with null if there is none.
   * Rejects with IDEMPOTENCY_CONFLICT if a different call has used the key, or may have.
   */
  async read(attempt: Attempt): Promise<{ readonly result: unknown } | null> {
    const contents = await Promise.all(this.#keys.map((key) => this.#readContent(attempt, key)));
    const own = contents.find((content) => content?.[1] === this.#scope);
    const [shared] = contents;
    if (own !== undefined) {
      const [result, , fingerprint, bodyHash] = own;
      if (fingerprint !== this.#identity.fingerprint) return this.#skipOrRefuse(USED, result);
      if (bodyHash !== this.#bodyHash) warnOnce(this.#context, OTHER_FUNCTION);
      return { result };
    }
    if (shared !== undefined && shared.length <= 1) {
      if (await this.#identity.hasWritten(shared[0], attempt)) return { result: shared[0] };
      if (this.#scope === '') throw idempotencyConflict(USED);
      return this.#skipOrRefuse(
        'version 0.2.0 has used this idempotency key, either for another document or for this one before it ' +
          'changed again; check the document, and use a new key if the write is still needed',
        shared[0],
      );
    }
    this.#freeKey = this.#keys[contents.indexOf(undefined)];
    if (this.#freeKey !== undefined) return null;
    throw idempotencyConflict(USED);
  }

  #skipOrRefuse(reason: string, result: unknown): { readonly result: unknown } {
    if (!this.#identity.skipsIfReused) throw idempotencyConflict(reason);
    warnOnce(this.#context, `a write was skipped, because ${reason}`);
    return { result };
  }

  async #readContent(attempt: Attempt, key: Uint8Array): Promise<Content | undefined> {
    const { found, codec, value } = await attempt.get(this.#context.name, key);
    if (!found) return undefined;
    const content = codec === CODEC_TAGS.msgpack ? decodeValue(codec, value) : null;
    if (Array.isArray(content)) return content as unknown as Content;
    throw idempotencyConflict(
      'the marker of this idempotency key holds a value that no transaction has written',
    );
  }

  /** Buffers the write of the marker, after `read` has found none. */
  write(attempt: Attempt, result: unknown): void {
    const key = this.#freeKey;
    assert(
      key !== undefined && attempt.mayHaveRead({ keyspace: this.#context.name, key }, 0),
      'an attempt writes only a marker that it has found absent',
    );
    const value: Content = [result, this.#scope, this.#identity.fingerprint, this.#bodyHash];
    const put = { type: 'put', key, value, ttlMs: IDEMPOTENCY_MS } as const;
    const item = encodeItem({ ...this.#context, codec: 'msgpack' }, put, 'the result of the transaction');
    attempt.write({ ...item, keyspace: this.#context.name });
  }
}
