import { describe, expect, it } from 'vitest';
import { CALL_PARTS } from '#src/common/latency/index.ts';
import { type CallTimes, type Part, TailRecorder, TailSampler, tailOf } from './tail.ts';

function times(parts: Partial<Record<Part, number>>, ...causes: string[]): CallTimes {
  return { partsMs: CALL_PARTS.map((part) => parts[part] ?? 0), causes };
}

function fastReads(count: number): TailRecorder {
  const recorder = new TailRecorder();
  for (let at = 0; at < count; at += 1) recorder.record('READ', 2, 0.5, times({ link: 0.25, read: 1 }));
  return recorder;
}

describe('tailOf', () => {
  it('separates the slowest percent from the typical operation, and gives the rest to the client', () => {
    const recorder = fastReads(990);
    for (let at = 0; at < 10; at += 1)
      recorder.record('UPDATE', 200, 10, times({ fsync: 185 }, ...(at < 4 ? ['slow_fsync', '<b>'] : [])));
    const { typical, slowest } = tailOf([recorder.buckets()])!;
    expect(typical).toMatchObject({ count: 100, mean: 2, kinds: { READ: 1 } });
    expect(typical.parts).toMatchObject({ schedule: 0.5, client: 0.25, link: 0.25, read: 1, fsync: 0 });
    expect(slowest).toMatchObject({ count: 10, mean: 200, parts: { schedule: 10, client: 5, fsync: 185 } });
    expect([slowest.kinds, slowest.causes]).toEqual([{ UPDATE: 1 }, { slow_fsync: 0.4 }]);
  });

  it('finds the slowest percent of all processes together, and splits the bucket at its edge', () => {
    const slow = new TailRecorder();
    for (let at = 0; at < 5; at += 1) slow.record('UPDATE', 100, 0, times({ retries: 100 }));
    const lists = [slow, fastReads(500), fastReads(495)].map((recorder) => recorder.buckets());
    const { slowest } = tailOf(JSON.parse(JSON.stringify(lists)))!;
    expect(slowest).toMatchObject({ count: 10, mean: 51, kinds: { READ: 0.5, UPDATE: 0.5 } });
  });

  it('explains a single operation, and nothing without one', () => {
    expect(tailOf([fastReads(1).buckets()])!.slowest).toMatchObject({ count: 1, mean: 2 });
    expect(tailOf([[], []])).toBeNull();
  });

  it('keeps a bounded number of buckets', () => {
    const recorder = new TailRecorder();
    const none = times({});
    recorder.record('READ', 0, 0, none);
    for (let ms = 0.0001; ms < 3_600_000; ms *= 1.001) recorder.record('READ', ms, 0, none);
    expect(recorder.buckets().length).toBeLessThanOrEqual(1_016);
  });
});

describe('a sample of timed operations', () => {
  it('divides the latency of the others, by the nearest of their kind', () => {
    const recorder = fastReads(10);
    for (let at = 0; at < 980; at += 1) recorder.record('READ', 2, 0.5, null);
    recorder.record('UPDATE', 100, 0, times({ fsync: 90 }, 'slow_fsync'));
    recorder.record('READ', 200, 0, times({ read: 200 }));
    for (let at = 0; at < 8; at += 1) recorder.record('UPDATE', 200, 0, null);
    const { typical, slowest } = tailOf([recorder.buckets()])!;
    expect(typical).toMatchObject({ count: 100, mean: 2, parts: { schedule: 0.5, read: 1 } });
    expect(slowest).toMatchObject({
      count: 10,
      mean: 190,
      parts: { fsync: 153, read: 20 },
      causes: { slow_fsync: 0.9 },
    });
  });

  it.each([
    [400, 400],
    [7_900, 500],
    [99_900, 500],
  ])('has, of %d operations a second, about %d', (rate, expected) => {
    const sampler = new TailSampler(500);
    const taken = Array.from({ length: 2 * rate }, (_, at) => sampler.takes((1_000 * at) / rate));
    expect(taken.slice(rate).filter(Boolean).length / expected).toBeCloseTo(1, 1);
  });
});
