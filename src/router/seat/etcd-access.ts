/** What a router is told about getting into etcd, and the files that it reads for that. */
import { basename, dirname } from 'node:path';
import { NodeDisk } from '../../common/disk/node-disk.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { EtcdAccess } from '../../wire/etcd/index.ts';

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

function invalid(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
}

function readPem(option: string, file: string): Buffer {
  let bytes: Buffer;
  try {
    bytes = Buffer.from(new NodeDisk(dirname(file)).readSync(basename(file)));
  } catch (cause) {
    throw invalid(`--etcd-${option} ${file} cannot be read: ${(cause as Error).message}`, cause);
  }
  if (!bytes.includes('-----BEGIN ')) throw invalid(`--etcd-${option} ${file} is not in PEM`);
  return bytes;
}

/** Checks the options and their files. @throws RingkeepError INVALID_ARGUMENT */
export function etcdAccess({ ca, cert, key, user, password }: EtcdOptions): EtcdAccess {
  if ((cert === undefined) !== (key === undefined)) throw invalid('--etcd-cert and --etcd-key go together');
  if (user !== undefined && !password)
    throw invalid('--etcd-user needs a password in RINGKEEP_ETCD_PASSWORD');
  const files = Object.entries({ ca, cert, key }).filter(([, file]) => file !== undefined);
  const tls = () => Object.fromEntries(files.map(([option, file]) => [option, readPem(option, file!)]));
  tls();
  return {
    ...(files.length > 0 && { tls }),
    ...(user !== undefined && { user: { name: user, password: password! } }),
  };
}
