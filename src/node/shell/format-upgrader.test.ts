import { describe, expect, it, vi } from 'vitest';
import { appendOfEntry } from '../../../test/support/wal-records.ts';
import { createLog } from '../../common/log.ts';
import {
  EXPIRY_PROTOCOL,
  PROTOCOL_MAX,
  SPLIT_PROTOCOL,
  TRANSACTION_PROTOCOL,
  UNGATED_PROTOCOL,
} from '../../common/protocol-versions.ts';
import { DiskError } from '../../disk/disk.ts';
import { encodeEntry, NO_CONDITION } from '../core/state/index.ts';
import type { WalAppend } from '../wal/index.ts';
import { FormatUpgrader } from './format-upgrader.ts';

function entry(index: number, checksExpiry: boolean): WalAppend {
  const requestId = { client: 'c'.repeat(16), sequence: index, lowWater: 0, sessionTime: 0 };
  const command = { kind: 'delete', key: Uint8Array.of(0, 1), condition: NO_CONDITION } as const;
  const payload = encodeEntry({
    epoch: 1,
    index,
    timestamp: 1,
    ack: 'quorum',
    requestId,
    command,
    checksExpiry,
  });
  return appendOfEntry({ partition: 0, index, epoch: 1, payload });
}

function forgetEntry(index: number): WalAppend {
  const command = { kind: 'forget', ids: ['0.1.1'], items: [] } as const;
  const payload = encodeEntry({ epoch: 1, index, timestamp: 1, ack: 'quorum', requestId: null, command });
  return appendOfEntry({ partition: 0, index, epoch: 1, payload });
}

/** Opens a directory whose only partition has the entries up to index 10. */
function open({ version = 1, protocolMax = PROTOCOL_MAX, isEncrypted = false }) {
  const format = {
    version,
    isEncrypted,
    isFull: false,
    usesTransactions: version >= 3,
    setVersion(wanted: number, usesTransactions = true): void {
      if (this.isFull) throw new DiskError('ENOSPC', 'the disk is full');
      this.version = wanted;
      this.usesTransactions = wanted === 3 || (wanted > 3 && usesTransactions);
    },
  };
  const log = createLog({ process: 'test', level: 'silent' });
  const upgrader = new FormatUpgrader(format, [{ partition: 0, lastIndex: 10 }], protocolMax, log);
  /** Returns the format after a check. */
  const check = (firstIndex: number, durableLsn = 100, storeFormat = 0): number => {
    upgrader.check({ firstIndex: () => firstIndex }, { appendedLsn: 100, durableLsn }, storeFormat);
    return format.version;
  };
  return { format, upgrader, check };
}

const HELD = { protocolMax: UNGATED_PROTOCOL };

