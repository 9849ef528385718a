/**
 * What makes the cluster of `up` secure: an authority and certificates in DIR/certs, files that are closed to other users, and the ways in
 * for `up` itself, for commands and for programs.
 * INVARIANT: certificates that are good are left alone, and looking at them loads no library.
 */
import { chmodSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ADMIN } from '../../common/access/index.ts';
import { certificateFiles } from '../../common/disk/certificate-files.ts';
import { CERTIFICATE_WARNING_MS } from '../../common/limits.ts';
import { initCa, issue, LOOPBACK_HOSTS, listCertificates, renew } from '../certs/index.ts';
import {
  asError,
  type ClusterEndpoint,
  registerLocalCluster,
  replaceFile,
  secureEndpoint,
} from '../shared/index.ts';
import { CERTS_NAME, ENV_NAME, shortPath } from './data-directory.ts';
import { isRouter } from './routers.ts';

const DAY_MS = 24 * 3_600_000;
/** Before anybody warns of them. */
const RENEW_WITHIN_MS = 2 * CERTIFICATE_WARNING_MS;

/** Those of other users were given the life that they have. */
const isAutoRenewed = (file: string): boolean => !file.startsWith('user-') || file === `user-${ADMIN}.crt`;

/** Returns the folder of the certificates. */
export function certsIn(directory: string): string {
  return join(directory, CERTS_NAME);
}

/** Gives the processes `names` and the first user certificates that last. Rejects with RingkeepError INVALID_ARGUMENT. */
export async function ensureCertificates(directory: string, names: readonly string[]): Promise<void> {
  const certs = certsIn(directory);
  if (!['ca.crt', 'ca.key'].some((name) => existsSync(join(certs, name)))) await initCa(certs);
  const usable = listCertificates(certs).filter(({ trouble }) => trouble === '');
  const holders = [
    { role: 'user' as const, name: ADMIN },
    ...names.map((name) => ({
      role: isRouter(name) ? ('router' as const) : ('node' as const),
      name,
      hosts: LOOPBACK_HOSTS,
    })),
  ];
  for (const holder of holders) {
    const isPresent = usable.some(
      ({ role, name, hasKey }) => role === holder.role && name === holder.name && hasKey,
    );
    if (!isPresent) await issue(certs, holder);
  }
  const isDue = usable.some(
    ({ role, name, expiresAt }) =>
      isAutoRenewed(`${role}-${name}.crt`) && expiresAt! < Date.now() + RENEW_WITHIN_MS,
  );
  // Who has taken the authority's key away renews them there, and is warned by `status`.
  if (isDue && existsSync(join(certs, 'ca.key')))
    await renew(certs, { withinDays: RENEW_WITHIN_MS / DAY_MS, shouldRenew: isAutoRenewed });
}

/** Does the same every day, for as long as this process runs. */
export function scheduleRenewal(directory: string, warn: (text: string) => void): void {
  const check = () =>
    ensureCertificates(directory, []).catch((error) =>
      warn(`certificates are not renewed: ${asError(error).message}`),
    );
  setInterval(check, DAY_MS).unref();
}

function restrictMode(path: string, isDirectory: boolean): void {
  try {
    chmodSync(path, isDirectory ? 0o700 : 0o600);
    for (const entry of isDirectory ? readdirSync(path, { withFileTypes: true }) : [])
      if (!entry.isSymbolicLink()) restrictMode(join(path, entry.name), entry.isDirectory());
  } catch (error) {
    // Somebody else's, as a volume and its lost+found may be.
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') throw error;
  }
}

/** Closes a directory to other users, with all that is in it and all that this process makes from now on. */
export function makePrivate(directory: string): void {
  process.umask(0o077);
  restrictMode(directory, true);
}

/** Returns the way in with the first router's certificate, which counts before any user is known, and whatever becomes of them. */
export function routerEndpoint(directory: string, url: string): ClusterEndpoint {
  const files = certificateFiles(certsIn(directory), 'router', 'router');
  return secureEndpoint(url, files, files);
}

/** Tells commands and programs how the first user gets in. The cluster runs without that, too. */
export function publishCredentials(directory: string, url: string, warn: (text: string) => void): void {
  const files = certificateFiles(certsIn(directory), 'user', ADMIN);
  const envFile = join(directory, ENV_NAME);
  // Quoted so that Node.js and shells read the same.
  const lines = Object.entries({ url, ...files }).map(
    ([name, value]) => `RINGKEEP_${name.toUpperCase()}=${value.includes("'") ? `"${value}"` : `'${value}'`}`,
  );
  try {
    replaceFile(envFile, lines.join('\n'));
    registerLocalCluster({ url, ...files });
  } catch (error) {
    const advice = `export the variables of ${shortPath(envFile)}, or set RINGKEEP_CONFIG to a path that can be written`;
    warn(`commands will not find the credentials automatically (${asError(error).message}): ${advice}`);
  }
}
