/** An empty project of a user's, with a packed Ringkeep installed in it. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { runProgram } from './command.ts';

export const ROOT = resolve(import.meta.dirname, '../..');
/** Only detects a hang. An install from git builds the package, which takes minutes. */
export const INSTALL_MS = 900_000;
export const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--omit=dev'];

/** Runs a program to its end, which must be status 0. Resolves with its output. */
export async function runIn(cwd: string, command: string, args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runProgram(command, args, { cwd, timeoutMs: INSTALL_MS });
  if (status !== 0) throw new Error(`status ${status}: ${command} ${args.join(' ')}\n${stdout}${stderr}`);
  return stdout;
}

/** Resolves with its directory, which the caller removes. */
export async function makeProject(...packages: string[]): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'ringkeep-package-'));
  writeFileSync(join(directory, 'package.json'), '{ "name": "user", "private": true, "type": "module" }\n');
  await runIn(directory, 'npm', [...INSTALL, ...packages]).catch((error: unknown) => {
    rmSync(directory, { recursive: true });
    throw error;
  });
  return directory;
}
