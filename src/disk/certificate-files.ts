/** Defines the names of the certificate and key files in a directory created by `ringkeep certs`. */
import { join } from 'node:path';

/**
 * The kind of process or person that a certificate is issued to. The certificate's subject has
 * `OU=ringkeep-ROLE` and `CN=NAME`.
 */
export type CertificateRole = 'node' | 'router' | 'gateway' | 'user' | 'etcd';

/**
 * The paths of the files that a process or user needs for TLS: the CA certificates, its own certificate, and
 * its private key.
 */
export interface CertificateFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/**
 * Returns the paths, within `directory`, of the TLS files of the node, router, user or etcd member `name`.
 */
export function certificateFiles(directory: string, role: CertificateRole, name: string): CertificateFiles {
  const stem = join(directory, `${role}-${name}`);
  return { ca: join(directory, 'ca.crt'), cert: `${stem}.crt`, key: `${stem}.key` };
}