describe('FormatUpgrader', () => {
  it('raises the format only as far as an entry needs', () => {
    const { format, upgrader } = open({});
    const formats = [entry(11, false), entry(12, true), forgetEntry(13), entry(14, true)].map((record) => {
      upgrader.beforeAppend(record);
      return format.version;
    });
    expect(formats).toEqual([1, 2, 3, 3]);
  });

  it.each([
    { isEncrypted: false, lowered: 5 },
    { isEncrypted: true, lowered: 6 },
  ])(
    'lowers format 7 to $lowered for protocol 8, once the old entries are gone',
    ({ isEncrypted, lowered }) => {
      const { check } = open({ version: 7, protocolMax: SPLIT_PROTOCOL, isEncrypted });
      expect([check(10), check(11)]).toEqual([7, lowered]);
    },
  );

  it('leaves the format of transactions to their first entry or state', () => {
    const { format, upgrader } = open({});
    upgrader.onGateRaised();
    expect(format.version).toBe(2);
    upgrader.noteState(0, TRANSACTION_PROTOCOL, 10);
    expect(format.version).toBe(3);
  });

  it('raises the format once a full disk has room again', () => {
    const { format, upgrader, check } = open({});
    format.isFull = true;
    upgrader.beforeAppend(forgetEntry(11));
    upgrader.onGateRaised();
    expect(check(1)).toBe(1);
    format.isFull = false;
    expect(check(1)).toBe(3);
  });

  it('permits the value log only once the format is 4, which a full disk postpones', () => {
    const { format, upgrader, check } = open({ version: 2 });
    format.isFull = true;
    expect([upgrader.permit(4), check(1), upgrader.permit(4)]).toEqual([false, 2, false]);
    format.isFull = false;
    expect([check(1), upgrader.permit(4), check(11)]).toEqual([4, true, 4]);
  });

  it('records the first transaction of a directory with a value log, after a full disk too', () => {
    const { format, upgrader, check } = open({ version: 2 });
    upgrader.permit(4);
    expect(format).toMatchObject({ version: 4, usesTransactions: false });
    format.isFull = true;
    upgrader.beforeAppend(forgetEntry(11));
    format.isFull = false;
    check(1);
    expect(format).toMatchObject({ version: 4, usesTransactions: true });
  });

  it('remembers earlier transactions when it permits the value log', () => {
    const { format, upgrader } = open({ version: 3 });
    upgrader.permit(4);
    expect(format).toMatchObject({ version: 4, usesTransactions: true });
  });

  it('permits no value log on a held node, and keeps format 4 while one is left', () => {
    const { upgrader, check } = open({ version: 4, protocolMax: EXPIRY_PROTOCOL });
    expect([upgrader.permit(4), check(11, 100, 4), check(11)]).toEqual([false, 4, 2]);
  });

  it('permits no heads on a node held at protocol 7, and keeps format 5 while the store may have one', () => {
    const { upgrader, check } = open({ version: 5, protocolMax: TRANSACTION_PROTOCOL });
    expect([upgrader.permit(5), upgrader.permit(4)]).toEqual([false, true]);
    expect([check(11, 100, 5), check(10, 100, 4), check(11, 100, 4)]).toEqual([5, 5, 4]);
  });

  it('raises the format for a batch that removes expiry rows, without recording a transaction', () => {
    const { format, upgrader } = open({ version: 2 });
    const command = { kind: 'batch', items: [] } as const;
    const head = { epoch: 1, index: 11, timestamp: 1, ack: 'quorum', requestId: null } as const;
    const payload = encodeEntry({ ...head, command, removesExpiryRows: true });
    upgrader.beforeAppend(appendOfEntry({ partition: 0, index: 11, epoch: 1, payload }));
    expect(format).toMatchObject({ version: 5, isEncrypted: false, usesTransactions: false });
    // A node that is held at protocol 7 stores no heads, although its store cannot tell.
    const held = open({ version: 4, protocolMax: TRANSACTION_PROTOCOL });
    held.upgrader.beforeAppend(appendOfEntry({ partition: 0, index: 11, epoch: 1, payload }));
    expect([held.check(11, 100, 5), held.check(12, 100, 5)]).toEqual([5, 4]);
  });

  it('never lowers the format of a node that is not held', () => {
    expect(open({ version: 3 }).check(11)).toBe(3);
  });

  it.each([
    [UNGATED_PROTOCOL, 1],
    [EXPIRY_PROTOCOL, 2],
  ])(
    'lowers the format of a node held at protocol %i once the removal of all recovered entries is durable',
    (protocolMax, lowered) => {
      const { check } = open({ version: 3, protocolMax });
      expect([check(10), check(11, 99), check(11, 100)]).toEqual([3, 3, lowered]);
    },
  );

  it('raises the format of a held node again while its log has gated entries that it has caught up on', () => {
    const { upgrader, check } = open(HELD);
    upgrader.onGateRaised();
    expect(check(1)).toBe(1);
    upgrader.beforeAppend(entry(12, true));
    upgrader.beforeAppend(entry(13, false));
    expect([check(12), check(13)]).toEqual([2, 1]);
  });

  it('keeps the format raised until the log has passed the last dedup table with archived sessions', () => {
    const { upgrader, check } = open({ version: 2, ...HELD });
    upgrader.noteState(0, EXPIRY_PROTOCOL, 20);
    upgrader.noteState(0, UNGATED_PROTOCOL, 30);
    upgrader.noteState(0, UNGATED_PROTOCOL, 40);
    expect([check(11), check(30), check(31)]).toEqual([2, 2, 1]);
  });

  it('keeps the format raised while a replica with an empty log has a lock', () => {
    const { upgrader, check } = open({ version: 3, protocolMax: EXPIRY_PROTOCOL });
    upgrader.noteState(0, TRANSACTION_PROTOCOL, 10);
    expect(check(11)).toBe(3);
  });

  it('does not wait for the entries or the state of a dropped replica', () => {
    const { upgrader, check } = open({ version: 3, ...HELD });
    upgrader.noteState(0, TRANSACTION_PROTOCOL, 10);
    upgrader.beforeAppend({ type: 'drop', partition: 0 });
    expect([check(1, 99), check(1, 100)]).toEqual([3, 1]);
  });
});

it('keeps format 5 for a split partition, and says once why', () => {
  const format = { version: 5, isEncrypted: false, usesTransactions: false, setVersion: vi.fn() };
  const log = { info: vi.fn(), warn: vi.fn() };
  const upgrader = new FormatUpgrader(format, [], TRANSACTION_PROTOCOL, log);
  for (const lsn of [1, 2]) {
    upgrader.noteState(3, SPLIT_PROTOCOL, 10);
    upgrader.check({ firstIndex: () => 11 }, { appendedLsn: lsn, durableLsn: lsn });
  }
  expect(format.setVersion).not.toHaveBeenCalled();
  const reason = expect.stringContaining('partition 3 has been split');
  expect(log.warn.mock.calls).toEqual([['format_not_lowered', { format: 5, reason }]]);
});
