/** The options that make a node or a router secure, and what the process does for its files then. */
import { chmodSync } from 'node:fs';
import { type Command, Option } from 'commander';
import type { SecurityOptions } from '../../wire/auth/index.ts';

export interface SecurityFlags {
  readonly certs?: string;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsMin?: '1.2' | '1.3';
  readonly allowPlain?: boolean;
  readonly auditLog?: string;
}

/** Adds the options. */
export function withSecurity(command: Command): Command {
  return command
    .option('--certs <dir>', 'enable TLS and authentication with the files from `ringkeep certs`')
    .option('--tls-ca <file>', 'your own CA certificate, instead of --certs')
    .option('--tls-cert <file>', "this process's certificate")
    .option('--tls-key <file>', 'the private key of that certificate')
    .addOption(new Option('--tls-min <version>', 'minimum TLS version; default: 1.3').choices(['1.2', '1.3']))
    .option('--allow-plain', 'while switching to TLS: also accept unauthenticated plain text')
    .option('--audit-log <file>', 'the audit log; default: audit.jsonl in the data directory');
}

/** Returns what the flags say; undefined: nothing. */
export function securityFromFlags(flags: SecurityFlags): SecurityOptions | undefined {
  const { certs, tlsCa: ca, tlsCert: cert, tlsKey: key, tlsMin, allowPlain, auditLog } = flags;
  const options = { certs, ca, cert, key, tlsMin, allowPlain, auditLog };
  return Object.values(options).some((value) => value !== undefined) ? options : undefined;
}

/** Starts a process whose files, if it is secure, no other user of the machine gets at. Only a start shows that the directory is its own. */
export async function startWithPrivateFiles<
  Options extends { security: unknown; dataDirectory?: string },
  Service,
>(start: (options: Options) => Promise<Service>, options: Options): Promise<Service> {
  if (options.security === undefined) return start(options);
  process.umask(0o077);
  const service = await start(options);
  try {
    if (options.dataDirectory !== undefined) chmodSync(options.dataDirectory, 0o700);
  } catch (error) {
    // A volume that belongs to somebody else; what is made in it is this user's alone.
    if (!['EPERM', 'ENOENT'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
  }
  return service;
}
