/** What commands are defined with: the options that several of them have, and parsers of their values. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { Ack } from '../../client/index.ts';
import { REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';

/** Sets the exit status of a command; without a call it is 0. */
export type SetStatus = (status: number) => void;

/** Adds commands to the program. */
export type AddCommands = (program: Command, done: SetStatus) => void | Promise<void>;

/** Where a cluster is looked for when nothing says otherwise. */
export const URL_DEFAULT = 'ringkeep://127.0.0.1:7400';

/** Levels of acknowledgement, as options name them. */
export const ACK_LEVELS: readonly Ack[] = ['leader', 'quorum', 'all'];

/** Options of every command that talks to a cluster. */
export interface ClusterOptions {
  readonly url: string;
  readonly timeout: number;
  readonly json: boolean;
}

/** Options of every command that works in a keyspace; the empty name is the default one. */
export interface KeyspaceFlags extends ClusterOptions {
  readonly keyspace: string;
}

type Given<T> = { [K in keyof T]?: Exclude<T[K], undefined> };

/** Returns the fields that are set: optional options are left out, never undefined. */
export function given<T extends object>(record: T): Given<T> {
  return Object.fromEntries(Object.entries(record).filter(([, value]) => value !== undefined)) as Given<T>;
}

/** Returns a parser of whole numbers in [min, max]. */
export function count(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d+$/.test(text) || value < min || value > max) {
      throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`);
    }
    return value;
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

/** Adds `--url`, which finds the cluster. */
export function withUrl(command: Command): Command {
  const url = new Option('--url <url>', 'the cluster, ringkeep://HOST:PORT[,HOST:PORT]');
  return command.addOption(url.env('RINGKEEP_URL').default(URL_DEFAULT));
}

/** Adds the options that find the cluster, and `--json`. */
export function withCluster(command: Command, timeoutMs: number = REQUEST_TIMEOUT_MS): Command {
  const text = 'how long one request may take, with its retries';
  return withJson(
    withUrl(command).option('--timeout <ms>', text, count(1, REQUEST_TIMEOUT_MS_MAX), timeoutMs),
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
    'acknowledge when it is on the disks of the leader, of a quorum, or of all voters (default: as `ringkeep ack` tells)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}

/** The option `--ack` of what forms a cluster. */
export function newClusterAckOption(): Option {
  const text = 'whose disks a write waits for in a new cluster, unless it names a level (default: quorum)';
  return new Option('--ack <level>', text).choices(ACK_LEVELS);
}
