/**
 * Writes an export of a queue and a consumer group with rows of every kind. After `npm run build`, run
 * `node scripts/golden/make-queue.mjs test/golden/queue-format-N.jsonl`. Never replace an existing sample.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startCluster } from 'ringkeep/testing';
import { putGroup, putQueue } from './managed.mjs';

const cluster = await startCluster();
const db = cluster.connect();
await putQueue(db);
await putGroup(db);

await promisify(execFile)(process.execPath, [
  'bin/ringkeep.js',
  'export',
  '--url',
  cluster.url,
  '--all-keyspaces',
  process.argv[2],
]);
await cluster.close();
