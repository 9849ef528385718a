/** The deadline of a unary gRPC call, on virtual time. */
import { Client, credentials, Metadata, type ServiceError, status as Status } from '@grpc/grpc-js';
import { expect, it, onTestFinished, vi } from 'vitest';
import { listen, putRequest, recorder } from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';
import { methods } from '../codecs/services.ts';

const DEADLINE_MS = 60_000;

it('cancels the request of a unary call when its gRPC deadline expires', async () => {
  // The handler never replies. Time passes only once it has the request.
  const handler = recorder(() => void setImmediate(() => vi.advanceTimersByTime(2 * DEADLINE_MS)));
  const server = await listen({ keyValue: handler });
  const client = new Client(`dns:${server.address}`, credentials.createInsecure());
  onTestFinished(async () => {
    client.close();
    await server.stop(0);
  });
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const error = await new Promise<ServiceError | null>((resolve) => {
    const { path, requestSerialize, responseDeserialize } = methods.put;
    const request = { hello: null, request: putRequest(1) };
    const options = { deadline: Date.now() + DEADLINE_MS };
    client.makeUnaryRequest(
      path,
      requestSerialize,
      responseDeserialize,
      request,
      new Metadata(),
      options,
      resolve,
    );
  }).finally(() => vi.useRealTimers());
  expect(error?.code).toBe(Status.DEADLINE_EXCEEDED);
  await eventually('the end of the request', () => handler.sessions[0]?.ends === 1);
  expect(handler.sessions[0]?.cancels).toEqual([1]);
  expect(server.stats().unary).toBe(0);
});
