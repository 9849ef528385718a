import { describe, expect, it } from 'vitest';
import { ScrubScheduler } from './scheduler.ts';

const KIB = 1024;

/** A scrub that reads whatever it may, a page of `page` bytes at a time. */
class Reader {
  ready = true;
  private granted = 0;
  read = 0;
  private readonly scheduler: ScrubScheduler;
  private readonly page: number | null;

  constructor(scheduler: ScrubScheduler, page: number | null = null) {
    this.scheduler = scheduler;
    this.page = page;
    scheduler.register(this);
  }

  grant(bytes: number): void {
    this.granted = bytes;
    this.ready = false;
  }

  tick(): void {
    if (this.granted === 0) return;
    const bytes = this.page ?? this.granted;
    this.read += bytes;
    this.scheduler.recordRead(this.granted, bytes);
    this.granted = 0;
    this.ready = true;
  }
}

function readersOf(rate: number, pages: readonly (number | null)[]) {
  const scheduler = new ScrubScheduler({ boot: 1, scrubBytesPerSecond: rate }, () => new Map());
  const readers = pages.map((page) => new Reader(scheduler, page));
  const run = (from: number, to: number): void => {
    for (let now = from; now < to; now += 20) {
      scheduler.tick(now);
      for (const reader of readers) reader.tick();
    }
  };
  return { scheduler, readers, run, total: () => readers.reduce((sum, { read }) => sum + read, 0) };
}

describe('the rate of scrubs', () => {
  it.each([64 * KIB, 1024 * KIB, 64 * 1024 * KIB])(
    'of %d bytes/s is shared by all scrubs of a node',
    (rate) => {
      const { run, total } = readersOf(rate, [null, null, null, null, null, null, null, null]);
      run(0, 10_000);
      const burst = Math.max(rate / 10, 64 * KIB);
      expect(total()).toBeLessThanOrEqual(10 * rate + burst);
      expect(total()).toBeGreaterThan(9 * rate);
    },
  );

  it('goes to the oldest scrubs first, and none of it is wasted', () => {
    const { readers, run, total } = readersOf(1024 * KIB, [null, null]);
    run(0, 1_000);
    expect(readers[0]!.read).toBeGreaterThan(0.8 * total());
    readers[0]!.ready = false;
    const before = readers[1]!.read;
    run(1_000, 2_000);
    expect(readers[1]!.read - before).toBeGreaterThan(900 * KIB);
  });

  it('is enforced by a pause after a row that is longer than a chunk', () => {
    const { run, total, scheduler } = readersOf(1024 * KIB, [8 * 1024 * KIB]);
    run(0, 7_900);
    expect(total()).toBe(8 * 1024 * KIB);
    run(7_900, 8_200);
    expect(total()).toBe(16 * 1024 * KIB);
    expect(scheduler.bytesRead).toBe(total());
  });

  it('gets back the budget that a finished scrub has not used', () => {
    const { scheduler, readers, run } = readersOf(64 * KIB, [null, null]);
    scheduler.tick(0);
    scheduler.unregister(readers[0]!, 64 * KIB);
    run(0, 20);
    expect(readers[1]!.read).toBe(64 * KIB);
  });
});

describe('scrub results', () => {
  it('are forgotten oldest first, and say so if the partition is led elsewhere', () => {
    const { scheduler } = readersOf(1, []);
    const first = scheduler.begin([3]);
    expect(scheduler.statusOf(first)).toMatchObject([{ partition: 3, state: 'SCRUB_UNAVAILABLE' }]);
    expect(scheduler.statusOf(scheduler.begin([3, 3, 3]))).toHaveLength(1);
    expect(scheduler.statusOf(first + 2)).toBeNull();
    for (let more = 0; more < 64; more += 1) scheduler.begin([]);
    expect(scheduler.statusOf(first + 1)).toBeNull();
    expect(scheduler.statusOf(first + 2)).toEqual([]);
  });
});
