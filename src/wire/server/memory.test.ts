/** Tests that a server's streams keep no more of the buffers of their messages than they count (G9). */
import { once } from 'node:events';
import * as http2 from 'node:http2';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { listen, openClient, putRequest, recorder, valueReply } from '../../../test/support/fixtures/wire.ts';
import { collectGarbage } from '../../../test/support/garbage.ts';
import { slabsKeptBy, survivorsOf, withinMessage } from '../../../test/support/shared-buffers.ts';
import { eventually } from '../../../test/support/wait.ts';
import { methods } from '../codecs/index.ts';
import { encodeFrame, FrameReader, parseAddress } from '../dial/index.ts';
import { type ClientMessage, type KeyValueHandler, makeHello } from '../protocol/index.ts';

const MIB = 1024 * 1024;

async function serve(keyValue: KeyValueHandler) {
  const server = await listen({ keyValue });
  onTestFinished(() => server.stop(0));
  return server;
}

async function open(address: string) {
  const client = openClient(address);
  onTestFinished(() => client.session.close());
  await eventually('the welcome', () => client.welcome !== undefined);
  return client;
}

it('keeps nothing of the last upload of an idle gRPC stream', async () => {
  let received = 0;
  const server = await serve({
    onStream: () => ({
      onRequests: () => void received++,
      onCancels: () => {},
      onCredits: () => {},
      onEnd: () => {},
    }),
  });
  const keptBytes = (): number => {
    // The second collection waits until the buffers of the first are freed.
    collectGarbage();
    collectGarbage();
    return process.memoryUsage().arrayBuffers;
  };
  const encode = (fields: Partial<ClientMessage>): Buffer => {
    const message = { hello: null, requests: [], cancels: [], credits: [], ...fields };
    return Buffer.concat([Buffer.of(0), encodeFrame(methods.session.requestSerialize(message))]);
  };
  const upload = encode({ requests: [putRequest(1, Buffer.alloc(2 * MIB))] });
  // A client of grpc-js would keep its last message too.
  const client = http2.connect(`http://${server.address}`).on('error', () => {});
  onTestFinished(() => client.destroy());
  const headers = { ':method': 'POST', ':path': methods.session.path, 'content-type': 'application/grpc' };
  const before = keptBytes();
  for (let count = 1; count <= 10; count++) {
    const call = client.request(headers).on('error', () => {});
    call.write(encode({ hello: makeHello({ role: 'client' }) }));
    call.write(upload);
    await eventually('the request', () => received === count);
  }
  expect(keptBytes() - before).toBeLessThan(8 * MIB);
});

it('keeps no message for the small replies of a client that does not read', async () => {
  const handler = recorder();
  const server = await serve(handler);
  let stopReading = (): void => {};
  const relay = createServer((caller) => {
    const upstream = connect(parseAddress(server.address)).on('error', () => {});
    caller
      .on('error', () => {})
      .pipe(upstream)
      .pipe(caller);
    stopReading = () => void upstream.unpipe().pause();
    onTestFinished(() => void [caller.destroy(), upstream.destroy()]);
  });
  onTestFinished(() => void relay.close());
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const client = await open(`127.0.0.1:${(relay.address() as AddressInfo).port}`);
  for (let id = 1; id <= 2; id++) client.session.send(putRequest(id));
  await eventually('the requests', () => handler.sessions[0]!.requests.length === 2);
  stopReading();
  const { connection } = handler.sessions[0]!;
  const large = { ...valueReply(1, Buffer.alloc(MIB)), end: false };
  await eventually('the socket is full', () => {
    if (connection.bufferedBytes >= 3 * MIB) return true;
    connection.reply([large]);
    return false;
  });
  const messages: WeakRef<ArrayBufferLike>[] = [];
  const before = connection.bufferedBytes;
  connection.reply([valueReply(2, withinMessage(messages, MIB, 'value')[0]!)]);
  expect(connection.bufferedBytes).toBeGreaterThan(before);
  expect(await survivorsOf(messages)).toBe(0);
});

it('keeps no slab for a frame whose rest has not arrived', async () => {
  const frame = Buffer.alloc(104, encodeFrame(Buffer.alloc(100)));
  const readers = Array.from({ length: 10 }, () => new FrameReader(() => {}));
  expect(await slabsKeptBy(readers.length, (at) => readers[at]!.feed(frame, 0, 60))).toBe(0);
  expect(readers.every(({ isInMessage }) => isInMessage)).toBe(true);
});
