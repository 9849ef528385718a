/** What the certificates in a directory say, and whether they are of its authority. It reads no key, and needs no library. */
import { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { type CertificateRole, readPem } from '../../common/disk/certificate-files.ts';
import { parseIdentity } from '../../wire/dial/index.ts';

/** A certificate in the output of `certs list --json`. */
export interface CertificateSummary {
  readonly file: string;
  /** This and the name are those of the file. */
  readonly role: CertificateRole | 'authority';
  readonly name: string;
  readonly hosts: readonly string[];
  /** Ms since 1970; null: it cannot be read. */
  readonly expiresAt: number | null;
  /** Whether its key lies beside it. */
  readonly hasKey: boolean;
  /** Why it is of no use here, whatever its time; empty: it is. */
  readonly trouble: string;
}

/** By which a process is reached from its own machine. */
export const LOOPBACK_HOSTS: readonly string[] = ['localhost', '127.0.0.1', '::1'];

const FILE = /^(?:ca|(node|router|user|etcd)-(.+))\.crt$/;

function certificatesIn(file: string): X509Certificate[] {
  try {
    const blocks = readPem('', file).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
    return (blocks ?? []).map((block) => new X509Certificate(block));
  } catch {
    return [];
  }
}

function hostsOf({ subjectAltName = '' }: X509Certificate): string[] {
  return [...subjectAltName.matchAll(/(?:DNS|IP Address):([^,]+)/g)].map(([, host = '']) =>
    // A URL writes an IPv6 address in short.
    /^[\dA-F:]+:[\dA-F]+$/.test(host) ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host,
  );
}

/** Returns the certificates of a directory, the authority first. */
export function listCertificates(directory: string): CertificateSummary[] {
  const caCertificates = certificatesIn(join(directory, 'ca.crt'));
  const names = readdirSync(directory).filter((name) => FILE.test(name));
  return names
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .map((fileName) => {
      const file = join(directory, fileName);
      const [, role = 'authority', name = 'ca'] = FILE.exec(fileName)!;
      const known = {
        file,
        role: role as CertificateSummary['role'],
        name,
        hasKey: existsSync(file.replace(/crt$/, 'key')),
      };
      const [leaf, ...intermediates] = certificatesIn(file);
      if (leaf === undefined) return { ...known, hosts: [], expiresAt: null, trouble: 'cannot be read' };
      const holder = parseIdentity(leaf.toLegacyObject());
      const isSigned = caCertificates.some(({ publicKey }) =>
        [leaf, ...intermediates].some((one) => one.verify(publicKey)),
      );
      const misnamed = holder?.role === role && holder.name === name ? '' : 'made for somebody else';
      const trouble = role === 'authority' ? '' : isSigned ? misnamed : 'not signed by ca.crt';
      return { ...known, hosts: hostsOf(leaf), expiresAt: Date.parse(leaf.validTo), trouble };
    });
}
