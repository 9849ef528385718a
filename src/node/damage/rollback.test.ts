import { describe, expect, it } from 'vitest';
import { decideRollback } from './rollback.ts';

describe('decideRollback', () => {
  it('first assumes that a node with only sole voters has lost the end of its WAL', () => {
    expect(decideRollback({ hasOnlySoleVoters: true, isLogEndLost: false })).toBe('mark-log-end-lost');
  });

  it('renews the incarnation when such a node is refused again', () => {
    expect(decideRollback({ hasOnlySoleVoters: true, isLogEndLost: true })).toBe('renew-incarnation');
  });

  it('renews the incarnation of any other node at once', () => {
    expect(decideRollback({ hasOnlySoleVoters: false, isLogEndLost: false })).toBe('renew-incarnation');
    expect(decideRollback({ hasOnlySoleVoters: false, isLogEndLost: true })).toBe('renew-incarnation');
  });
});
