import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { Writable } from 'node:stream';
import { expect, it } from 'vitest';
import { PieceWriter } from './piece-writer.ts';

it('reports progress within a large buffer, and keeps later writes and the end behind it', async () => {
  const chunks: Buffer[] = [];
  const socket = new Writable({
    write: (chunk, _, done) => {
      chunks.push(chunk);
      setImmediate(done);
    },
  });
  const events: string[] = [];
  const writer = new PieceWriter(socket as Socket, () => events.push('progress'));
  const buffers = [randomBytes(600_000), randomBytes(10), randomBytes(300_000)];
  for (const [at, bytes] of buffers.entries()) writer.write(bytes, () => events.push(String(at)));
  writer.end();
  await once(socket, 'finish');
  expect(Buffer.concat(chunks).equals(Buffer.concat(buffers))).toBe(true);
  expect(events.join(' ')).toBe('progress progress progress 0 progress 1 progress progress 2');
});

it('reports every write when the socket fails while pieces wait', async () => {
  const socket = new Writable({ write: (_chunk, _, done) => setImmediate(done, new Error('reset')) });
  socket.on('error', () => {});
  const writer = new PieceWriter(socket as Socket, () => {});
  const writes = [600_000, 10, 600_000].map(
    (size) => new Promise((resolve) => writer.write(Buffer.alloc(size), () => resolve(size))),
  );
  expect(await Promise.all(writes)).toEqual([600_000, 10, 600_000]);
});
