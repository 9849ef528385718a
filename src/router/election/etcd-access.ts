/** What a router is told about getting into etcd, and the files that it reads for that. */
import { type CertificateFiles, readPem } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { EtcdCredentials, EtcdTls } from '../../wire/etcd/index.ts';

/** How etcd lets a router in, and the lease that it takes there. */
export interface EtcdOptions {
  /** Files in PEM: the authority of etcd's certificates; the router's own certificate and its key. With any, TLS is spoken. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly user?: string | undefined;
  readonly password?: string | undefined;
  /** A controller that is lost is replaced after so long; default: CONTROLLER_LEASE_SECONDS. */
  readonly leaseSeconds?: number | undefined;
}

function invalidArgument(text: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text);
}

function readTlsFiles(files: Partial<Record<keyof CertificateFiles, string | undefined>>): EtcdTls {
  const given = Object.entries(files).filter(([, file]) => file !== undefined);
  return Object.fromEntries(
    given.map(([option, file]) => [option, Buffer.from(readPem(`--etcd-${option}`, file!))]),
  );
}

/** What a secure router has for itself. */
export interface RouterTls {
  readonly files: CertificateFiles;
  /** The store has the hashes of passwords: only while a cluster is switched does `etcd://` mean plain text. */
  readonly allowsPlain: boolean;
}

/** Checks the options and their files. `own` counts where they name none. @throws RingkeepError INVALID_ARGUMENT */
export function etcdAccess(
  { ca, cert, key, user, password }: EtcdOptions,
  routerTls?: RouterTls,
): EtcdCredentials {
  if ((cert === undefined) !== (key === undefined))
    throw invalidArgument('--etcd-cert and --etcd-key go together');
  if (user !== undefined && !password)
    throw invalidArgument('--etcd-user needs a password in RINGKEEP_ETCD_PASSWORD');
  readTlsFiles({ ca, cert, key });
  const tls = (isSecureUrl: boolean): EtcdTls | null => {
    if ((ca ?? cert) !== undefined) return readTlsFiles({ ca, cert, key });
    return routerTls !== undefined && (isSecureUrl || !routerTls.allowsPlain)
      ? readTlsFiles(routerTls.files)
      : null;
  };
  return { tls, ...(user !== undefined && { user: { name: user, password: password! } }) };
}
