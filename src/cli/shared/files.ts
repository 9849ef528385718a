/**
 * Files that commands read and write. Those that a command line names are checked before work is spent that a wrong name would lose,
 * and without being opened: a name may be that of a pipe. The errors keep the system's codes.
 */
import { accessSync, constants, existsSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';

function refuse(code: string, text: string): never {
  throw Object.assign(new Error(`${code}: ${text}`), { code });
}

/** Throws ENOENT or EISDIR, with the path, unless it names a file. */
export function requireFile(path: string): void {
  const found = statSync(path, { throwIfNoEntry: false });
  if (found === undefined) refuse('ENOENT', `there is no file ${path}`);
  if (found.isDirectory()) refuse('EISDIR', `${path} is a directory; name a file`);
}

/** Throws unless a file can be written at `path`, if one is given. */
export function requireWritable(path: string | undefined): void {
  if (path === undefined) return;
  const folder = dirname(path);
  if (!existsSync(folder)) refuse('ENOENT', `${path} cannot be written: there is no directory ${folder}`);
  const exists = existsSync(path);
  if (exists) requireFile(path);
  accessSync(exists ? path : folder, constants.W_OK);
}

/** Returns what `read` does; null if its file is not there. */
export function nullIfMissing<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  }
}

/** Writes a file of text and a line end, whole or not at all. */
export function replaceFile(path: string, text: string, options = { flush: true }): void {
  writeFileSync(`${path}.tmp`, `${text}\n`, options);
  renameSync(`${path}.tmp`, path);
}
