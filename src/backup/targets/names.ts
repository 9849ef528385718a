/** Decides which names belong to a target's files. Other programs' files are never listed or touched. */
import { assert } from '../../common/errors.ts';
import type { ListedFile } from './target.ts';

/** Excludes `..`, `.DS_Store`, `.snapshot`, `lost+found`, `@eaDir` and the like. */
const PART = /^[\w-][\w.-]*$/;
const WINDOWS_FILE = /^(thumbs\.db|desktop\.ini)$/i;

/** Returns whether `name` is a valid name of a file, or of a folder without its final `/`. */
export function isValidName(name: string): boolean {
  return name.split('/').every((part) => PART.test(part) && !WINDOWS_FILE.test(part));
}

/** Asserts that `name` is a valid name of a file. */
export function assertName(name: string): void {
  assert(isValidName(name), `${JSON.stringify(name)} is not a valid name of a backup file`);
}

/** Asserts that `folder` is empty, or a valid name followed by `/`. */
export function assertFolder(folder: string): void {
  const isValid = folder === '' || (folder.endsWith('/') && isValidName(folder.slice(0, -1)));
  assert(isValid, `${JSON.stringify(folder)} is not a valid name of a backup folder`);
}

/** Sorts `files` in place by the bytes of their names, and returns them. */
export function sortByName(files: ListedFile[]): ListedFile[] {
  return files.sort((a, b) => (a.name < b.name ? -1 : 1));
}
