/**
 * Provides the building blocks of command definitions: options that several commands share, and parsers for
 * option values.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Ack } from '../../client/index.ts';
import {
  CONNECT_TIMEOUT_MS,
  CONNECT_TIMEOUT_MS_MAX,
  REQUEST_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS_MAX,
  SLOW_REQUEST_MS,
} from '../../common/limits.ts';

/** Sets a command's exit status. The status is 0 if this function is never called. */
export type SetStatus = (status: number) => void;

/** Adds commands to the program. */
export type AddCommands = (program: Command, setStatus: SetStatus) => void | Promise<void>;

/** The cluster URL to use when no flag, environment variable or context specifies one. */
export const URL_DEFAULT = 'ringkeep://127.0.0.1:7400';

/** The acknowledgement levels that `--ack` accepts. */
export const ACK_LEVELS: readonly Ack[] = ['leader', 'quorum', 'all'];

/**
 * The command-line flags that select a cluster and credentials. `resolveCluster` turns them into an endpoint.
 */
export interface AccessFlags {
  /**
   * The cluster URL. It may contain credentials. The URL of a saved context may be used instead (see
   * `findTarget`).
   */
  readonly url: string;
  /** The source of `url`: the `--url` flag, RINGKEEP_URL or the built-in default. Absent means `cli`. */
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
  /** How long to wait for the cluster's first reply, in ms. Absent unless `--connect-timeout` is given. */
  readonly connectTimeout?: number;
  readonly json: boolean;
}

/** Options of every command that works in a keyspace. An empty `keyspace` selects the default keyspace. */
export interface KeyspaceFlags extends ClusterOptions {
  readonly keyspace: string;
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

const UNITS_BYTES: Readonly<Record<string, number>> = { '': 1, KIB: 1024, MIB: 1024 ** 2, GIB: 1024 ** 3 };

/** Parses a number of bytes, such as `8MiB`. */
export function parseBytes(text: string): number {
  const [, number, unit = ''] = /^(\d+)\s*([kmg]ib)?$/i.exec(text) ?? [];
  if (number === undefined) throw new InvalidArgumentError('It must be bytes, such as 8388608 or 8MiB.');
  return Number(number) * UNITS_BYTES[unit.toUpperCase()]!;
}

const UNITS_MS: Readonly<Record<string, number>> = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
};

/** Converts a duration with a unit, such as `15m`, to milliseconds. Returns NaN for any other text. */
export function parseDurationMs(text: string): number {
  const [, digits, unit = ''] = /^(\d{1,15})(ms|s|m|h|d)$/.exec(text) ?? [];
  return Number(digits) * (UNITS_MS[unit] ?? Number.NaN);
}

/**
 * Returns a parser that converts a duration such as `15m` to milliseconds and requires it to be in [min,
 * max].
 */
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

/** Adds the options for TLS verification and client credentials: the `--tls-*` options and `--token-file`. */
export function withCredentials(command: Command): Command {
  const option = (flags: string, text: string) => new Option(flags, text).helpGroup('Secure clusters:');
  return command
    .addOption(option('--tls-ca <file>', "the cluster's CA certificate (ca.crt)"))
    .addOption(option('--tls-cert <file>', "a user's certificate"))
    .addOption(option('--tls-key <file>', 'the private key of that certificate'))
    .addOption(option('--tls-servername <host>', 'host name to verify, if not that of the URL'))
    .addOption(option('--token-file <file>', 'a file with a token'));
}

/** Adds `--url` and `--context`, which select the cluster, and the credential options. */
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

/** Adds the options that select a cluster and credentials, plus the timeouts and `--json`. */
export function withCluster(command: Command, timeoutMs: number = REQUEST_TIMEOUT_MS): Command {
  const text = 'timeout of one request, including retries';
  const connectText = `timeout for reaching the cluster (default: ${CONNECT_TIMEOUT_MS})`;
  return withJson(
    withUrl(command)
      .option('--timeout <ms>', text, integerParser(1, REQUEST_TIMEOUT_MS_MAX), timeoutMs)
      .option('--connect-timeout <ms>', connectText, integerParser(1, CONNECT_TIMEOUT_MS_MAX)),
  );
}

/** Adds the options of `withCluster`, plus `--keyspace`. */
export function withKeyspace(command: Command, timeoutMs?: number): Command {
  withCluster(command, timeoutMs);
  return command.option('--keyspace <name>', 'named keyspace instead of the default one', '');
}

/** Creates the `--ack` option for commands that write. */
export function ackOption(): Option {
  const text =
    'acknowledge a write when it is on the disks of the leader, of a quorum, or of all voters ' +
    '(default: the level that `ringkeep ack` shows)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}

/**
 * Creates the `--ack` option for commands that create a cluster. The option sets the cluster's default
 * acknowledgement level.
 */
export function newClusterAckOption(): Option {
  const text = 'default acknowledgement level of writes in a new cluster (default: quorum)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}

/** Creates the `--slow-request-ms` option for commands that start nodes or routers. */
export function slowRequestOption(): Option {
  const text = `log requests that take at least this long (default: ${SLOW_REQUEST_MS})`;
  return new Option('--slow-request-ms <ms>', text)
    .argParser(integerParser(1, 3_600_000))
    .env('RINGKEEP_SLOW_REQUEST_MS');
}

/**
 * Formats the end of a command's help: an optional text, then the examples, each prefixed with `ringkeep`.
 */
export function formatHelp(examples: readonly string[], help = ''): string {
  const lines = examples.map((example) => `  ringkeep ${example}\n`).join('');
  return `${help === '' ? '' : `\n${help}\n`}\nExamples:\n${lines}`;
}
