import { expect, it } from 'vitest';
import { emptyAppend } from '../../../wire/protocol/index.ts';
import { PeerQueue } from './peer-queue.ts';

const ADDRESS = { partition: 0, from: 'a', to: 'b', epoch: 1 };

it.each([
  ['carries voters', { voters: [{ id: 'a', node: 'n' }] }],
  ['is large', { packedEntries: Buffer.alloc(100_000) }],
])('lets no record overtake an append that %s, although the sender reuses its body', (_, unusual) => {
  const queue = new PeerQueue('n2');
  const body = { body: 'append', append: emptyAppend() } as const;
  for (const prevIndex of [1, 2, 3, 4]) {
    Object.assign(body.append, emptyAppend(), { prevIndex }, prevIndex === 3 && unusual);
    queue.add(ADDRESS, body);
  }
  const { messages } = queue;
  expect(queue.toMessages().map(({ append }) => append!.prevIndex)).toEqual([1, 2, 3, 4]);
  queue.clear();
  expect([queue.isEmpty, messages.map(({ append }) => append!.prevIndex)]).toEqual([true, [3, 4]]);
});
