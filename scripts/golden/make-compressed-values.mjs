/**
 * Makes test/golden/compressed-values.json: the files of a small store whose value log has compressed, uncompressed and
 * renewed values, and the rows that must be read from it (test/store/compression.test.ts). It refuses to replace the sample.
 *
 *     npm run build && node scripts/golden/make-compressed-values.mjs
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { NodeDisk } from '../../dist/disk/node-disk.js';
import { HEAD_BYTES, openLevelStore } from '../../dist/node/store/index.js';

const root = mkdtempSync(join(tmpdir(), 'ringkeep-golden-'));
const folder = join(root, 'store');
const always = () => true;
const store = await openLevelStore(folder, {
  disk: new NodeDisk(root),
  path: 'store',
  maySeparate: always,
  mayStoreHeads: always,
  mayCompress: always,
});
const rows = {};

function put(key, text, isRenewal = false) {
  rows[key] = text;
  return promisify(store.write.bind(store))([{ key: Buffer.from(key), value: Buffer.from(text), isRenewal }]);
}

const lines = (name) => Array.from({ length: 70 }, (_, at) => `${name}, line ${at};`).join(' ');
await put('compressed', lines('compressed'));
await put('renewed', lines('renewed'));
await put('renewed', 'a new head'.padEnd(HEAD_BYTES, '.') + rows.renewed.slice(HEAD_BYTES), true);
await put('uncompressed', randomBytes(780).toString('base64'));
await promisify(store.close.bind(store))();

const names = readdirSync(folder).filter((name) => !/^(LOCK|LOG)/.test(name));
const files = Object.fromEntries(names.map((name) => [name, readFileSync(join(folder, name), 'base64')]));
rmSync(root, { recursive: true });
const sample = new URL('../../test/golden/compressed-values.json', import.meta.url);
writeFileSync(sample, `${JSON.stringify({ files, rows }, null, 2)}\n`, { flag: 'wx' });
