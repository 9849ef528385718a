/**
 * Installs and builds what is missing or outdated, so that `npm start` and `npm test` work in a fresh clone. It writes only
 * to stderr, because stdout belongs to the command that follows.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isBuildCurrent } from './package/sources.mjs';

const ROOT = join(import.meta.dirname, '..');

/** Compares the lock file with npm's own record of what it has installed. Optional packages depend on the platform. */
function isInstalled() {
  const record = join(ROOT, 'node_modules/.package-lock.json');
  if (!existsSync(record)) return false;
  const [wanted, installed] = [join(ROOT, 'package-lock.json'), record].map(
    (file) => JSON.parse(readFileSync(file, 'utf8')).packages,
  );
  return Object.entries(wanted).every(
    ([path, { version, optional }]) =>
      path === '' || optional === true || installed[path]?.version === version,
  );
}

function npm(announcement, ...args) {
  console.error(announcement);
  const { status } = spawnSync('npm', args, { cwd: ROOT, stdio: ['ignore', 2, 2] });
  if (status === 0) return;
  console.error(`\`npm ${args.join(' ')}\` failed; run it again to see the details`);
  process.exit(status ?? 1);
}

// With NODE_ENV=production, npm would leave out the compiler.
if (!isInstalled()) npm('Installing dependencies...', 'ci', '--include=dev');
if (!isBuildCurrent()) npm('Building...', 'run', '--silent', 'build');
