/** Finds the processes that a program under test has left behind. */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

/** Returns the processes whose working directory is a folder, even if it has been deleted. */
export function processesIn(folder: string): string[] {
  if (process.platform !== 'linux') return [];
  return readdirSync('/proc').filter((pid) => {
    if (!/^\d+$/.test(pid)) return false;
    try {
      const named = readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes(folder);
      return Number(pid) !== process.pid && (named || readlinkSync(`/proc/${pid}/cwd`).startsWith(folder));
    } catch {
      return false;
    }
  });
}
