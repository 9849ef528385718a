import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { collectGarbage } from '../../../test/support/garbage.ts';
import type { ForwardedRequest } from './forwarded-request.ts';
import { UserQueues } from './user-queues.ts';

it('releases sent requests and keeps their order, although the queue never becomes empty', async () => {
  const [total, backlog] = [1_000, 10];
  const queues = new UserQueues();
  const references: WeakRef<ForwardedRequest>[] = [];
  const sent: number[] = [];
  for (let id = 0; id < total; id++) {
    const forward = { user: 1, state: 'queued', clientRequestId: id } as ForwardedRequest;
    references.push(new WeakRef(forward));
    queues.push(forward);
    queues.drain(({ clientRequestId }) => clientRequestId <= id - backlog && sent.push(clientRequestId) > 0);
  }
  // A WeakRef keeps its target alive until the end of the current turn.
  await nextTurn();
  collectGarbage();
  expect(references.filter((one) => one.deref() !== undefined).length).toBeLessThan(3 * backlog);
  const waiting = queues.takeAll().map(({ clientRequestId }) => clientRequestId);
  expect([...sent, ...waiting]).toEqual([...references.keys()]);
});
