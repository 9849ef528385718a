/**
 * Measures a store that has as many files as one of a given size, although each is tiny. The part `imitation` of the growth
 * study runs this program twice for each case: `fill KIND GIB DIRECTORY`, and then `measure KIND GIB DIRECTORY`, which prints JSON.
 * It needs Linux.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { printJson } from '#src/cli/base/index.ts';
import { NodeDisk } from '#src/disk/node-disk.ts';
import * as tables from '#src/disk/tables/index.ts';
import { LEVEL_STORE_DEFAULTS, type LevelStore, openLevelStore, TableIndex } from '#src/node/store/index.ts';

const [action, kind, gibibytes, root] = process.argv.slice(2) as [string, string, string, string];
const directory = join(root, 'store');
const place = { disk: new NodeDisk(root), path: 'store', maySeparate: () => true };
const { tableBytesMax, valueFileBytesMax } = LEVEL_STORE_DEFAULTS;
const FILES = (Number(gibibytes) * 2 ** 30) / (kind === 'tables' ? tableBytesMax : valueFileBytesMax);
const REPLICAS = 48;
const VALUES_PER_FILE = 64;
const ROUNDS = 10;
const FILES_PER_ROUND = 12;
const READ_BATCHES = 10;

/** Returns a key like a node's, which begins with its replica. The keys are in the order of their numbers. */
function keyOf(file: number, row = 0): Buffer {
  const replica = `${Math.floor((REPLICAS * file) / FILES)}`.padStart(9, '0');
  return Buffer.from(`${replica}user:${`${file * VALUES_PER_FILE + row}`.padStart(10, '0')}`);
}

async function fillTables(): Promise<void> {
  const files = new tables.StoreFiles(directory);
  const entries: tables.TableEntry[] = [];
  for (let at = 0; at < FILES; at++) {
    const key = tables.taggedKey(keyOf(at), 1, false);
    const bytes = tables.encodeTable([{ stored: tables.encodeBlock([[key, Buffer.of(1)]]), last: key }]);
    const entry = { number: at + 1, level: 3, bytes: bytes.length, smallest: key, largest: key };
    writeFileSync(join(directory, tables.tableName(entry)), bytes);
    const layout = await tables.openAndCheckTable(files, entry);
    writeFileSync(
      join(directory, new TableIndex(files, entry, layout).fileName),
      tables.encodeIndex(layout).bytes,
    );
    entries.push({ ...entry, digest: layout.digest });
  }
  const list = { ...tables.emptyList(FILES + 1), sequence: 1, tables: entries };
  await tables.installManifest(files, list);
  await files.replace(tables.CHECKED_NAME, await tables.encodeChecked({ ...list, lost: [], ordered: true }));
}

function write(store: LevelStore, keys: readonly Buffer[], valueBytes: number): Promise<void> {
  const rows = keys.map((key) => ({ key, value: randomBytes(valueBytes) }));
  return promisify(store.write).call(store, rows);
}

async function fillValues(): Promise<void> {
  const sizes = {
    valueLogBytesMin: 1,
    valueFileBytesMin: 2_400,
    valueFileBytesMax: 2_400,
    startValueBytes: 1,
  };
  const store = await openLevelStore(directory, { ...place, ...sizes });
  const keysOf = (file: number) => Array.from({ length: VALUES_PER_FILE }, (_, row) => keyOf(file, row));
  for (let file = 0; file < FILES; file++) await write(store, keysOf(file), 2);
  await delay(2_000);
  await promisify(store.close).call(store);
}

/** Returns the CPU time of the event loop's thread, without the time that it has waited for a core. */
function loopMs(): number {
  return Number.parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8'), 10) / 1e6;
}

/**
 * Writes, flushes, reads and deletes under an open view, which makes LevelDB compact tables of every level. Each round writes
 * to a few neighbouring files. LevelDB limits a compaction by its bytes, so it would otherwise merge all the tiny tables at once.
 */
async function use(store: LevelStore): Promise<void> {
  const keysIn = (first: number, files: number): Buffer[] =>
    Array.from({ length: 100 }, () => keyOf(first + Math.floor(Math.random() * files)));
  const range = { from: keyOf(0), to: keyOf(Math.floor(FILES / REPLICAS)) };
  await new Promise((resolve) => store.openView(resolve, { range, purpose: 'scrub' }));
  for (let round = 0; round < ROUNDS; round++) {
    const first = Math.floor(((FILES - FILES_PER_ROUND) * round) / ROUNDS);
    // The rows of value files lie above all keys, and would make a new table overlap all others.
    await write(store, keysIn(first, FILES_PER_ROUND), kind === 'tables' ? 100 : 16_384);
    await promisify(store.sync).call(store);
    for (let batch = 0; batch < READ_BATCHES; batch++) {
      await promisify(store.getMany).call(store, keysIn(0, FILES));
      await nextTurn();
    }
    await new Promise((resolve) => store.clear(keyOf(first), keyOf(first + FILES_PER_ROUND), resolve));
  }
  await promisify(store.sync).call(store);
  await delay(LEVEL_STORE_DEFAULTS.checkIntervalMs);
}

async function measure(): Promise<void> {
  const startedAt = performance.now();
  const store = await openLevelStore(directory, { ...place, startValueBytes: 10_000, reclaimBytesMin: 0 });
  const values = {
    startSeconds: (performance.now() - startedAt) / 1_000,
    turnMs: 0,
    openFiles: 0,
    rssMiB: 0,
  };
  await delay(100);
  let last = loopMs();
  const turns = setInterval(() => {
    values.turnMs = Math.max(values.turnMs, loopMs() - last);
    last = loopMs();
  }, 1);
  const files = setInterval(() => {
    values.openFiles = Math.max(values.openFiles, readdirSync('/proc/self/fd').length);
  }, 200);
  await use(store);
  for (const timer of [turns, files]) clearInterval(timer);
  values.rssMiB = Number(/VmHWM:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))![1]) / 1_024;
  await promisify(store.close).call(store);
  await printJson(values);
}

// The store's timers do not keep a process alive.
const alive = setInterval(() => {}, 1_000);
if (action === 'measure') await measure();
else await (kind === 'tables' ? fillTables() : fillValues());
clearInterval(alive);
