/** Runs the command line in the test's own process, which saves the start of a process for each call. */
import { onTestFinished, vi } from 'vitest';
import { buildProgram } from '../../src/cli/main.ts';
import type { CommandResult } from './command.ts';

/** Runs `ringkeep ARGS`, one call at a time. Rejects with the error that the command would print. */
export async function runInProcess(...args: string[]): Promise<CommandResult> {
  const result = { status: 0, stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process[name], 'write').mockImplementation((text) => {
      result[name] += String(text);
      return true;
    }),
  );
  try {
    const argv = ['node', 'ringkeep', ...args];
    const program = await buildProgram(argv, (status) => {
      result.status = status;
    });
    await program.parseAsync(argv);
    return result;
  } finally {
    for (const spy of spies) spy.mockRestore();
  }
}

/** Makes the commands of `runInProcess` take a stream for a terminal, until the test ends. */
export function pretendTerminal(name: 'stdout' | 'stderr'): void {
  const { isTTY } = process[name];
  process[name].isTTY = true;
  onTestFinished(() => {
    process[name].isTTY = isTTY;
  });
}
