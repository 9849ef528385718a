/** Tests both ends of a framed stream on a real socket, without the request streams above them. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { describe, expect, it, onTestFinished } from 'vitest';
import { plainPut, recordsOf } from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { FramedCall } from '../dial/calls.ts';
import { encodeFrame, PREFACE_BYTES } from '../dial/index.ts';
import { type ClientMessage, PlainRequests, type Request } from '../protocol/index.ts';
import { FramedServerCall } from './framed-server-call.ts';

const TO_CALLER = { welcome: null, replies: [], goaway: false, failure: null, routers: [] };

function messageOf(requests: Request[]): ClientMessage {
  return { hello: null, requests, cancels: [], credits: [] };
}

/** Opens a stream. Without `sharesBuffer`, the accepted socket is like that of a runtime without the fields that `readInto` needs. */
async function openStream(sharesBuffer = true) {
  const listener = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void listener.close());
  await once(listener, 'listening');
  const seen = { replies: 0, ends: [] as RingkeepError[], requests: [] as Request[], chunks: 0 };
  const caller = new FramedCall({
    name: 'session',
    address: `127.0.0.1:${(listener.address() as AddressInfo).port}`,
    credentials: null,
    expected: { roles: [], name: '' },
    first: messageOf([]),
    onMessage: () => seen.replies++,
    onEnd: (error) => seen.ends.push(error),
  });
  onTestFinished(() => caller.cancel());
  const [socket] = (await once(listener, 'connection')) as [Socket];
  socket.on('error', () => {});
  if (!sharesBuffer) Object.assign(Reflect.get(socket, '_handle'), { useUserBuffer: undefined });
  while (socket.read(PREFACE_BYTES) === null) await once(socket, 'readable');
  const served = new FramedServerCall('session', socket);
  served.on('data', ({ requests }: ClientMessage) => seen.requests.push(...requests));
  served.on('records', (bytes: Buffer, start: number, end: number) =>
    seen.requests.push(...new PlainRequests().open(bytes, start, end).toRequests()),
  );
  await once(served, 'data');
  socket.on('data', () => seen.chunks++);
  served.write(TO_CALLER, () => {});
  await eventually('the first reply', () => seen.replies === 1);
  return { caller, served, seen };
}

describe('a framed stream', () => {
  it.each([true, false])(
    'delivers messages and records in order across pauses, and ends (shared read buffer: %s)',
    async (sharesBuffer) => {
      const { caller, served, seen } = await openStream(sharesBuffer);
      const sizes = [0, 100, 5_000, 70_000, 300_000];
      const sent = Array.from({ length: 30 }, (_, at) => plainPut(at + 1, randomBytes(sizes[at % 5]!)));
      const pauseSometimes = (): void => void (seen.requests.length % 7 === 0 && served.pauseReading());
      served.on('data', pauseSometimes).on('records', pauseSometimes);
      for (const request of sent) {
        const records = encodeFrame(recordsOf([request]));
        records[0]! |= 0x80;
        if (request.id % 2 === 0) caller.writeRecords(records, records.length, () => {});
        else caller.write(messageOf([request]), () => {});
      }
      for (let count = 7; count < sent.length; count += 7) {
        await eventually('the pause', () => seen.requests.length >= count);
        expect(seen.requests).toHaveLength(count);
        served.resumeReading();
      }
      await eventually('all requests', () => seen.requests.length === sent.length);
      for (const [at, { id, put }] of seen.requests.entries())
        expect([id, Buffer.compare(put!.value, sent[at]!.put!.value)]).toEqual([at + 1, 0]);
      expect(seen.chunks === 0).toBe(sharesBuffer);
      caller.cancel();
      await once(served, 'cancelled');
    },
  );

  it('stays open and passes the error on, if `onWritten` throws inside a write', async () => {
    const { caller, served, seen } = await openStream();
    const onWritten = (): void => {
      throw new Error('a bug');
    };
    expect(() => caller.write(messageOf([plainPut(1)]), onWritten)).toThrow('a bug');
    expect(() => served.write(TO_CALLER, onWritten)).toThrow('a bug');
    caller.write(messageOf([plainPut(2)]), () => {});
    served.write(TO_CALLER, () => {});
    await eventually('all messages', () => seen.requests.length === 2 && seen.replies === 3);
    expect(seen.ends).toEqual([]);
  });

  it.each(['caller', 'served'] as const)('ends if a message cannot be encoded (%s)', async (end) => {
    const stream = await openStream();
    stream[end].write(null as never, () => {});
    await once(stream.served, 'cancelled');
    await eventually('the end', () => stream.seen.ends.length > 0);
    expect(stream.seen.ends[0]!.code).toBe('UNAVAILABLE');
  });
});
