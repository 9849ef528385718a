import { describe, expect, it } from 'vitest';
import { type Command, NO_CONDITION } from '../state/entry.ts';
import { ReplicaLog } from '../state/log.ts';
import { PendingKeys } from './pending-keys.ts';

const key = (name: string): Buffer => Buffer.from(name);

function makeLog() {
  const start = { baseIndex: 0, baseEpoch: 0, lastIndex: 0, commitIndex: 0, logTime: 0 };
  const log = new ReplicaLog(1, () => 1, start, []);
  const append = (epoch: number, command: Command, checksExpiry = false): void => {
    const rest = { timestamp: 1_000, ack: 'quorum' as const, requestId: null, checksExpiry };
    const entry = { epoch, index: log.lastIndex + 1, ...rest, command };
    log.append(entry);
  };
  const remove = (epoch: number, name: string): void =>
    append(epoch, { kind: 'delete', key: key(name), condition: NO_CONDITION });
  return { log, append, remove, pending: new PendingKeys(log) };
}

describe('the keys of undecided entries', () => {
  it('are found under the newest entry that touches them, and not once that is decided', () => {
    const { remove, append, pending } = makeLog();
    remove(1, 'a');
    remove(1, 'b');
    remove(1, 'a');
    expect([pending.lastIndexOf(key('a'), 0), pending.lastIndexOf(key('b'), 0)]).toEqual([3, 2]);
    expect([pending.lastIndexOf(key('a'), 2), pending.lastIndexOf(key('b'), 2)]).toEqual([3, 0]);
    append(1, { kind: 'expireKeys', due: [{ key: key('b'), expiresAt: 5 }] });
    append(1, { kind: 'tick' });
    expect([pending.lastIndexOf(key('a'), 3), pending.lastIndexOf(key('b'), 3)]).toEqual([0, 4]);
    expect(pending.lastIndexOf(key('c'), 3)).toBe(0);
  });

  it('include those that a write only checks, if it checks expiry', () => {
    const { append, pending } = makeLog();
    const check: Command = {
      kind: 'batch',
      items: [{ kind: 'check', key: key('a'), condition: { kind: 'exists' } }],
    };
    append(1, check);
    expect(pending.lastIndexOf(key('a'), 0)).toBe(0);
    append(1, check, true);
    expect(pending.lastIndexOf(key('a'), 0)).toBe(2);
  });

  it('are forgotten when their entries are truncated, even if as many new entries have followed', () => {
    const { log, remove, pending } = makeLog();
    remove(1, 'a');
    remove(1, 'b');
    expect(pending.lastIndexOf(key('b'), 0)).toBe(2);
    log.truncate(1);
    remove(2, 'c');
    expect(['a', 'b', 'c'].map((name) => pending.lastIndexOf(key(name), 0))).toEqual([1, 0, 2]);
  });
});
