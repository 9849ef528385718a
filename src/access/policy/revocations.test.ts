/** How changes of the access policy treat revoked keys. */
import { expect, it } from 'vitest';
import { POLICY_BYTES_MAX } from '../../common/limits.ts';
import {
  applyChange,
  findPolicyDefect,
  INITIAL_POLICY,
  type Policy,
  parsePolicy,
  serializePolicy,
} from './index.ts';

const [A, B] = ['a'.repeat(32), 'b'.repeat(32)];
const revoke = (policy: Policy, fingerprint: string, now = 1): Policy =>
  applyChange(
    policy,
    { order: 'revokeCertificate', fingerprint, holder: 'node n1', note: '', force: false },
    now,
  );

it('keeps the first revocation of a key, and stores a policy without any as earlier releases do', () => {
  const revoked = revoke(revoke(INITIAL_POLICY, A), A, 2);
  expect(parsePolicy({ revision: 1, policy: serializePolicy(revoked) }).revocations).toEqual([
    { fingerprint: A, holder: 'node n1', note: '', revokedAt: 1 },
  ]);
  const undo = { order: 'unrevokeCertificate', fingerprint: A } as const;
  expect(serializePolicy(applyChange(revoked, undo, 3))).toBe(serializePolicy(INITIAL_POLICY));
  expect(() => applyChange(INITIAL_POLICY, undo, 3)).toThrow('is not revoked');
});

it('keeps the revocations when the whole policy is replaced', () => {
  const replace = { order: 'replacePolicy', policy: revoke(INITIAL_POLICY, B), basedOn: 0 } as const;
  const { revocations } = applyChange(revoke(INITIAL_POLICY, A), replace, 2);
  expect(revocations).toMatchObject([{ fingerprint: A }, { fingerprint: B }]);
});

it('has room for a revocation in a full policy', () => {
  const full = { ...INITIAL_POLICY, roles: [{ name: 'x'.repeat(POLICY_BYTES_MAX), grants: [] }] };
  expect(() => applyChange(full, { order: 'addRole', name: 'r' }, 1)).toThrow('limited to');
  expect(revoke(full, A).revocations).toHaveLength(1);
});

it('validates the revocations of a saved policy, which may have none', () => {
  const policy = revoke(revoke(INITIAL_POLICY, A), B);
  expect([INITIAL_POLICY, policy].map(findPolicyDefect)).toEqual([null, null]);
  const [first] = policy.revocations!;
  expect(findPolicyDefect({ ...policy, revocations: [first, first] })).toContain('duplicates');
  expect(findPolicyDefect({ ...policy, revocations: [{ ...first, fingerprint: 'a' }] })).toContain(
    'malformed',
  );
});
