/**
 * Creates and looks up the tokens that the cluster issues, which have the form `rk_ID_SECRET`. The secret has
 * 256 random bits, so a fast hash protects it as well as a slow one.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Token } from '../../access/policy/index.ts';

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}

/** Creates a token. `secret` is given to the token's holder; only `id` and `hash` are stored. */
export function newToken(): { id: string; secret: string; hash: string } {
  const id = randomBytes(8).toString('hex');
  const secret = `rk_${id}_${randomBytes(32).toString('base64url')}`;
  return { id, secret, hash: hashOf(secret).toString('base64url') };
}

/**
 * Returns whether a bearer token has the prefix of the cluster's own tokens, as opposed to an identity
 * provider's.
 */
export function isOwnToken(secret: string): boolean {
  return secret.startsWith('rk_');
}

/** Returns the stored token that matches `secret`, if there is one. */
export function findToken(tokens: readonly Token[], secret: string): Token | undefined {
  const token = tokens.find(({ id }) => secret.startsWith(`rk_${id}_`));
  return token && timingSafeEqual(hashOf(secret), Buffer.from(token.hash, 'base64url')) ? token : undefined;
}
