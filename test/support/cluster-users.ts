/** Starts a secure cluster whose users work with both the SDK and the command line. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { certificateFiles } from '../../src/disk/certificate-files.ts';
import { runInProcess } from './in-process-command.ts';
import { SecureCluster } from './secure-cluster.ts';

/** Starts a cluster, and returns the ways to use it as its administrator and as other users. */
export async function startWithUsers() {
  const site = await SecureCluster.start();
  const { ca, cert, key } = certificateFiles(site.certs, 'user', 'admin');
  const run = (line: string, credentials = ['--tls-cert', cert, '--tls-key', key]) =>
    runInProcess(...line.split(' '), '--url', site.url('r1'), '--tls-ca', ca, ...credentials);
  /** Adds a user with a role of the same name, and runs `role allow` with each of the `grants`. */
  const addUser = async (name: string, ...grants: string[]) => {
    const access = await site.user(name);
    for (const grant of grants) await run(`role allow ${name} ${grant}`);
    const tokenFile = join(site.directory, `${name}.token`);
    writeFileSync(tokenFile, access.token);
    return { db: site.client('r1', access), run: (line: string) => run(line, ['--token-file', tokenFile]) };
  };
  return { admin: site.client('r1'), run, addUser, directory: site.directory, site };
}
