/**
 * Checks Keyv 5 and 6 side by side, in a project that has them as `keyv` and `keyv-6`: their types, and the
 * manual's statements about them.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, runIn } from './user-project.ts';

const SOURCE = `import assert from 'node:assert/strict';
import { Keyv as Keyv5, type KeyvStoreAdapter } from 'keyv';
import { Keyv as Keyv6, type KeyvStorageAdapter } from 'keyv-6';
import { connect } from 'ringkeep';
import { KeyvRingkeep } from 'ringkeep/keyv';

const db = connect(process.argv[2]!, { requestTimeoutMs: 60_000 });
const five = new Keyv5({ store: new KeyvRingkeep(db) satisfies KeyvStoreAdapter });
const six = new Keyv6({ store: new KeyvRingkeep(db) satisfies KeyvStorageAdapter, namespace: 'keyv' });
await five.set('a', Buffer.of(1), 600_000);
await six.set('b', ':text', 600_000);
assert.deepEqual([await six.get('a'), await five.get('b')], [Buffer.of(1), ':text']);
const listed = [];
for await (const [key] of six.iterator()) listed.push(key);
assert.deepEqual(listed, ['a', 'b']);
assert.deepEqual(await six.deleteMany(['a', 'absent', 'b']), [true, false, true]);
assert.equal(await five.deleteMany(['a', 'b']), false);

await db.close();
await assert.rejects(six.get('a'), { code: 'CLOSED' });
const codes: string[] = [];
six.on('error', (error) => codes.push(error.code));
assert.equal(await six.get('a'), undefined);
assert.equal((await six.iterator().next()).done, true);
assert.deepEqual(codes, ['CLOSED', 'CLOSED']);
`;

/** Compiles and runs that in `directory`, against the cluster at `url`; rejects if either fails. */
export async function tryKeyvVersions(directory: string, url: string): Promise<void> {
  writeFileSync(join(directory, 'versions.mts'), SOURCE);
  const flags = ['--strict', '--exactOptionalPropertyTypes', '--skipLibCheck', '--module', 'nodenext'];
  await runIn(directory, join(ROOT, 'node_modules/.bin/tsc'), [...flags, '--types', 'node', 'versions.mts']);
  await runIn(directory, process.execPath, ['versions.mjs', url]);
}
