/**
 * Assembles a directory with today's product and a release's tests, helpers, manual and examples.
 * INVARIANT: none of the release's product code gets there.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../support/user-project.ts';
import { createRelinker } from './moved-imports.ts';

const PRODUCT = [
  'package.json',
  'tsconfig.json',
  'bin',
  'dist',
  'proto',
  'src',
  'lab',
  'bench',
  'deploy',
  'scripts',
];
const FROM_RELEASE = ['test', 'docs', 'examples', 'README.md', 'src/*.test.ts'];
/** These helpers implement internal interfaces, such as the SDK's transport, so they must be today's. */
const INTERNAL_HELPERS = ['test/support/doubles', 'test/support/thread-pool.ts'];

/** Returns why the repository at `root` cannot supply the commit, and what to do about it; null if it can. */
export function missingHistory(commit: string, root = ROOT): string | null {
  const git = (...args: string[]) => spawnSync('git', args, { cwd: root, encoding: 'utf8' });
  if (git('cat-file', '-e', `${commit}^{commit}`).status === 0) return null;
  return git('rev-parse', '--is-shallow-repository').stdout?.trim() === 'true'
    ? `This clone is shallow, and lacks the tests of ${commit}. Run: git fetch --unshallow`
    : `The tests of ${commit} come from git's history. Install git, and run this in a full clone of Ringkeep.`;
}

/** Returns the files that have been changed, moved or removed since a commit. */
export function changedSince(commit: string): string[] {
  const args = ['diff', '--name-only', '--no-renames', '-z', commit];
  return execFileSync('git', args, { cwd: ROOT, encoding: 'utf8' }).split('\0');
}

/** Fills the empty `directory`, and returns the paths of the release's TypeScript files in it. */
export function checkOut(commit: string, directory: string): string[] {
  const input = execFileSync('git', ['archive', commit, ...FROM_RELEASE], { cwd: ROOT, maxBuffer: 2 ** 30 });
  execFileSync('tar', ['-xf', '-'], { cwd: directory, input });
  const paths = execFileSync('tar', ['-tf', '-'], { input, encoding: 'utf8' }).split('\n');
  const files = paths.filter((path) => path.endsWith('.ts'));

  const filter = (path: string): boolean => !path.endsWith('.test.ts');
  for (const path of [...PRODUCT, ...INTERNAL_HELPERS])
    cpSync(join(ROOT, path), join(directory, path), { recursive: true, filter });
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'));

  const relink = createRelinker(directory);
  for (const file of files) {
    const path = join(directory, file);
    writeFileSync(path, relink(file, readFileSync(path, 'utf8')));
  }
  return files;
}
