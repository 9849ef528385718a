import { expect, it } from 'vitest';
import type { Changes } from '../../wire/protocol/messages.ts';
import type { KeyspaceContext } from '../context/context.ts';
import { WatchFeed } from './watch-feed.ts';

/** The changes of a partition whose answers are given; each says whether the log has more. */
function feedOf(answers: Changes[]): WatchFeed {
  const runner = { submit: () => Promise.resolve(answers.shift()) };
  const context = {
    runner,
    cluster: { partitions: 1 },
    name: '',
  } as unknown as KeyspaceContext;
  const range = { from: new Uint8Array(0), to: new Uint8Array(0), prefix: new Uint8Array(0) };
  const options = { context, range, keysOnly: true, signal: new AbortController().signal };
  return new WatchFeed({ partition: 0, modulus: 1 }, options, { index: 0, skip: 0, cursor: null });
}

it('treats the writes before a request as delivered only once it has reached the end of the log', async () => {
  const feed = feedOf([
    { changes: [], index: 3, more: true },
    { changes: [], index: 7, more: false },
  ]);
  await feed.nextConfirmed();
  expect(feed.currentAt).toBe(Number.NEGATIVE_INFINITY);
  const askedAt = performance.now();
  await feed.nextConfirmed();
  expect(feed.currentAt).toBeGreaterThanOrEqual(askedAt);
});
