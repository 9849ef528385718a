/** The cluster's own tokens: `rk_ID_SECRET`. The secret has 256 random bits, so a plain hash of it is as good as a slow one. */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { Token } from '../../common/access/index.ts';

function hashOf(secret: string): Buffer {
  return createHash('sha256').update(secret).digest();
}

/** Returns a new token: what its holder is told, and what is stored. */
export function newToken(): { id: string; secret: string; hash: string } {
  const id = randomBytes(8).toString('hex');
  const secret = `rk_${id}_${randomBytes(32).toString('base64url')}`;
  return { id, secret, hash: hashOf(secret).toString('base64url') };
}

/** Whether a text is meant as one of these, and not as a provider's. */
export function isOwnToken(secret: string): boolean {
  return secret.startsWith('rk_');
}

/** Returns the stored token that a secret is of. */
export function findToken(tokens: readonly Token[], secret: string): Token | undefined {
  const token = tokens.find(({ id }) => secret.startsWith(`rk_${id}_`));
  return token && timingSafeEqual(hashOf(secret), Buffer.from(token.hash, 'base64url')) ? token : undefined;
}
