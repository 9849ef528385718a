import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { writeAtOnce } from './direct-writes.ts';

/** Returns both ends of a connection. The receiver reads nothing until the test does. */
async function connectPair(): Promise<{ sender: Socket; receiver: Socket }> {
  const server = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sender = connect((server.address() as AddressInfo).port, '127.0.0.1');
  expect(writeAtOnce(sender, Buffer.from('early'), 5)).toBe(0);
  const [[receiver]] = await Promise.all([once(server, 'connection'), once(sender, 'connect')]);
  onTestFinished(() => {
    sender.destroy();
    receiver.destroy();
    server.close();
  });
  return { sender, receiver };
}

describe('writeAtOnce', () => {
  it('writes the given length, but not behind held bytes or after the end', async () => {
    const { sender, receiver } = await connectPair();
    expect(writeAtOnce(sender, Buffer.from('abc'), 2)).toBe(2);
    sender.cork();
    sender.write('d');
    expect(writeAtOnce(sender, Buffer.from('x'), 1)).toBe(0);
    sender.end();
    expect(writeAtOnce(sender, Buffer.from('y'), 1)).toBe(0);
    expect(String(await buffer(receiver))).toBe('abd');
  });

  it('says how much a full socket has taken, so that no byte is lost, repeated or reordered', async () => {
    const { sender, receiver } = await connectPair();
    const chunk = randomBytes(100_003);
    const sent: Buffer[] = [];
    for (let written = -1; written !== 0; sent.push(chunk.subarray(0, written)))
      written = writeAtOnce(sender, chunk, chunk.length);
    for (; sender.writableLength === 0; sent.push(chunk)) sender.write(chunk);
    expect(writeAtOnce(sender, chunk, 1)).toBe(0);
    sender.end();
    expect((await buffer(receiver)).equals(Buffer.concat(sent))).toBe(true);
  });

  it('leaves it to the socket to report a reset connection', async () => {
    const { sender, receiver } = await connectPair();
    const failure = once(sender, 'error');
    const chunk = Buffer.alloc(1024);
    receiver.resetAndDestroy();
    while (writeAtOnce(sender, chunk, chunk.length) > 0);
    sender.write(chunk);
    expect((await failure)[0].code).toMatch(/EPIPE|ECONNRESET/);
    expect(writeAtOnce(sender, chunk, 1)).toBe(0);
  });
});
