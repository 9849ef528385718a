/**
 * npm's `prepare`: builds where no build was finished, so that an install from git runs. npm calls it twice for such an install, and for
 * `npx ringkeep` in a checkout, where a cluster may be running from dist: a build that is there is left alone.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';

/** What build.mjs writes last. */
const isBuilt = existsSync('dist/package/LICENSES.txt') && existsSync('dist/quick/names.json');
/** npm tells scripts of --omit=dev by NODE_ENV. */
const lacksTools = process.env.NODE_ENV === 'production' && !existsSync('node_modules/rolldown');

if (!isBuilt && lacksTools) console.error('ringkeep is not built: that needs the development dependencies');
else if (!isBuilt)
  process.exitCode = spawnSync('npm', ['run', '--silent', 'build'], { stdio: 'inherit' }).status ?? 1;
