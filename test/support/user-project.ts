/** An empty project of a user's, with a packed Ringkeep installed in it. */

import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { runProgram } from './command.ts';

export const ROOT = resolve(import.meta.dirname, '../..');
/** Only detects a hang. An install from git builds the package, which takes minutes. */
export const INSTALL_MS = 900_000;
export const INSTALL = ['install', '--prefer-offline', '--no-audit', '--no-fund', '--omit=dev'];

/** Returns the environment for a program that reaches the registry, with the certificates that vitest.config.ts has set aside. */
export function installEnvironment(): NodeJS.ProcessEnv {
  return { NODE_EXTRA_CA_CERTS: process.env.RINGKEEP_TEST_CA_CERTS, ...process.env };
}

/** Runs a program to its end, which must be status 0. Resolves with its output. */
export async function runIn(cwd: string, command: string, args: readonly string[]): Promise<string> {
  const { status, stdout, stderr } = await runProgram(command, args, {
    cwd,
    env: installEnvironment(),
    timeoutMs: INSTALL_MS,
  });
  if (status !== 0) throw new Error(`status ${status}: ${command} ${args.join(' ')}\n${stdout}${stderr}`);
  return stdout;
}

/** Copies the project of a packed release, which is installed only once because it never changes. */
async function copyProjectOf(packed: string): Promise<string> {
  const cached = join(ROOT, 'node_modules/.cache/releases', basename(packed, '.tgz'));
  if (!existsSync(cached)) {
    mkdirSync(dirname(cached), { recursive: true });
    const own = await install(dirname(cached), [packed]);
    // Another test may have been faster.
    await rename(own, cached).catch(() => rmSync(own, { recursive: true }));
  }
  const directory = mkdtempSync(join(tmpdir(), 'ringkeep-package-'));
  await runIn(ROOT, 'cp', ['-RPp', `${cached}/.`, directory]);
  return directory;
}

/** Resolves with its directory, which the caller removes. */
export function makeProject(...packages: string[]): Promise<string> {
  const isRelease = packages.length === 1 && dirname(packages[0]!) === join(ROOT, 'test/golden');
  return isRelease ? copyProjectOf(packages[0]!) : install(tmpdir(), packages);
}

async function install(parent: string, packages: readonly string[]): Promise<string> {
  const directory = mkdtempSync(join(parent, 'ringkeep-package-'));
  writeFileSync(join(directory, 'package.json'), '{ "name": "user", "private": true, "type": "module" }\n');
  await runIn(directory, 'npm', [...INSTALL, ...packages]).catch((error: unknown) => {
    rmSync(directory, { recursive: true });
    throw error;
  });
  return directory;
}
