import { expect, it } from 'vitest';
import {
  grantsToAllow,
  grantsToRevoke,
  managedRights,
  sharedRightsOf,
  TARGET_KINDS,
} from './managed-rights.ts';
import type { Grant } from './policy.ts';
import { explain, Rights } from './rights.ts';

function subsetsOf(names: readonly string[]): string[][] {
  return Array.from({ length: 2 ** names.length }, (_, bits) => names.filter((_, at) => bits & (1 << at)));
}

function flatten(grants: readonly Grant[]): string[] {
  return grants.flatMap(({ rights, keyspace, prefix }) =>
    rights.map((right) => `${right} ${keyspace} ${prefix}`),
  );
}

it.each(TARGET_KINDS)('revoking rights to a %s leaves exactly the grants of the others', (kind) => {
  const target = { kind, name: 'x' };
  const subsets = subsetsOf(managedRights(kind));
  for (const given of subsets)
    for (const revoked of subsets) {
      const grants = grantsToAllow(target, given);
      const removed = flatten(grantsToRevoke(target, revoked, grants));
      const left = flatten(grants).filter((grant) => !removed.includes(grant));
      const others = given.filter((name) => !revoked.includes(name));
      expect(left.sort(), `${given} without ${revoked}`).toEqual(
        flatten(grantsToAllow(target, others)).sort(),
      );
    }
});

it('revokes the rest of a right that was revoked in part, and nothing of another queue', () => {
  const mail = { kind: 'queue', name: 'mail' } as const;
  const [, rest] = grantsToAllow(mail, ['send']);
  const other = grantsToAllow({ kind: 'queue', name: 'mail2' }, ['send']);
  expect(grantsToRevoke(mail, ['send'], [rest!, ...other])).toEqual([rest]);
});

const CARTS = grantsToAllow({ kind: 'shared', name: 'carts' }, ['read', 'write']);

it('stores the rights to a shared keyspace with the fields of version 0.2.0', () => {
  const keyspace = '@region:\u0000*';
  expect(CARTS).toEqual([
    ...['carts:', 'carts+', 'carts!'].map((prefix) => ({ rights: ['read', 'write'], keyspace, prefix })),
    { rights: ['read'], keyspace, prefix: 'carts:read' },
  ]);
});

it.each([
  ['put', '@region:eu', 'carts:a', true],
  ['add', '@region:later', 'carts+a', true],
  ['scan', '@region:eu', 'carts!', true],
  ['get', '@regions', 'members', true],
  ['get', '@region:eu', 'carts2:a', false],
  ['scan', '@region:eu', 'carts', false],
  ['watch', '@region:eu', 'carts:', false],
  ['get', '', 'carts:a', false],
  ['get', '@regions', 'carts:a', false],
  ['put', '@regions', 'members', false],
  ['scan', '@regions', 'members', false],
  ['get', '@regions', 'members2', false],
  ['get', '@regions', 'position:us', false],
] as const)('answers %s in %j of %s with %s for a shared keyspace', (operation, keyspace, key, allowed) => {
  expect(explain(new Rights([{ name: 'r', grants: CARTS }]), operation, keyspace, key).allowed).toBe(allowed);
});

it.each(['@region:*', '@region:', '@region:us'])('does not widen a grant in the keyspace %s', (keyspace) => {
  const rights = new Rights([{ name: 'r', grants: [{ rights: ['read'], keyspace, prefix: '' }] }]);
  expect(explain(rights, 'get', '@region:eu', 'carts:a').allowed).toBe(false);
  expect(explain(rights, 'get', '@regions', 'members').allowed).toBe(false);
});

it('names the rights to a shared keyspace only if they are complete', () => {
  expect(sharedRightsOf(CARTS[0]!, CARTS)).toEqual({ name: 'carts', rights: ['read', 'write'] });
  expect(sharedRightsOf(CARTS[0]!, CARTS.slice(0, 2))).toBeNull();
});
