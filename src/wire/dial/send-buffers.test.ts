import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { LARGE_BUFFER_BYTES, SendBuffers, SMALL_BUFFER_BYTES } from './send-buffers.ts';

/** Returns a bounded socket, and the bytes that it has sent at a time. */
function open(buffers: SendBuffers, error?: Error) {
  const sent: Buffer[] = [];
  const send: NonNullable<Writable['_writev']> = (writes, done) => {
    sent.push(Buffer.concat(writes.map(({ chunk }) => Buffer.from(chunk))));
    setImmediate(done, error);
  };
  const socket = new Writable({
    decodeStrings: false,
    write: (chunk, encoding, done) => send([{ chunk, encoding }], done),
    writev: send,
  });
  buffers.bound(socket as Socket);
  const write = promisify<Buffer, void>(socket.write.bind(socket));
  /** Writes this many bytes, and resolves with the size of the largest piece. */
  const pieceOf = async (bytes: number): Promise<number> => {
    await write(Buffer.alloc(bytes));
    return Math.max(...sent.splice(0).map(({ length }) => length));
  };
  return { socket, sent, write, pieceOf };
}

it('shares the budget between connections, and frees the part of one that closes', async () => {
  const buffers = new SendBuffers(100_000);
  const [first, second] = [open(buffers), open(buffers)];
  expect(await first.pieceOf(SMALL_BUFFER_BYTES + 70_000)).toBe(SMALL_BUFFER_BYTES + 70_000);
  expect(await second.pieceOf(500_000)).toBe(SMALL_BUFFER_BYTES + 30_000);
  expect(await open(buffers).pieceOf(500_000)).toBe(SMALL_BUFFER_BYTES);
  await once(first.socket.destroy(), 'close');
  expect(await second.pieceOf(500_000)).toBe(SMALL_BUFFER_BYTES + 100_000);
});

it('does not let one connection take the whole budget', async () => {
  expect(await open(new SendBuffers(2 ** 30)).pieceOf(4_000_000)).toBe(LARGE_BUFFER_BYTES);
});

it('sends texts and gathered writes in order and within the limit, and is busy until the last piece', async () => {
  const { socket, sent } = open(new SendBuffers(0));
  const chunks = [
    '€'.repeat(6_000),
    randomBytes(4),
    randomBytes(50_000),
    '',
    'é'.repeat(9_000),
    randomBytes(1),
  ];
  const sentWhenIdle: number[] = [];
  const onWritten = (): unknown => socket.writableLength === 0 && sentWhenIdle.push(sent.length);
  for (const chunk of chunks) socket.write(chunk, onWritten);
  await once(socket.end(), 'finish');
  expect(Buffer.concat(sent).equals(Buffer.concat(chunks.map((chunk) => Buffer.from(chunk))))).toBe(true);
  expect(Math.max(...sent.map(({ length }) => length))).toBe(SMALL_BUFFER_BYTES);
  expect(new Set(sentWhenIdle)).toEqual(new Set([sent.length]));
});

it('stops at the piece that fails', async () => {
  const { socket, sent, write } = open(new SendBuffers(0), new Error('reset'));
  socket.on('error', () => {});
  await expect(write(Buffer.alloc(100_000))).rejects.toThrow('reset');
  expect(sent).toHaveLength(1);
});
