/**
 * The notes by which commands find the way into the secure clusters that `ringkeep up` runs for this user, from any folder:
 * one file for each `up`, beside the configuration.
 * INVARIANT: a note counts only while the process that wrote it runs, so one that is left behind disturbs no later cluster.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Context, configFile, writePrivate } from './config.ts';

/** A note. */
export interface LocalCluster extends Context {
  readonly pid: number;
  /** See `birthOf`. */
  readonly birth: string;
}

const folder = (): string => `${configFile()}.up`;
const fileOf = (pid: number): string => join(folder(), `${pid}.json`);

/** Returns what tells a process from a later one with its pid, where the system says it; null: it does not run. */
function processStartTime(pid: number): string | null {
  try {
    // Signal 0 only asks.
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
    // Its `up` has just ended.
    return [];
  }
}

const isRunning = ({ pid, birth }: LocalCluster): boolean => processStartTime(pid) === birth;

/** Returns the clusters that run. Never throws. */
export function localClusters(): LocalCluster[] {
  return readRecords().filter(isRunning);
}

/** Writes a note anew. */
export function saveLocalCluster(record: LocalCluster): void {
  writePrivate(fileOf(record.pid), record);
}

/** Leaves the note of this process until it exits, and removes those of processes that were killed. */
export function registerLocalCluster(context: Context): void {
  const { pid } = process;
  for (const record of readRecords()) if (!isRunning(record)) rmSync(fileOf(record.pid), { force: true });
  saveLocalCluster({ ...context, pid, birth: processStartTime(pid) ?? '' });
  process.once('exit', () => rmSync(fileOf(pid), { force: true }));
}
