/** A bound may be undefined only where a loop over pages begins. */
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { keysOf } from '../support/collections.ts';

it.each([
  { reverse: false, cursor: 'gt', end: 'lt', keys: ['a', 'b'] },
  { reverse: true, cursor: 'lt', end: 'gt', keys: ['b', 'a'] },
])(
  'a scan with reverse: $reverse takes undefined as $cursor, but not as $end',
  async ({ reverse, cursor, end, keys }) => {
    const db = (await openCluster({ nodes: 1 })).connect();
    await db.putMany(keys.map((key) => [key, 1] as const));
    expect(await keysOf(db.scan('', { reverse, [cursor]: undefined }))).toEqual(keys);
    expect(() => db.scan('', { reverse, [end]: undefined })).toThrow(`${end} is undefined`);
    expect(() => db.scan([] as never)).toThrow('INVALID_ARGUMENT');
  },
);
