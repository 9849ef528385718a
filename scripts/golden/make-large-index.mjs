/**
 * Makes test/golden/large-index.json: a store with long keys, whose list of tables has the measurements of a large index, and
 * whose index file has pieces for long keys (test/store/large-indexes.test.ts).
 *
 *     npm run build && node scripts/golden/make-large-index.mjs
 */
import { setTimeout as delay } from 'node:timers/promises';
import { makeStoreSample } from './store-sample.mjs';

await makeStoreSample('large-index.json', { startTableBytes: 0 }, async ({ put, sync }) => {
  for (let at = 0; at < 18; at++) await put(`${at}`.padStart(1_000, 'folder/'), `value ${at}`.padEnd(3_100));
  await sync();
  // The index is stored in the background.
  await delay(2_000);
});
