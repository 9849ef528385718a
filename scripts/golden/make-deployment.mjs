/**
 * Makes test/golden/COMMIT-deployment.json: the description, the state and the units that a release's `ringkeep deploy` has
 * written for a cluster that got a fourth host after its first render. Keys and certificates are left out.
 *
 *     node scripts/golden/make-deployment.mjs COMMIT BUILT_CHECKOUT
 */
import { execFileSync } from 'node:child_process';
import { globSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const [commit, checkout] = process.argv.slice(2);
const KEPT = ['ringkeep.yaml', 'private/state.json', 'hosts/{db1,db4}/units/*'];

using folder = mkdtempDisposableSync(join(tmpdir(), 'ringkeep-golden-'));
const read = (name) => readFileSync(join(folder.path, name), 'utf8');

function deploy(...args) {
  const options = { cwd: folder.path, env: { PATH: process.env.PATH, HOME: folder.path } };
  execFileSync(process.execPath, [resolve(checkout, 'bin/ringkeep.js'), 'deploy', ...args], options);
}

deploy('init', 'db1=10.0.0.1@a', 'db2=10.0.0.2@b', 'db3=10.0.0.3@c', '--backup-to', '/mnt/backups');
deploy('render');
const added = '$&\n  db4: { address: 10.0.0.4, zone: a, roles: [node], nodes: 2 }';
writeFileSync(join(folder.path, 'ringkeep.yaml'), read('ringkeep.yaml').replace(/^ {2}db3:.*/m, added));
deploy('render');

const files = globSync(KEPT, { cwd: folder.path }).toSorted();
writeFileSync(
  join(import.meta.dirname, `../../test/golden/${commit}-deployment.json`),
  `${JSON.stringify(Object.fromEntries(files.map((name) => [name, read(name)])), null, 2)}\n`,
  { flag: 'wx' },
);
