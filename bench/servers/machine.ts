/**
 * Describes the environment of a measurement: the machine, the Ringkeep version and commit, and the file
 * system that holds the data. Results cannot be compared without this information.
 */

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, statfsSync } from 'node:fs';
import { availableParallelism, cpus, loadavg, release, totalmem, type } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { monotonicMs } from '../load/monotonic.ts';

export interface Machine {
  readonly cpu: string;
  readonly cores: number;
  readonly memoryBytes: number;
  readonly kernel: string;
  readonly node: string;
}

/** The git commit from which the benchmark runs. */
export interface Commit {
  readonly hash: string;
  /** Whether the working tree has uncommitted changes. */
  readonly changed: boolean;
}

/** Returns this machine's CPU, memory, kernel and Node.js version. */
export function describeMachine(): Machine {
  return {
    cpu: cpus()[0]?.model.trim() ?? 'unknown',
    cores: availableParallelism(),
    memoryBytes: totalmem(),
    kernel: `${type()} ${release()}`,
    node: process.version,
  };
}

/** Returns the package root: the nearest ancestor directory that contains a package.json. */
export function findRoot(): string {
  let folder = dirname(fileURLToPath(import.meta.url));
  while (!existsSync(join(folder, 'package.json'))) folder = dirname(folder);
  return folder;
}

/** Returns the version of the package. */
export function readVersion(): string {
  return (JSON.parse(readFileSync(join(findRoot(), 'package.json'), 'utf8')) as { version: string }).version;
}

/** Returns the commit of the checkout; null for an installed package, or without git. */
export function readCommit(): Commit | null {
  const root = findRoot();
  if (!existsSync(join(root, '.git'))) return null;
  const git = (...args: string[]) =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).trim();
  try {
    return { hash: git('rev-parse', 'HEAD'), changed: git('status', '--porcelain') !== '' };
  } catch {
    return null;
  }
}

/** File system names, by their magic number in statfs(2). */
const FILE_SYSTEMS: Readonly<Record<number, string>> = {
  61267: 'ext4',
  16914836: 'tmpfs',
  2035054128: 'overlayfs',
  2435016766: 'btrfs',
  1481003842: 'xfs',
  801189825: 'zfs',
  26985: 'nfs',
};

/** Returns the file system type of a directory, or its magic number in hex if the type is unknown. */
export function fileSystemOf(folder: string): string {
  const { type: number } = statfsSync(folder);
  return FILE_SYSTEMS[number] ?? `0x${number.toString(16)}`;
}

/** The software version, time and machine conditions of a measurement. */
export interface Environment {
  readonly version: string;
  readonly commit: Commit | null;
  /** The start time of the measurement, in ISO 8601 format. */
  readonly startedAt: string;
  readonly elapsedSeconds: number;
  /** The file system type of the clusters' data directory. */
  readonly fileSystem: string;
  /** The machine's one-minute load average at the start of the measurement. */
  readonly loadAverage: number;
}

/**
 * Records the start time and load average. Returns a function that builds the `Environment`, with the time
 * elapsed until it is called.
 */
export function captureEnvironment(directory: string): () => Environment {
  const startedAt = new Date().toISOString();
  const from = monotonicMs();
  const loadAverage = loadavg()[0] ?? 0;
  return () => ({
    version: readVersion(),
    commit: readCommit(),
    startedAt,
    elapsedSeconds: Math.round((monotonicMs() - from) / 1_000),
    fileSystem: fileSystemOf(directory),
    loadAverage,
  });
}
