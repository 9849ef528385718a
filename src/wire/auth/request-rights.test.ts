import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { explain, type Right, Rights } from '../../access/policy/index.ts';
import type { Request } from '../protocol/index.ts';
import { missingRight } from './request-rights.ts';

const only = (rights: Right[], prefix = 'a/', keyspace: string | null = 'shop') =>
  new Rights([{ name: 'r', grants: [{ rights, keyspace, prefix }] }]);
const [own, other] = [Buffer.from('a/1'), Buffer.from('b/1')];
const put = { value: own, codec: 1, ttlMs: 0 };
const range = { from: Buffer.from('a/'), to: Buffer.from('a0') };
const request = (fields: object) =>
  ({ operation: Object.keys(fields)[0], keyspace: 'shop', key: own, ...fields }) as unknown as Request;
const [ownKey, otherKey] = [own, other].map((key) => ({ keyspace: 'shop', key }));
const ownRange = { keyspace: 'shop', isRange: true, key: range.from, to: range.to };
const ALL: Right[] = ['read', 'write', 'watch', 'administer'];

it.each<[object, Right[]]>([
  [{ get: {} }, ['read']],
  [{ gets: { keys: [own] } }, ['read']],
  [{ put }, ['write']],
  [{ put, condition: { kind: 'CONDITION_NONE' } }, ['write']],
  [{ put, condition: { kind: 'CONDITION_ABSENT' } }, ['write', 'read']],
  [{ delete: {}, condition: { kind: 'CONDITION_VERSION' } }, ['write', 'read']],
  [{ increment: { unread: true } }, ['write', 'read']],
  [{ increment: {} }, ['write', 'read']],
  [{ touch: {} }, ['write', 'read']],
  [{ batch: { items: [{ key: own, put }] } }, ['write']],
  [{ batch: { items: [{ key: own, check: {} }] } }, ['read']],
  [{ batch: { items: [{ key: own, increment: { unread: true } }] } }, ['write', 'read']],
  [{ batch: { items: [{ key: own, check: {} }] }, idempotencyKey: own }, ['read', 'write']],
  [{ batch: { items: [{ key: own, put }] }, idempotencyKey: own }, ['write']],
  [{ batch: { items: [{ key: own, check: {} }], probe: true } }, ['read', 'write']],
  [{ scan: range }, ['read']],
  [{ scan: { from: other, to: other, viewUse: 'VIEW_OPEN' } }, ['read']],
  [{ scan: { viewUse: 'VIEW_CLOSE', view: 'v' } }, ['read']],
  [{ watch: range }, ['watch']],
  [{ watch: { subscription: { ranges: [{ keyspace: 'shop', ...range }] } } }, ['watch']],
  [{ salt: {} }, ['administer']],
  [{ transact: { items: [{ ...ownKey, put }], reads: [] } }, ['write']],
  [{ transact: { items: [{ ...ownKey, check: {} }], reads: [] } }, ['read']],
  [{ transact: { items: [{ ...ownKey, put }], reads: [ownRange] } }, ['write', 'read']],
  [{ validate: { reads: [ownKey, ownRange] } }, ['read']],
  [{ reserve: { reads: [ownRange], writes: [ownKey] } }, ['write', 'read']],
  [{ get: {}, put }, ['read', 'write']],
])('%j needs exactly %j', (fields, needed) => {
  expect(missingRight(only(needed), request(fields))).toBeNull();
  for (const right of needed)
    expect(missingRight(only(ALL.filter((one) => one !== right)), request(fields))).toBe(right);
  expect(missingRight(only(ALL, 'a/', 'other'), request(fields))).not.toBeNull();
});

it.each<object>([
  { gets: { keys: [own, other] } },
  { batch: { items: [own, other].map((key) => ({ key, put })) } },
  { batch: { items: [{ key: own, put }] }, key: other },
  { scan: { from: range.from } },
  { scan: { to: range.to } },
  { scan: { from: other } },
  { scan: { from: other, to: other, allKeyspaces: true } },
  { scan: { viewUse: 'VIEW_CLOSE' } },
  { scan: { ...range, allKeyspaces: true } },
  { watch: { ...range, allKeyspaces: true } },
  {
    watch: {
      ...range,
      subscription: { ranges: [range, { from: other }].map((one) => ({ keyspace: 'shop', ...one })) },
    },
  },
  { transact: { items: [ownKey, otherKey].map((key) => ({ ...key, put })), reads: [] } },
  { transact: { items: [{ ...ownKey, put }], reads: [otherKey] } },
  { transact: { items: [{ ...ownKey, put }], reads: [{ ...ownRange, to: undefined }] } },
  { validate: { reads: [ownKey, otherKey] } },
  { reserve: { reads: [], writes: [otherKey] } },
  { snapshot: { step: 'SNAPSHOT_HOLD' } },
  { teleport: {} },
  {},
])('%j reaches beyond a prefix', (fields) => {
  expect(missingRight(only(ALL, 'a/', null), request(fields))).not.toBeNull();
});

