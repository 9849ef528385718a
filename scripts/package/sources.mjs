/** Tells whether dist was built from the sources as they are now. Uses only Node's own modules, so it runs before an install. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const STAMP = join(ROOT, 'dist/sources.sha256');
const UNFINISHED = 'unfinished ';
const FOLDERS = ['src', 'lab', 'bench', 'console', 'proto', 'scripts/package'];
const FILES = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'tsconfig.lab.json',
  'console/tsconfig.json',
];
/** Tests and benchmark results do not go into the build. */
const IS_SOURCE = /(?<!\.test)\.(tsx?|mjs|proto|css|html|svg)$/;

/** Hashes contents, not modification times, which a checkout changes without reason. */
function hashSources() {
  const inFolders = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true }).map((file) => join(folder, file)),
  );
  const hash = createHash('sha256');
  for (const file of [...FILES, ...inFolders.filter((file) => IS_SOURCE.test(file)).sort()]) {
    const size = statSync(join(ROOT, file), { throwIfNoEntry: false })?.size;
    if (size !== undefined) hash.update(`${file} ${size}\n`).update(readFileSync(join(ROOT, file)));
  }
  return hash.digest('hex');
}

/** Marks dist as unfinished, and notes the hash of the sources before the compiler reads them. */
export function beginBuild() {
  mkdirSync(dirname(STAMP), { recursive: true });
  writeFileSync(STAMP, UNFINISHED + hashSources());
}

/** Records that the build has finished. A source that changed after `beginBuild` leaves dist outdated. */
export function finishBuild() {
  if (existsSync(STAMP)) writeFileSync(STAMP, readFileSync(STAMP, 'utf8').replace(UNFINISHED, ''));
}

/** Returns true if a build has finished, and no source has changed since. */
export function isBuildCurrent() {
  const isBuilt = existsSync(STAMP) && existsSync(join(ROOT, 'dist/package/LICENSES.txt'));
  return isBuilt && readFileSync(STAMP, 'utf8') === hashSources();
}
