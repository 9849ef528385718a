import { describe, expect, it } from 'vitest';
import { EPOCH_STARTS_MAX } from '../../../common/limits.ts';
import { EpochStarts } from './epoch-starts.ts';
import { DamagedRowError } from './layout.ts';

describe('EpochStarts', () => {
  it('returns the epoch of every decided entry, also after it was stored', () => {
    const starts = new EpochStarts();
    starts.add(1, 1);
    starts.add(5, 2);
    starts.add(9, 7);
    for (const same of [starts, EpochStarts.decode(starts.encode())]) {
      expect([1, 4, 5, 8, 9, 100].map((index) => same.epochAt(index))).toEqual([1, 1, 2, 2, 7, 7]);
      expect(same.epochAt(0)).toBeUndefined();
    }
  });

  it('keeps the latest epochs, and reports older ones as unknown', () => {
    const starts = new EpochStarts();
    for (let epoch = 1; epoch <= EPOCH_STARTS_MAX + 1; epoch++) starts.add(10 * epoch, epoch);
    expect(starts.epochAt(19)).toBeUndefined();
    expect([starts.epochAt(20), starts.epochAt(29)]).toEqual([2, 2]);
    expect(starts.encode().byteLength).toBe(16 * EPOCH_STARTS_MAX);
  });

  it('limits the timestamp of an entry by the starts of epochs, as far as it knows them', () => {
    const starts = new EpochStarts();
    starts.add(1, 1, 100);
    starts.add(5, 2);
    starts.add(9, 7, 300);
    const times = [
      '010000000000000001000000000000006400000000000000',
      '050000000000000002000000000000000000000000000000',
      '090000000000000007000000000000002c01000000000000',
    ].join('');
    expect(starts.encodeTimes().toString('hex')).toBe(times);
    for (const same of [starts, EpochStarts.decode(starts.encode(), Buffer.from(times, 'hex'))])
      expect([4, 5, 8, 9].map((index) => Object.values(same.timesAround(index, 400)))).toEqual([
        [100, 300],
        [0, 300],
        [0, 300],
        [300, 400],
      ]);
  });

  it('does not take the time of an earlier epoch for one that an older build has added', () => {
    const starts = new EpochStarts([{ index: 1, epoch: 1, time: 100 }]);
    const outdated = starts.encodeTimes();
    starts.add(5, 2, 200);
    expect(EpochStarts.decode(starts.encode(), outdated).timesAround(5, 400).earliestTime).toBe(0);
  });

  it('does not keep the time of an epoch whose start a salvage has moved', () => {
    const outdated = new EpochStarts([{ index: 1, epoch: 1, time: 100 }]).encodeTimes();
    const salvaged = new EpochStarts([{ index: 50, epoch: 1, time: 0 }]).encode();
    const times = EpochStarts.decode(salvaged, outdated).timesAround(20, 400);
    expect(times).toEqual({ earliestTime: 0, latestTime: 400 });
  });

  it('rejects an epoch that does not increase, and bytes of the wrong size', () => {
    const starts = new EpochStarts([{ index: 4, epoch: 2, time: 0 }]);
    expect(() => starts.add(5, 2)).toThrow('in order');
    expect(() => starts.add(4, 3)).toThrow('in order');
    expect(() => EpochStarts.decode(Buffer.alloc(15))).toThrow(DamagedRowError);
  });
});