it('allows an idempotency key only for a hash tag that the user may write', () => {
  const grants = [
    { rights: ['write'] as Right[], keyspace: null, prefix: 'a/' },
    { rights: ['read'] as Right[], keyspace: null, prefix: 'b/' },
  ];
  const rights = new Rights([{ name: 'r', grants }]);
  const missing = (batch: object) =>
    missingRight(rights, request({ batch, key: other, idempotencyKey: own }));
  const [write, check] = [
    { key: own, put },
    { key: other, check: {} },
  ];
  expect(missing({ items: [check, write] })).toBeNull();
  expect(missing({ items: [check] })).toBe('write');
  // The items of a coalesced request need not have the hash tag of the request's key.
  expect(missing({ items: [write], run: true })).toBe('write');
});

it('allows no range that holds a key which it would refuse', async () => {
  const bytes = fc
    .array(fc.constantFrom(0, 0x60, 0x61, 0x62, 0xc3, 0xa9, 0xaa, 0xff), { maxLength: 3 })
    .map((all) => Buffer.from(all));
  const property = fc.property(
    fc.constantFrom('a', 'aa', 'é'),
    bytes,
    bytes,
    bytes,
    (prefix, from, to, key) => {
      const rights = only(['read'], prefix);
      const isWithin = key.compare(from) >= 0 && (to.length === 0 || key.compare(to) < 0);
      return (
        !isWithin ||
        !rights.roleForRange('read', 'shop', from, to) ||
        rights.roleForKey('read', 'shop', key) === 'r'
      );
    },
  );
  await fc.assert(property, { numRuns: 20_000 });
});

it('names the role of each right', () => {
  const grant = (right: Right) => ({
    name: `${right}r`,
    grants: [{ rights: [right], keyspace: null, prefix: 'a' }],
  });
  const rights = new Rights([grant('write'), grant('read')]);
  const needs = [
    { right: 'write', role: 'writer' },
    { right: 'read', role: 'readr' },
  ];
  expect(explain(rights, 'increment', '', 'ab')).toEqual({ allowed: true, needs });
  expect(
    [explain(rights, 'scan', '', 'ab'), explain(rights, 'scan', '', '')].map(({ allowed }) => allowed),
  ).toEqual([true, false]);
});

it.each([{ archive: true }, { archiveTarget: 'target' }])(
  'lets only an administrator watch with %j',
  (fields) => {
    const watch = request({ watch: { allKeyspaces: true, ...fields } });
    expect(missingRight(only(['watch', 'administer'], '', null), watch)).toBeNull();
    expect(missingRight(only(['read', 'write', 'watch'], '', null), watch)).toBe('administer');
    expect(missingRight(only(['administer'], '', null), watch)).toBe('watch');
    expect(missingRight(only(ALL), request({ watch: { ...range, ...fields } }))).toBe('administer');
  },
);

it('lets only an administrator read and write idempotency records', () => {
  const items = [{ keyspace: '', key: Buffer.from('a'), delete: {}, idempotencyKey: Buffer.from('i') }];
  for (const fields of [
    { scan: { allKeyspaces: true, backup: true, records: true } },
    { transact: { items, reads: [], link: { roleRevision: 1 } } },
  ]) {
    expect(missingRight(only(ALL, '', null), request(fields))).toBeNull();
    expect(missingRight(only(['read', 'write', 'watch'], '', null), request(fields))).toBe('administer');
  }
});

it('gives a page for a backup only to a user who may read all keys', () => {
  const page = request({ scan: { allKeyspaces: true, backup: true } });
  expect(missingRight(only(['read'], '', null), page)).toBeNull();
  expect(missingRight(only(ALL, ''), page)).toBe('read');
});

it('lets a role that may clear a prefix list and delete its `@load:` keys, and nothing more', () => {
  const rights = only(['read', 'write']);
  const key = Buffer.from('@load:a/1#3:id:running');
  const scan = { from: Buffer.from('@load:a/'), to: Buffer.from('@load:a0'), content: 'SCAN_KEYS' };
  const deletes = { key, batch: { items: [{ key, delete: {} }], probe: true }, operation: 'batch' };
  for (const fields of [{ scan }, { delete: {}, key }, deletes]) {
    expect(missingRight(rights, request(fields))).toBeNull();
    for (const others of [only(['read']), only(ALL, 'b/'), only(ALL, 'a/', 'other'), only(ALL, 'a/1#')])
      expect(missingRight(others, request(fields))).not.toBeNull();
  }
  expect(missingRight(only(['write']), request({ scan }))).toBe('read');
  for (const fields of [
    { get: {}, key },
    { put, key },
    { delete: {}, put, key },
    { delete: {}, key, condition: { kind: 'CONDITION_VERSION' } },
    { delete: {}, key: Buffer.from('@lock:a/1#3') },
    ...[
      { content: 'SCAN_ROWS' },
      { backup: true },
      { allKeyspaces: true },
      { from: Buffer.from('@load:') },
      { to: Buffer.from('@load;') },
    ].map((change) => ({ scan: { ...scan, ...change } })),
  ])
    expect(missingRight(rights, request(fields))).not.toBeNull();
});
