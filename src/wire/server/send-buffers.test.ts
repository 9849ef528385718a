import { once } from 'node:events';
import { Socket } from 'node:net';
import { expect, it } from 'vitest';
import { LARGE_BUFFER_BYTES, SendBuffers, SMALL_BUFFER_BYTES } from './send-buffers.ts';

it('shares the budget between connections, and frees the part of one that closes', async () => {
  const buffers = new SendBuffers(100_000);
  const socket = new Socket();
  const [first, second] = [buffers.limitOf(socket), buffers.limitOf(new Socket())];
  expect(first(10)).toBe(SMALL_BUFFER_BYTES);
  expect(first(SMALL_BUFFER_BYTES + 70_000)).toBe(SMALL_BUFFER_BYTES + 70_000);
  expect(first(10)).toBe(SMALL_BUFFER_BYTES + 70_000);
  expect(second(500_000)).toBe(SMALL_BUFFER_BYTES + 30_000);
  expect(buffers.limitOf(new Socket())(500_000)).toBe(SMALL_BUFFER_BYTES);

  await once(socket.destroy(), 'close');
  // A late write to the closed connection would take a part that is never returned.
  first(500_000);
  expect(second(500_000)).toBe(SMALL_BUFFER_BYTES + 100_000);
});

it('does not let one connection take the whole budget', () => {
  expect(new SendBuffers().limitOf(new Socket())(Number.MAX_SAFE_INTEGER)).toBe(LARGE_BUFFER_BYTES);
});
