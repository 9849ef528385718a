/** Creates directories. This file does not load LevelDB, so that every command can use it. */
import * as fs from 'node:fs';
import { dirname, resolve } from 'node:path';

/**
 * Creates a directory and its missing parents, one at a time. An existing directory is not an error. Throws
 * the system error, which is EEXIST or ENOTDIR if the path or a parent is a file.
 *
 * This avoids `mkdirSync` with `recursive`: if mkdir(2) returns ENOENT although the parent exists, as in
 * /proc, Node.js alternates between parent and child forever (seen with Node.js 20).
 */
export function makeDirectories(path: string, mode = 0o777): void {
  const missing: string[] = [];
  let existing = resolve(path);
  // Use lstat so that a dangling symbolic link counts as existing; mkdir would fail on it with EEXIST.
  while (fs.lstatSync(existing, { throwIfNoEntry: false }) === undefined) {
    missing.push(existing);
    existing = dirname(existing);
  }
  for (const directory of missing.reverse()) {
    try {
      fs.mkdirSync(directory, { mode });
    } catch (error) {
      // Another process may have created the directory in the meantime.
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
  }
  if (fs.statSync(path).isDirectory()) return;
  throw Object.assign(new Error(`EEXIST: file already exists, mkdir '${path}'`), { code: 'EEXIST' });
}
