/**
 * Writes an export of a paused queue with keys, and with a group in which a message was cancelled. After `npm run build`,
 * run `node scripts/golden/make-paused-queue.mjs test/golden/paused-queue-format-N.jsonl`. Never replace an existing sample.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startCluster } from 'ringkeep/testing';

const cluster = await startCluster();
const db = cluster.connect();
const queue = db.queue('sample');
await queue.pause();
for (const key of ['first', 'cancelled', 'moved', 'last']) await queue.send(key, { key, group: 'g' });
await queue.cancel({ key: 'cancelled' });
const receipts = await Promise.all(
  [{ delayMs: 60_000 }, { group: 'g' }, { group: 'h' }].map((options) => queue.send('by id', options)),
);
await db.put(
  'ids',
  receipts.map(({ id }) => id),
);

const flags = ['--url', cluster.url, '--all-keyspaces'];
await promisify(execFile)(process.execPath, ['bin/ringkeep.js', 'export', ...flags, process.argv[2]]);
await cluster.close();
