import { expect, it } from 'vitest';
import { putRequest } from '../../../test/support/fixtures/wire.ts';
import type { Request } from './messages.ts';
import { BORROWED_BYTES_MAX, RequestBuffers } from './request-buffers.ts';

function putIn(message: Buffer): Request {
  return { ...putRequest(1, message.subarray(10, 20)), key: message.subarray(5, 10) };
}

const keptBytes = ({ key, put }: Request): number[] => [key.buffer.byteLength, put!.value.buffer.byteLength];

it('copies requests only while the budget is spent, and counts a shared buffer once', () => {
  const buffers = new RequestBuffers();
  const message = Buffer.alloc(BORROWED_BYTES_MAX);
  const sharing = [putIn(message), putIn(message)];
  const loans = sharing.map((request) => buffers.borrow(request));
  expect(sharing.flatMap(keptBytes)).toEqual(Array(4).fill(BORROWED_BYTES_MAX));
  const keptByNext = (): number[] => {
    const request = putIn(Buffer.alloc(1_000));
    buffers.release(buffers.borrow(request));
    return keptBytes(request);
  };
  for (const loan of loans) {
    expect(keptByNext()).toEqual([5, 10]);
    buffers.release(loan);
  }
  expect(keptByNext()).toEqual([1_000, 1_000]);
  // The first buffer counts again when it is borrowed again.
  buffers.borrow(putIn(message));
  expect(keptByNext()).toEqual([5, 10]);
});

it('copies a request whose key does not show its buffer', () => {
  const request = { ...putIn(Buffer.alloc(1_000)), key: Buffer.alloc(0) };
  expect(new RequestBuffers().borrow(request)).toBeNull();
  expect(keptBytes(request)).toEqual([0, 10]);
});
