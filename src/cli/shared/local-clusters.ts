/**
 * Keeps a record of each secure cluster that `ringkeep up` runs for this user, so that commands find its
 * credentials from any working directory. Each `up` process writes one file, in a folder next to the
 * configuration file.
 * INVARIANT: A record is used only while the process that wrote it is running, so a leftover record cannot
 * affect a later cluster.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Context, configFile, writePrivate } from './config.ts';

/** The record of one running secure `up`: its URL, its credentials and the identity of its process. */
export interface LocalCluster extends Context {
  readonly pid: number;
  /** The start time of the `up` process, which distinguishes it from a later process with the same pid. */
  readonly birth: string;
}

const folder = (): string => `${configFile()}.up`;
const fileOf = (pid: number): string => join(folder(), `${pid}.json`);

/**
 * Returns a process's start time, which distinguishes it from a later process with the same pid. Returns an
 * empty string on systems other than Linux, and null if the process is not running.
 */
function processStartTime(pid: number): string | null {
  try {
    // Signal 0 only checks that the process exists.
    process.kill(pid, 0);
    if (process.platform !== 'linux') return '';
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' ? null : fields[19]!;
  } catch {
    return null;
  }
}

function readRecords(): LocalCluster[] {
  try {
    if (!existsSync(folder())) return [];
    const names = readdirSync(folder()).filter((name) => /^\d+\.json$/.test(name));
    return names.flatMap(readRecord);
  } catch {
    return [];
  }
}

function readRecord(name: string): LocalCluster[] {
  try {
    const record: LocalCluster = JSON.parse(readFileSync(join(folder(), name), 'utf8'));
    return typeof record.url === 'string' && name === `${record.pid}.json` ? [record] : [];
  } catch {
    // The `up` process has just exited and removed its record file.
    return [];
  }
}

const isRunning = ({ pid, birth }: LocalCluster): boolean => processStartTime(pid) === birth;

/** Returns the records of the secure `up` clusters that are still running. Never throws. */
export function localClusters(): LocalCluster[] {
  return readRecords().filter(isRunning);
}

/** Writes a local cluster's record file, replacing any earlier one. */
export function saveLocalCluster(record: LocalCluster): void {
  writePrivate(fileOf(record.pid), record);
}

/** Writes this process's record and removes it on exit. Also removes the records left by killed processes. */
export function registerLocalCluster(context: Context): void {
  const { pid } = process;
  for (const record of readRecords()) if (!isRunning(record)) rmSync(fileOf(record.pid), { force: true });
  saveLocalCluster({ ...context, pid, birth: processStartTime(pid) ?? '' });
  process.once('exit', () => rmSync(fileOf(pid), { force: true }));
}
