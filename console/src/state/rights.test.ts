import { expect, it } from 'vitest';
import { utf8 } from '../text/bytes.ts';
import {
  ALL_GRANTS,
  allows,
  type Grant,
  isAdministrator,
  prefixesWith,
  readableKeyspaces,
} from './rights.ts';

const GRANTS: Grant[] = [
  { rights: ['read', 'write'], keyspace: 'shop', prefix: 'cart:' },
  { rights: ['read'], keyspace: 'shop', prefix: 'cart:old:' },
  { rights: ['write', 'administer'], keyspace: 'logs', prefix: '' },
];
const PUBLIC: Grant = { rights: ['read', 'administer'], keyspace: null, prefix: 'public/' };

it('offers the shortest prefixes, and the keyspaces that the user can read', () => {
  expect(prefixesWith([...GRANTS, PUBLIC], 'read', 'shop')).toEqual(['cart:', 'public/']);
  expect(readableKeyspaces(GRANTS, ['logs'])).toEqual(['shop']);
  expect(readableKeyspaces([PUBLIC], ['other'])).toEqual(['', 'other']);
});

it('allows a key only below a granted prefix', () => {
  expect(['cart:1', 'cart:', 'cart', ''].map((key) => allows(GRANTS, 'write', 'shop', utf8(key)))).toEqual([
    true,
    true,
    false,
    false,
  ]);
});

it('takes only the right to administer all keys for the right to see the cluster', () => {
  expect([ALL_GRANTS, [...GRANTS, PUBLIC]].map(isAdministrator)).toEqual([true, false]);
});
