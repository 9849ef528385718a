/**
 * Resource limits of running processes, by prlimit: only the soft ones, which a process's owner may raise again up to the hard
 * ones. They go with the process, so one that was started again has none of them.
 */
import { RingkeepError } from '#src/common/errors.ts';
import { runProgram } from './tools.ts';

/** What is limited, as prlimit names it: the length of a file, descriptors. */
export type Resource = 'fsize' | 'nofile';

/** Returns a limit, `unlimited` or a number. Rejects with RingkeepError NOT_READY if there is no such process. */
export async function getLimit(pid: number, resource: Resource): Promise<string> {
  const text = await runProgram('prlimit', [
    '--pid',
    `${pid}`,
    `--${resource}`,
    '--raw',
    '--noheadings',
    '-o',
    'SOFT',
  ]);
  const limit = text.trim();
  if (limit === '') throw new RingkeepError('NOT_READY', `prlimit reported no ${resource} of ${pid}`);
  return limit;
}

/** Sets a limit. A process that is gone has none: that is no error. */
export async function setLimit(pid: number, resource: Resource, limit: string): Promise<void> {
  try {
    await runProgram('prlimit', ['--pid', `${pid}`, `--${resource}=${limit}:`]);
  } catch (error) {
    try {
      process.kill(pid, 0);
    } catch {
      return;
    }
    throw error;
  }
}
