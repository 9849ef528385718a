import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { halvesOf, type Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { WatchBuffer } from './watch-buffer.ts';
import type { FeedItem, WatchFeed } from './watch-feed.ts';
import type { Position } from './watch-position.ts';

const at = (index: number): Position => ({ index, skip: 0, cursor: null });

/** A feed whose replies the test supplies. */
class ManualFeed {
  readonly slice: Slice;
  position = at(0);
  fork = (): ManualFeed[] => [];
  waitThen = (): boolean => false;
  poll: { resolve(items: FeedItem[]): void; reject(error: Error): void } | null = null;

  constructor(partition: number, modulus = 2) {
    this.slice = { partition, modulus };
  }

  next(): Promise<FeedItem[]> {
    return new Promise((resolve, reject) => {
      this.poll = { resolve, reject };
    });
  }

  /** Refuses the open poll because of a split, and resolves with the halves. */
  async split(): Promise<ManualFeed[]> {
    const halves = halvesOf(this.slice).map(({ partition, modulus }) => new ManualFeed(partition, modulus));
    for (const half of halves) half.position = this.position;
    this.fork = () => halves;
    this.poll!.reject(new RingkeepError('PARTITION_SPLIT', 'the partition has been split'));
    await setImmediate();
    return halves;
  }

  /** Answers the open poll with changes of 1,000 bytes at `versions`, up to the log index `end`. */
  async reply(end: number, ...versions: number[]): Promise<void> {
    const poll = this.poll!;
    this.poll = null;
    this.position = at(end);
    const content = { key: Buffer.from('k'), value: Buffer.alloc(1_000) };
    poll.resolve(
      versions.map((version) => ({ change: { ...content, version }, position: at(version) }) as never),
    );
    await setImmediate();
  }
}

/** Starts a buffer of two partitions, whose caller has taken the change at index 1 of the first one. */
async function busyCaller() {
  const feeds = [new ManualFeed(0), new ManualFeed(1)] as const;
  const positions = new Map(feeds.map(({ slice }) => [slice, at(0)]));
  const buffer = new WatchBuffer(positions, 3_000, new AbortController().signal);
  const changes = buffer.read(feeds as unknown as WatchFeed[]);
  const take = async (): Promise<number> => (await changes.next()).value[1].change.version;
  const first = take();
  await feeds[0].reply(1, 1);
  await first;
  return { feeds, take, indexes: () => [...positions.values()].map(({ index }) => index) };
}

it('advances the positions of partitions without changes while the caller is busy', async () => {
  const { feeds, indexes } = await busyCaller();
  for (const end of [10, 20]) for (const feed of feeds) await feed.reply(end);
  expect(indexes()).toEqual([20, 20]);
});

it('keeps polling after a buffered change, but passes it only when the caller takes it', async () => {
  const { feeds, take, indexes } = await busyCaller();
  await feeds[1].reply(6, 4, 5);
  await feeds[1].reply(30);
  expect(indexes()).toEqual([1, 0]);
  expect([await take(), indexes()]).toEqual([4, [1, 4]]);
  expect([await take(), indexes()]).toEqual([5, [1, 30]]);
});

it('does not poll a partition while its buffer is full', async () => {
  const { feeds, take } = await busyCaller();
  await feeds[1].reply(3, 1, 2, 3);
  expect(feeds.map(({ poll }) => poll !== null)).toEqual([true, false]);
  await take();
  await setImmediate();
  expect(feeds[1].poll).not.toBeNull();
});

it('throws the error of a feed after the changes that arrived before it', async () => {
  const { feeds, take } = await busyCaller();
  await feeds[1].reply(2, 2);
  feeds[1].poll!.reject(new Error('failed'));
  await setImmediate();
  expect(await take()).toBe(2);
  await expect(take()).rejects.toThrow('failed');
});

it('forks a position only when the caller has taken all changes before the split', async () => {
  const { feeds, take, indexes } = await busyCaller();
  await feeds[1].reply(6, 4, 5);
  const [parent, child] = await feeds[1].split();
  await child!.reply(8, 8);
  await parent!.reply(20);
  await parent!.split();
  expect(indexes()).toEqual([1, 0]);
  expect([await take(), indexes()]).toEqual([4, [1, 4]]);
  expect([await take(), indexes()]).toEqual([5, [1, 20, 20, 6]]);
  expect([await take(), indexes()]).toEqual([8, [1, 20, 20, 8]]);
});
