/** The pause of a connection after an oversized request, while the server's measurement period never ends. */
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  listen,
  openClient,
  putRequest,
  receiptReply,
  recorder,
} from '../../../test/support/fixtures/wire.ts';
import { eventually } from '../../../test/support/wait.ts';

const UNANSWERED_ID = 9;

it('starts the next request when the pause ends, and not only with the next period', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const handler = recorder((request) => (request.id >= UNANSWERED_ID ? undefined : receiptReply(request)));
  const server = await listen({ keyValue: handler });
  const [other, client] = [openClient(server.address, {}), openClient(server.address, {})];
  onTestFinished(async () => {
    other.session.close();
    client.session.close();
    await server.stop(0);
  });
  other.session.send(putRequest(UNANSWERED_ID));
  await eventually('the other connection', () =>
    handler.sessions.some(({ requests }) => requests.length > 0),
  );
  client.session.send(putRequest(1, Buffer.alloc(4 * 1024 * 1024)));
  client.session.send(putRequest(2));
  await eventually('both replies', () => client.replies.size === 2);
  expect([...client.replies.keys()]).toEqual([1, 2]);
});
