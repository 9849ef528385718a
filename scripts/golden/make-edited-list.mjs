/**
 * Makes test/golden/edited-list.json: a store after a crash, whose newest tables are listed only in CHECKED-EDITS
 * (test/store/many-files.test.ts).
 *
 *     npm run build && node scripts/golden/make-edited-list.mjs
 */
import { makeStoreSample } from './store-sample.mjs';

await makeStoreSample('edited-list.json', { checkedEditsMax: 3, isCrashed: true }, async ({ put, sync }) => {
  for (let at = 0; at < 5; at++) {
    await put(`key:${at}`, `value ${at}`);
    await sync();
  }
});
