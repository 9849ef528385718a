/** Makes a golden sample of a small store: one JSON file with its files, and the rows that must be read from them. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { NodeDisk } from '../../dist/disk/node-disk.js';
import { openLevelStore } from '../../dist/node/store/index.js';

/**
 * Opens a store with `options`, lets `fill` write it, and saves it in test/golden/. With `isCrashed`, it saves the files of the
 * open store. It refuses to replace a sample.
 */
export async function makeStoreSample(name, { isCrashed = false, ...options }, fill) {
  const root = mkdtempSync(join(tmpdir(), 'ringkeep-golden-'));
  const folder = join(root, 'store');
  const store = await openLevelStore(folder, { disk: new NodeDisk(root), path: 'store', ...options });
  const rows = {};
  const put = (key, text, isRenewal = false) => {
    rows[key] = text;
    return promisify(store.write.bind(store))([
      { key: Buffer.from(key), value: Buffer.from(text), isRenewal },
    ]);
  };
  await fill({ put, rows, sync: promisify(store.sync.bind(store)) });
  const close = promisify(store.close.bind(store));
  if (!isCrashed) await close();

  const names = readdirSync(folder).filter((file) => !/^(LOCK|LOG)/.test(file));
  const files = Object.fromEntries(names.map((file) => [file, readFileSync(join(folder, file), 'base64')]));
  if (isCrashed) await close();
  rmSync(root, { recursive: true });
  const sample = new URL(`../../test/golden/${name}`, import.meta.url);
  writeFileSync(sample, `${JSON.stringify({ files, rows }, null, 2)}\n`, { flag: 'wx' });
}
