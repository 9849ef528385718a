import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { allocateLike, detached, detachFields, keyAfter, ownCopy } from './bytes.ts';

it.each([0, 5, 100, 20_000])('gives %i bytes of a shared buffer memory of their own', (length) => {
  const view = Buffer.alloc(65_536, 'shared').subarray(3, 3 + length);
  for (const own of [ownCopy(view), detached(view)]) {
    expect(own).toEqual(view);
    expect(own.buffer.byteLength).toBe(length);
  }
  expect(keyAfter(view)).toEqual(Buffer.concat([view, Buffer.of(0)]));
  expect(keyAfter(view).buffer.byteLength).toBe(length + 1);
  expect(allocateLike(detached(view), 10).buffer.byteLength).toBe(10);
});

it('leaves bytes where they are only if they fill most of their buffer', () => {
  const message = Buffer.alloc(8_000);
  expect(detached(message.subarray(1_000)).buffer).toBe(message.buffer);
  expect(detached(message.subarray(1_001)).buffer.byteLength).toBe(6_999);
  expect(detached(message.subarray(0, 6_999)).buffer.byteLength).toBe(6_999);
  expect(ownCopy(message).buffer).not.toBe(message.buffer);
});

it("copies another realm's bytes into this one", () => {
  expect(ownCopy(runInNewContext('Uint8Array.of(1, 2)'))).toStrictEqual(Uint8Array.of(1, 2));
});

it('detaches the bytes at any depth of a message', () => {
  const create = (bytes: Buffer) => ({ id: 1, none: null, key: bytes, items: [{ keys: [bytes] }] });
  const view = Buffer.from('key');
  const message = create(view);
  detachFields(message);
  expect(message).toEqual(create(view));
  expect([message.key, message.items[0]!.keys[0]!].map(({ buffer }) => buffer.byteLength)).toEqual([3, 3]);
});
