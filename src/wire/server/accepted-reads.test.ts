import { once } from 'node:events';
import { type AddressInfo, connect, createServer, Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { readInto } from './accepted-reads.ts';

it('reads an accepted socket into the buffer, stops and resumes on demand, and reports the end', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const caller = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const buffer = Buffer.alloc(4);
  const reads: string[] = [];
  expect(readInto(socket, buffer, (count) => reads.push(buffer.toString('latin1', 0, count)) > 1)).toBe(true);
  caller.end('abcdefghij');
  await eventually('the first read', () => reads.length > 0);
  expect(reads).toEqual(['abcd']);
  await once(socket.resume(), 'end');
  expect(reads).toEqual(['abcd', 'efgh', 'ij']);
});

it('leaves a socket alone that cannot read into a buffer', () => {
  expect(readInto(new Socket(), Buffer.alloc(4), () => true)).toBe(false);
});
