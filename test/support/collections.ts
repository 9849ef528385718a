/** Helpers for the tests of collections. */
import type { Keyspace, RingkeepClient } from '../../src/client/index.ts';

/** Resolves with the keys of a scan or a lookup. */
export async function keysOf(found: AsyncIterable<{ readonly key: string }>): Promise<string[]> {
  const keys: string[] = [];
  for await (const { key } of found) keys.push(key);
  return keys;
}

/** Returns the keyspace of a collection, through which a test can bypass the indexes. */
export function storageOf(db: RingkeepClient, { name }: { readonly name: string }): Keyspace {
  return db.keyspace(`@collection:${name}`);
}
