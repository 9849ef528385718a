/**
 * Makes test/golden/indexed-store.json: a small store with an index file, and with the samples of a value file in its row
 * (test/store/quick-start.test.ts).
 *
 *     npm run build && node scripts/golden/make-indexed-store.mjs
 */
import { setTimeout as delay } from 'node:timers/promises';
import { makeStoreSample } from './store-sample.mjs';

const options = { maySeparate: () => true, valueFileBytesMin: 1_024, startTableBytes: 0, startValueBytes: 1 };

await makeStoreSample('indexed-store.json', options, async ({ put, sync }) => {
  for (let at = 0; at < 20; at++) await put(`small:${at}`, `value ${at}; `.repeat(50));
  for (const name of ['older', 'newer']) await put(`large:${name}`, `${name} `.repeat(200));
  // The samples, and then the index, are stored in the background.
  await delay(2_000);
  await sync();
  await delay(2_000);
});
