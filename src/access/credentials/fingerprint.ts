/** Computes the fingerprint by which a certificate's public key is listed and revoked. */
import { createHash, type X509Certificate } from 'node:crypto';

/**
 * Returns the first 128 bits of the SHA-256 hash of a certificate's public key (SubjectPublicKeyInfo), in
 * hexadecimal. A renewal keeps the key, and therefore the fingerprint.
 */
export function keyFingerprint({ publicKey }: X509Certificate): string {
  const der = publicKey.export({ type: 'spki', format: 'der' });
  return createHash('sha256').update(der).digest('hex').slice(0, 32);
}
