import { expect, it } from 'vitest';
import { MANAGED_KINDS } from '../../common/managed-keyspaces.ts';
import { grantsToAllow, grantsToRevoke, managedRights } from './managed-rights.ts';
import type { Grant } from './policy.ts';

function subsetsOf(names: readonly string[]): string[][] {
  return Array.from({ length: 2 ** names.length }, (_, bits) => names.filter((_, at) => bits & (1 << at)));
}

function flatten(grants: readonly Grant[]): string[] {
  return grants.flatMap(({ rights, keyspace, prefix }) =>
    rights.map((right) => `${right} ${keyspace} ${prefix}`),
  );
}

it.each(MANAGED_KINDS)('revoking rights to a %s leaves exactly the grants of the others', (kind) => {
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
