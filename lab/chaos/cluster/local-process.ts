/**
 * Finds, identifies and signals the local processes of an external cluster, based on what that cluster
 * reports about them. A pid alone proves nothing: it may belong to another machine or a container, or may
 * have been reused.
 * INVARIANT: a process is signalled only if its command line is `ringkeep KIND` with the requested id, it
 * listens on the port that its cluster reports, and it is still the process that passed these checks. Its
 * start time and command line are read again right before every signal.
 */
import { lookup } from 'node:dns/promises';
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { basename } from 'node:path';
import { isLoopback, parseAddress } from '#src/wire/dial/index.ts';
import { eventually } from './eventually.ts';

/** The role of a process in a cluster. */
export type ProcessKind = 'node' | 'router';

/** Identifies one process on this machine, in a way that is safe against pid reuse. */
export interface LocalProcess {
  readonly pid: number;
  /**
   * The process's start time, in clock ticks since boot. It distinguishes processes that had the same pid.
   */
  readonly startTicks: number;
  readonly commandLine: string;
}

/** The identity of a process as its cluster reports it. */
export interface ReportedProcess {
  readonly kind: ProcessKind;
  readonly id: string;
  readonly pid: number;
  /**
   * The process's addresses, as HOST:PORT. A local process matches only if it listens on at least one of
   * them.
   */
  readonly addresses: readonly string[];
}

/**
 * The result of searching for a node's or router's process on this machine: the process, or the reason why it
 * was not found.
 */
export type ProcessLookup = { readonly process: LocalProcess } | { readonly notFoundReason: string };

const PROGRAMS: readonly string[] = ['ringkeep', 'ringkeep.js'];
/** The code of the LISTEN state in /proc/PID/net/tcp. */
const TCP_LISTEN_STATE = '0A';

function readTextOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/**
 * Returns whether `args` is the command line of `ringkeep KIND` with the given id. A router may omit `--id`.
 */
export function isRingkeep(args: readonly string[], kind: ProcessKind, id: string): boolean {
  const at = args.findIndex((arg, index) => PROGRAMS.includes(basename(arg)) && args[index + 1] === kind);
  if (at < 0) return false;
  const rest = args.slice(at + 2);
  const given = rest.flatMap((arg, index) => {
    if (arg.startsWith('--id=')) return [arg.slice('--id='.length)];
    return arg === '--id' ? [rest[index + 1] ?? ''] : [];
  });
  // If `--id` is repeated, the last value applies.
  const last = given.at(-1);
  return last === undefined ? kind === 'router' : last === id;
}

/**
 * Parses a process's start time, in clock ticks, from the text of /proc/PID/stat. Returns null if the text is
 * malformed. The process name in that text may contain any character.
 */
export function parseStartTicks(stat: string): number | null {
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = Number(fields[19]);
  return fields.length > 19 && Number.isSafeInteger(ticks) ? ticks : null;
}

/** Returns the inodes of the sockets that listen on a port, from /proc/PID/net/tcp or tcp6. */
export function parseListenerInodes(table: string, port: number): string[] {
  const wanted = port.toString(16).toUpperCase().padStart(4, '0');
  return table.split('\n').flatMap((line) => {
    const [, local = '', , state, , , , , , inode] = line.trim().split(/\s+/);
    return state === TCP_LISTEN_STATE && local.endsWith(`:${wanted}`) && inode !== undefined ? [inode] : [];
  });
}

/** Returns the process that currently has this pid, or null if there is none or it is a zombie. */
export function readProcess(pid: number): LocalProcess | null {
  const startTicks = parseStartTicks(readTextOrEmpty(`/proc/${pid}/stat`));
  const commandLine = readTextOrEmpty(`/proc/${pid}/cmdline`);
  return startTicks === null || commandLine === '' ? null : { pid, startTicks, commandLine };
}

