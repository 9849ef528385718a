/**
 * Makes test/golden/stale-versions: a cluster of version 0.1.0 in which n1's store shows every effect of LevelDB's
 * snapshot defect (src/node/store/version-order.ts), while n2 and n3 are sound.
 *
 *     node scripts/golden/make-stale-versions.mjs BUILT_CHECKOUT_OF_151c5b3
 *
 * By itself the defect needs hundreds of megabytes. So the cluster writes old and new values, and the script replays n1's
 * rows into LevelDB under a snapshot. Large padding values end each table between two versions of a chosen key, and
 * manual compactions then move some of these tables down. Compression is off, so that the padding packs into little.
 */
import { rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Level } from 'level';
import { GoldenCluster } from './cluster.mjs';

if (process.argv[2] === undefined) throw new Error('name a built checkout of 151c5b3');
const checkout = resolve(process.argv[2]);
const { connect } = await import(pathToFileURL(join(checkout, 'dist/package/client.js')).href);

const TABLE_BYTES = 1024 * 1024;
/** Longer than a block, so that even a deletion of such a key completes a block, and with it a full table. */
const KEY_BYTES = 3_000;
/** Leaves less room in a table than one long key takes. */
const PADDING_BYTES = TABLE_BYTES - 1_800;
/** In key order. The table with the new version of a `moved` key goes down alone; the others stay split. */
const CASES = [
  { name: 'a-stale-value', before: 'old', after: 'new', moved: true },
  { name: 'b-stale-deletion', before: null, after: 'new', moved: true },
  { name: 'c-lost-deletion', before: 'old', after: null, moved: true },
  { name: 'd-split-value', before: 'old', after: 'new' },
  // Its table begins with the old version of the previous key.
  { name: 'e-split-deletion', before: 'old', after: null, paddingBytes: PADDING_BYTES - KEY_BYTES - 100 },
];

const cluster = new GoldenCluster('stale-versions', { checkout, protocol: 5, partitions: 1, nodeFlags: [] });
const store = join(cluster.directory, 'n1/store');
const keyOf = ({ name }) => `${name}/3-key`.padEnd(KEY_BYTES, '.');
/** Returns the key of a row of n1's only replica: see src/node/core/state/layout.ts. */
const rowKey = (rows, key) => Buffer.concat([rows[0][0].subarray(0, 10), Buffer.from(key)]);

function openLevel() {
  const sizes = { writeBufferSize: 64 * TABLE_BYTES, maxFileSize: TABLE_BYTES, blockSize: 1024 };
  return new Level(store, { keyEncoding: 'buffer', valueEncoding: 'buffer', compression: false, ...sizes });
}

async function runCluster(write) {
  const db = connect(await cluster.start(), { codec: 'string', ack: 'all', requestTimeoutMs: 60_000 });
  await write(db);
  await db.close();
  // The followers apply the last write after the leader's next heartbeat.
  await delay(3_000);
  await cluster.stop('SIGTERM');
}

/** Runs the cluster for some writes, and resolves with the rows of n1's store afterwards. */
async function rowsAfter(write) {
  await runCluster(write);
  const level = openLevel();
  return level
    .iterator()
    .all()
    .finally(() => level.close());
}

async function writeNew(db, entries) {
  const put = async (key, value, shown = { value }) =>
    entries.push({ keyspace: '', key, ...shown, version: (await db.put(key, value)).version });
  const pad = (key, times) => put(key, '.'.repeat(times), { repeat: { text: '.', times } });
  for (const one of CASES) {
    const { name, after, moved, paddingBytes = PADDING_BYTES } = one;
    await put(`${name}/1-anchor`, 'anchor');
    await pad(`${name}/2-padding`, paddingBytes);
    if (after !== null) await put(keyOf(one), after);
    else {
      await db.delete(keyOf(one));
      entries.push({ keyspace: '', key: keyOf(one), absent: true });
    }
    if (!moved) continue;
    await put(`${name}/4-anchor`, 'anchor');
    await pad(`${name}/5-padding`, PADDING_BYTES);
  }
}

async function rebuildStore(oldRows, newRows) {
  await rm(store, { recursive: true });
  const level = openLevel();
  await level.open();
  const compact = (key) => level.compactRange(key, key);
  const flush = () => compact(Buffer.of(255));
  const copy = (rows, key) => {
    const value = rows.find(([found]) => found.equals(key))?.[1];
    return value === undefined ? level.del(key) : level.put(key, value);
  };
  // Each anchor becomes a table in level 2. The second one keeps a compaction from growing to include the next table.
  for (const [key] of newRows.filter(([key]) => key.includes('-anchor')))
    await copy(newRows, key).then(flush);
  // One table that spans all keys lands in level 1, so that the next one stays in level 0.
  for (const key of [newRows[0][0], newRows.at(-1)[0]]) await copy(newRows, key);
  await flush();
  const snapshot = level.snapshot();
  const keys = CASES.map((one) => rowKey(newRows, keyOf(one)));
  for (const key of keys) await copy(oldRows, key);
  for (const key of keys) await copy(newRows, key);
  const others = newRows.filter(([key]) => !keys.some((one) => one.equals(key)));
  for (const [key, value] of others) await level.put(key, value);
  await compact(keys[0]);
  await snapshot.close();
  for (const { name } of CASES.filter(({ moved }) => moved))
    await compact(rowKey(newRows, `${name}/1-anchor`));
  for (const [at, { name, before, after, moved }] of CASES.entries()) {
    const found = (await level.get(keys[at]))?.subarray(32).toString() ?? null;
    if (found !== (moved ? before : after)) throw new Error(`LevelDB returns ${found} for ${name}`);
  }
  await level.close();
}

await cluster.make(async () => {
  const entries = [];
  const oldRows = await rowsAfter(async (db) => {
    for (const one of CASES) if (one.before !== null) await db.put(keyOf(one), one.before);
  });
  await rebuildStore(oldRows, await rowsAfter((db) => writeNew(db, entries)));
  // The release opens the store once more, and leaves its own list of tables.
  await runCluster((db) => db.ready());
  return { format: 1, entries };
});
