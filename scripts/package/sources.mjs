/** Tells whether dist was built from the sources as they are now. Uses only Node's own modules, so it runs before an install. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
const STAMP = join(ROOT, 'dist/sources.sha256');
const FOLDERS = ['src', 'lab', 'bench', 'proto', 'scripts/package'];
const FILES = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
  'tsconfig.lab.json',
];
/** Tests and benchmark results do not go into the build. */
const IS_SOURCE = /(?<!\.test)\.(ts|mjs|proto)$/;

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

/** Records that a build of the present sources has finished. */
export function stampBuild() {
  writeFileSync(STAMP, hashSources());
}

/** Returns true if a build has finished, and no source has changed since. */
export function isBuildCurrent() {
  const isBuilt = existsSync(STAMP) && existsSync(join(ROOT, 'dist/package/LICENSES.txt'));
  return isBuilt && readFileSync(STAMP, 'utf8') === hashSources();
}
