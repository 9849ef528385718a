import { describe, expect, it } from 'vitest';
import { DiskError } from '../../common/disk/disk.ts';
import { createLog } from '../../common/log.ts';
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
  return { type: 'entry', partition: 0, index, epoch: 1, payload };
}

/** Opens a directory whose only partition has the entries up to index 10. */
function open({ isRaised = false, isHeld = false }) {
  const format = {
    isRaised,
    isFull: false,
    setRaised(wanted: boolean): void {
      if (this.isFull) throw new DiskError('ENOSPC', 'the disk is full');
      this.isRaised = wanted;
    },
  };
  const log = createLog({ process: 'test', level: 'silent' });
  const upgrader = new FormatUpgrader(format, [{ partition: 0, lastIndex: 10 }], isHeld, log);
  /** Returns whether the format is raised after a check. */
  const check = (firstIndex: number, durableLsn = 100): boolean => {
    upgrader.check({ firstIndex: () => firstIndex }, { appendedLsn: 100, durableLsn });
    return format.isRaised;
  };
  return { format, upgrader, check };
}

describe('FormatUpgrader', () => {
  it('raises the format for a gated entry only', () => {
    const { format, upgrader } = open({});
    upgrader.beforeAppend(entry(11, false));
    expect(format.isRaised).toBe(false);
    upgrader.beforeAppend(entry(12, true));
    expect(format.isRaised).toBe(true);
  });

  it('raises the format once a full disk has room again', () => {
    const { format, upgrader, check } = open({});
    format.isFull = true;
    upgrader.onGateRaised();
    expect(check(1)).toBe(false);
    format.isFull = false;
    expect(check(1)).toBe(true);
  });

  it('never lowers the format of a node that is not held', () => {
    expect(open({ isRaised: true }).check(11)).toBe(true);
  });

  it('lowers the format of a held node once the removal of all recovered entries is durable', () => {
    const { check } = open({ isRaised: true, isHeld: true });
    expect([check(10), check(11, 99), check(11, 100)]).toEqual([true, true, false]);
  });

  it('raises the format of a held node again while its log has gated entries that it has caught up on', () => {
    const { upgrader, check } = open({ isHeld: true });
    upgrader.onGateRaised();
    expect(check(1)).toBe(false);
    upgrader.beforeAppend(entry(12, true));
    upgrader.beforeAppend(entry(13, false));
    expect([check(12), check(13)]).toEqual([true, false]);
  });

  it('keeps the format raised until the log has passed the last dedup table with archived sessions', () => {
    const { upgrader, check } = open({ isRaised: true, isHeld: true });
    upgrader.noteGatedState(0, true, 20);
    upgrader.noteGatedState(0, false, 30);
    upgrader.noteGatedState(0, false, 40);
    expect([check(11), check(30), check(31)]).toEqual([true, true, false]);
  });

  it('does not wait for the entries of a dropped replica', () => {
    const { upgrader, check } = open({ isRaised: true, isHeld: true });
    upgrader.beforeAppend({ type: 'drop', partition: 0 });
    expect([check(1, 99), check(1, 100)]).toEqual([true, false]);
  });
});