/** Returns whether the pid still belongs to the same process, by comparing start time and command line. */
export function isSameProcess({ pid, startTicks, commandLine }: LocalProcess): boolean {
  const now = readProcess(pid);
  return now !== null && now.startTicks === startTicks && now.commandLine === commandLine;
}

/**
 * Returns the kernel's state letter for a process, such as `T` for stopped, or an empty string if it has
 * exited.
 */
export function readProcessState(local: LocalProcess): string {
  if (!isSameProcess(local)) return '';
  return /^State:\s+(\S)/m.exec(readTextOrEmpty(`/proc/${local.pid}/status`))?.[1] ?? '';
}

/**
 * Resolves with `proof` once the process is in the state `wanted`, where an empty string means exited.
 * Rejects with RingkeepError NOT_READY on timeout.
 */
export function waitForProcessState(
  local: LocalProcess,
  wanted: string,
  proof: string,
  timeoutMs: number,
): Promise<string> {
  const reached = eventually(
    `process ${local.pid} to ${wanted === '' ? 'exit' : `reach state ${wanted}`}`,
    (notYet) => {
      const state = readProcessState(local);
      // A stopped process has the state `t` instead of `T` while it is traced.
      return state.toUpperCase() === wanted
        ? proof
        : notYet(state === '' ? 'it has exited' : `its state is ${state}`);
    },
    timeoutMs,
  );
  reached.catch(() => {});
  return reached;
}

/**
 * Sends a signal if the pid still belongs to the same process and permissions allow it. Returns whether the
 * signal was sent.
 */
export function signalIfSame(local: LocalProcess, signal: NodeJS.Signals | 0): boolean {
  if (!isSameProcess(local)) return false;
  try {
    return process.kill(local.pid, signal);
  } catch {
    return false;
  }
}

function listensOn(pid: number, port: number): boolean {
  const inodes = ['tcp', 'tcp6'].flatMap((name) =>
    parseListenerInodes(readTextOrEmpty(`/proc/${pid}/net/${name}`), port),
  );
  if (inodes.length === 0) return false;
  const sockets = new Set(inodes.map((inode) => `socket:[${inode}]`));
  try {
    return readdirSync(`/proc/${pid}/fd`).some((fd) => {
      try {
        return sockets.has(readlinkSync(`/proc/${pid}/fd/${fd}`));
      } catch {
        return false;
      }
    });
  } catch {
    return false;
  }
}

/** Resolves with whether an address belongs to this machine. Host names are looked up. */
export async function isLocalAddress(address: string): Promise<boolean> {
  const { host } = parseAddress(address);
  if (isLoopback(host)) return true;
  const found = await lookup(host, { all: true }).catch(() => []);
  const localInterfaces = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  return found.some(
    ({ address: ip }) =>
      isLoopback(ip) || localInterfaces.some(({ address: other }) => other === ip.replace(/%.*$/, '')),
  );
}

/**
 * Finds the local process that has the kind, id, pid and address that a cluster reports for a node or router,
 * or returns the reason why there is none.
 */
export async function findProcess({ kind, id, pid, addresses }: ReportedProcess): Promise<ProcessLookup> {
  if (process.platform !== 'linux') return { notFoundReason: 'it needs Linux' };
  const isLocal = await Promise.all(addresses.map(isLocalAddress));
  const ports = addresses.filter((_, at) => isLocal[at]).map((address) => parseAddress(address).port);
  if (ports.length === 0) return { notFoundReason: `${id} is on another machine` };
  const found = pid > 1 ? readProcess(pid) : null;
  if (found === null || !isRingkeep(found.commandLine.split('\0'), kind, id))
    return {
      notFoundReason: `${id} reports pid ${pid}, which is not a local \`ringkeep ${kind}\` with that id`,
    };
  if (!signalIfSame(found, 0)) return { notFoundReason: `${id} (${pid}) belongs to another user` };
  if (!ports.some((port) => listensOn(pid, port)))
    return { notFoundReason: `pid ${pid} does not listen on the address of ${id}` };
  return { process: found };
}
