/** How the access policy records removals. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { POLICY_BYTES_MAX, REMOVALS_MAX } from '../../common/limits.ts';
import {
  applyChange,
  findPolicyDefect,
  INITIAL_POLICY,
  isRemovedSince,
  type Policy,
  removedAt,
  summarizePolicy,
} from './index.ts';

const add = (policy: Policy, name: string): Policy =>
  applyChange(policy, { order: 'addUser', name, password: null, roles: [] }, 0);
const addAndRemove = (policy: Policy, name: string, now: number): Policy =>
  applyChange(add(policy, name), { order: 'removeUser', name }, now);

it('reads and writes the golden record, which has the last removal of a name and lists no revoked key', () => {
  const golden: Policy = JSON.parse(
    readFileSync(new URL('../../../test/golden/policy-removals.json', import.meta.url), 'utf8'),
  );
  expect(addAndRemove(addAndRemove(INITIAL_POLICY, 'sam', 1), 'sam', 2)).toEqual(golden);
  expect(findPolicyDefect(golden)).toBeNull();
  expect(removedAt(add(golden, 'sam'), 'user', 'sam')).toBe(2);
  expect(summarizePolicy(golden, 1)).not.toHaveProperty('revocations');
});

it('takes the last of several removals of one name', () => {
  const revocations = [1, 3, 2].flatMap((time) => addAndRemove(INITIAL_POLICY, 'sam', time).revocations!);
  expect(removedAt({ ...INITIAL_POLICY, revocations }, 'user', 'sam')).toBe(3);
});

it('bounds the record without letting a forgotten user return, or affecting those who stayed', () => {
  let policy = add(addAndRemove(INITIAL_POLICY, 'sam', 1), 'sam');
  for (let time = 2; time < REMOVALS_MAX + 12; time++) policy = addAndRemove(policy, `user-${time}`, time);
  expect(policy.revocations).toHaveLength(REMOVALS_MAX + 2);
  expect(['admin', 'sam'].map((name) => removedAt(policy, 'user', name))).toEqual([0, 1]);
  expect(removedAt(add(policy, 'user-2'), 'user', 'user-2')).toBe(11);
  expect(isRemovedSince(policy, INITIAL_POLICY, 'user', 'user-2')).toBe(true);
  expect(applyChange(policy, { order: 'replacePolicy', policy, basedOn: 0 }, 999)).toEqual(policy);
});

it('removes a user from a full policy', () => {
  const full = { ...add(INITIAL_POLICY, 'sam'), roles: [{ name: 'x'.repeat(POLICY_BYTES_MAX), grants: [] }] };
  expect(removedAt(applyChange(full, { order: 'removeUser', name: 'sam' }, 1), 'user', 'sam')).toBe(1);
});
