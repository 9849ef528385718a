/** Support for the runner's own tests, which use shell commands as suites. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { temporaryDirectory } from '../contract/callbacks.ts';
import { eventually } from '../support/wait.ts';
import type { RunContext } from './execution.ts';

export interface FakeRun extends RunContext {
  readonly lines: string[];
  interrupt(): void;
}

/** A command that starts a child, writes its id to the file `pid`, and hangs. */
export const HANG = "sh -c 'sleep 300 & echo $! >pid.new; mv pid.new pid; wait'";

/** Returns a context in a new directory, or in that of an earlier run. */
export function fakeRun(earlier?: RunContext, commit = 'first'): FakeRun {
  const { path, remove } = temporaryDirectory();
  const [root, controller, lines] = [earlier?.root ?? path, new AbortController(), [] as string[]];
  onTestFinished(remove);
  onTestFinished(() => controller.abort());
  const print = (text: string): void => {
    for (const line of text.split('\n')) lines.push(line);
  };
  return {
    root,
    directory: root,
    commit,
    signal: controller.signal,
    print,
    lines,
    interrupt: () => controller.abort(),
  };
}

/** Waits for the file `pid`, and returns its number. */
export async function pidIn({ root }: RunContext): Promise<number> {
  await eventually('the command to start', () => existsSync(join(root, 'pid')));
  return Number(readFileSync(join(root, 'pid'), 'utf8'));
}
