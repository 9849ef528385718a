/** Defines the parameters and the header that say when a key expires, and converts them to the SDK's options. */
import type { ExpiryOptions } from '../../client/index.ts';
import { TTL_MS_MAX } from '../../common/limits.ts';
import { type Call, invalid, schema } from '../http/index.ts';

export const TTL = {
  ttlMs: schema.integer('The time to live. By default, the key never expires.', 1, TTL_MS_MAX),
};
export const EXPIRY = {
  ...TTL,
  keepTtl: schema.flag(
    'A put keeps the expiry of an existing key. `ttlMs` then applies only to an absent key.',
  ),
};
export const EXPIRY_HEADER = {
  'Ringkeep-Expires-At': schema.text(
    "Instead of `ttlMs`: when the key expires, in ms since 1970 by the gateway's clock. Not with `Idempotency-Key`.",
  ),
};

/** The parsed parameters of `EXPIRY`. */
export interface ExpiryQuery {
  readonly ttlMs?: number;
  readonly keepTtl?: boolean;
}

function ttlMsOf({ request: { headers }, query }: Call<ExpiryQuery>): number | undefined {
  const expiresAt = headers['ringkeep-expires-at'] as string | undefined;
  if (expiresAt === undefined) return query.ttlMs;
  if (query.ttlMs !== undefined) throw invalid('a put may have ttlMs or Ringkeep-Expires-At, but not both');
  // A repeat would have a shorter time to live, and so the cluster would take it for another write.
  if (headers['idempotency-key'] !== undefined)
    throw invalid('a put with an Idempotency-Key cannot have Ringkeep-Expires-At; use ttlMs');
  const ttlMs = Number(expiresAt) - Date.now();
  if (/^\d+$/.test(expiresAt) && ttlMs > 0 && ttlMs <= TTL_MS_MAX) return ttlMs;
  throw invalid('Ringkeep-Expires-At must be a time in ms since 1970 that lies in the next ten years');
}

/**
 * Returns the expiry that a put asks for. Call it just before the write, from which the time to live counts.
 * @throws Problem
 */
export function expiryOf(call: Call<ExpiryQuery>): ExpiryOptions {
  const ttlMs = ttlMsOf(call);
  return { ...(ttlMs !== undefined && { ttlMs }), ...(call.query.keepTtl && { keepTtl: true }) };
}
