/** What commands are defined with: the options that several of them have, and parsers of their values. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Ack } from '../../client/index.ts';
import { REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';

/** Sets the exit status of a command; without a call it is 0. */
export type SetStatus = (status: number) => void;

/** Adds commands to the program. */
export type AddCommands = (program: Command, setStatus: SetStatus) => void | Promise<void>;

/** Where a cluster is looked for when nothing says otherwise. */
export const URL_DEFAULT = 'ringkeep://127.0.0.1:7400';

/** Levels of acknowledgement, as options name them. */
export const ACK_LEVELS: readonly Ack[] = ['leader', 'quorum', 'all'];

/** What a command line says of its cluster; `resolveCluster` tells what that comes to. */
export interface AccessFlags {
  /** It may have credentials in it, and a context may take its place. */
  readonly url: string;
  /** Default: `cli`. */
  readonly urlFrom?: 'cli' | 'env' | 'default';
  readonly context?: string | undefined;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsServername?: string;
  readonly tokenFile?: string;
}

/** Options of every command that talks to a cluster. */
export interface ClusterOptions extends AccessFlags {
  readonly timeout: number;
  readonly json: boolean;
}

/** Options of every command that works in a keyspace; the empty name is the default one. */
export interface KeyspaceFlags extends ClusterOptions {
  readonly keyspace: string;
}

type Defined<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Returns the fields that are set: optional options are left out, never undefined. */
export function omitUndefined<T extends object>(record: T): Defined<T> {
  return Object.fromEntries(Object.entries(record).filter(([, value]) => value !== undefined)) as Defined<T>;
}

/** Returns a parser of whole numbers in [min, max]. */
export function integerParser(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    }
    return value;
  };
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Returns the milliseconds of a number with its unit, as in 15m; NaN of anything else. */
export function parseDurationMs(text: string): number {
  const [, digits, unit = ''] = /^(\d{1,15})(ms|s|m|h|d)$/.exec(text) ?? [];
  return Number(digits) * (UNITS_MS[unit] ?? Number.NaN);
}

/** Returns a parser of such times in [min, max]. */
export function durationParser(min: string, max: string): (text: string) => number {
  return (text) => {
    const ms = parseDurationMs(text);
    if (ms >= parseDurationMs(min) && ms <= parseDurationMs(max)) return ms;
    throw new InvalidArgumentError(
      `It must be a number with its unit (s, m, h or d), from ${min} to ${max}.`,
    );
  };
}

/** Collects the values of an option that may be given several times. */
export function collect(text: string, earlier: readonly string[]): readonly string[] {
  return [...earlier, text];
}

/** Adds `--json`. */
export function withJson(command: Command): Command {
  return command.option('--json', 'print JSON', false);
}

/** Adds the options that say whom to trust and what to show. */
export function withCredentials(command: Command): Command {
  const option = (flags: string, text: string) => new Option(flags, text).helpGroup('Secure clusters:');
  return command
    .addOption(option('--tls-ca <file>', "the cluster's CA certificate (ca.crt)"))
    .addOption(option('--tls-cert <file>', "a user's certificate"))
    .addOption(option('--tls-key <file>', 'the private key of that certificate'))
    .addOption(option('--tls-servername <host>', 'host name to verify, if not that of the URL'))
    .addOption(option('--token-file <file>', 'a file with a token'));
}

/** Adds `--url` and `--context`, which find the cluster, and the credentials. */
export function withUrl(command: Command): Command {
  const url = new Option(
    '--url <url>',
    'the cluster, ringkeep://HOST:PORT[,HOST:PORT]; with TLS ringkeeps://',
  );
  command
    .addOption(url.env('RINGKEEP_URL').default(URL_DEFAULT))
    .option('--context <name>', 'the context to use; see `ringkeep context list`')
    .hook('preAction', () => void command.setOptionValue('urlFrom', command.getOptionValueSource('url')));
  return withCredentials(command);
}

/** Adds the options that find the cluster, and `--json`. */
export function withCluster(command: Command, timeoutMs: number = REQUEST_TIMEOUT_MS): Command {
  const text = 'timeout of one request, including retries';
  return withJson(
    withUrl(command).option('--timeout <ms>', text, integerParser(1, REQUEST_TIMEOUT_MS_MAX), timeoutMs),
  );
}

/** Adds the same, and `--keyspace`. */
export function withKeyspace(command: Command, timeoutMs?: number): Command {
  withCluster(command, timeoutMs);
  return command.option('--keyspace <name>', 'named keyspace instead of the default one', '');
}

/** The option `--ack` of a write. */
export function ackOption(): Option {
  const text =
    'acknowledge a write when it is on the disks of the leader, of a quorum, or of all voters ' +
    '(default: the level that `ringkeep ack` shows)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}

/** The option `--ack` of what forms a cluster. */
export function newClusterAckOption(): Option {
  const text = 'default acknowledgement level of writes in a new cluster (default: quorum)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}
