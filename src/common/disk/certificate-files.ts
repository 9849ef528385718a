/** Files of certificates and keys: what they are called in a directory that `ringkeep certs` has made, and how one is read. */
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { RingkeepError } from '../errors.ts';
import { decodeText } from '../text-encoding.ts';

/** Whom a certificate is for. Its subject has `OU=ringkeep-ROLE` and `CN=NAME`. */
export type CertificateRole = 'node' | 'router' | 'user' | 'etcd';

/** Paths of the authority's certificates, of one's own, and of its key. */
export interface CertificateFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

const PEM_BYTES_MAX = 4 * 1024 * 1024;

/** Returns the paths that a holder has in a directory. */
export function certificateFiles(directory: string, role: CertificateRole, name: string): CertificateFiles {
  const stem = join(directory, `${role}-${name}`);
  return { ca: join(directory, 'ca.crt'), cert: `${stem}.crt`, key: `${stem}.key` };
}

/** Returns the text of a file in PEM, however an editor has saved it. `what` names it in errors. @throws RingkeepError INVALID_ARGUMENT */
export function readPem(label: string, file: string): string {
  const invalidFile = (reason: string, cause?: unknown) =>
    new RingkeepError('INVALID_ARGUMENT', `${label} ${file} ${reason}`, 'not_applied', { cause });
  // Somebody has given the contents in the place of the path; that may be a key.
  if (file.includes('-----BEGIN '))
    throw new RingkeepError('INVALID_ARGUMENT', `${label} takes the path of a file`);
  let text: string | null;
  try {
    const stats = statSync(file);
    text = stats.isFile() && stats.size <= PEM_BYTES_MAX ? decodeText(readFileSync(file)) : null;
  } catch (cause) {
    throw invalidFile(`cannot be read: ${(cause as NodeJS.ErrnoException).code}`, cause);
  }
  if (!text?.includes('-----BEGIN ')) throw invalidFile('is not in PEM format');
  if (text.includes('ENCRYPTED PRIVATE KEY-----') || text.includes('Proc-Type: 4,ENCRYPTED'))
    throw invalidFile('has a passphrase: remove it with `openssl pkey`');
  return text.replace(/^[ \t]+|[ \t\r]+$/gm, '');
}
