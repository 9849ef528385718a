/** Tests that the requests that wait in a router do not keep the messages in which they have arrived (G9). */
import { expect, it } from 'vitest';
import { ProxyFixture } from '../../../test/support/fixtures/proxy-fixture.ts';
import { keyOf, put } from '../../../test/support/fixtures/router.ts';
import { receiptReply } from '../../../test/support/fixtures/wire.ts';
import { survivorsOf, withinMessage } from '../../../test/support/shared-buffers.ts';
import { BORROWED_BYTES_MAX } from '../../wire/protocol/request-buffers.ts';

const MESSAGE_BYTES = BORROWED_BYTES_MAX / 4;

/** Sends twelve conditional puts, each in a large message of its own, and resolves with how many of those stay in memory. */
function messagesKeptBy(fixture: ProxyFixture, client: string): Promise<number> {
  const messages: WeakRef<ArrayBufferLike>[] = [];
  for (let id = 1; id <= 12; id++) {
    const [key, value] = withinMessage(messages, MESSAGE_BYTES, keyOf(0).toString(), 'value');
    const condition = { kind: 'CONDITION_ABSENT', version: 0 } as const;
    fixture.send(
      client,
      put(id, 0, {
        key: key!,
        put: { value: value!, codec: 1, ttlMs: 0 },
        condition,
        clientId: Buffer.alloc(16, 1),
      }),
    );
  }
  return survivorsOf(messages);
}

it.each([
  ['a leader', null],
  ["the node's reply", 'n1'],
])('bounds the messages that requests keep while they wait for %s', async (_, leader) => {
  const fixture = new ProxyFixture('objects');
  fixture.lead([leader, 'n2', 'n1', 'n2']);
  expect(await messagesKeptBy(fixture, 'first')).toBe(4);
  fixture.lead(['n1', 'n2', 'n1', 'n2']);
  fixture.advance(100);
  fixture.answer('n1', receiptReply);
  expect(fixture.replies.get('first')!.filter(({ receipt }) => receipt)).toHaveLength(12);
  // The budget is free again, so that requests are not copied.
  expect(await messagesKeptBy(fixture, 'second')).toBe(4);
});
