import { describe, expect, it } from 'vitest';
import { putRequest } from '../../../test/support/fixtures/wire.ts';
import type { Request } from '../../wire/protocol/messages.ts';
import { createForward, decideReforward, FORWARDS_MAX } from './forwarded-request.ts';
import type { Route } from './routing.ts';

const sent = { attempts: 1, node: 'n1', epoch: 5, deadline: 1_000 };
const route = (node: string, epoch: number): Route => ({ node, address: '', epoch, recorded: true });

describe('forwardAgain', () => {
  it('goes to another leader at once, and waits for one when none is known', () => {
    expect(decideReforward(sent, 6, route('n2', 6), 0)).toBe('immediately');
    expect(decideReforward(sent, 5, null, 0)).toBe('immediately');
  });

  it('goes to the same node at once when it leads again in a newer epoch than it was sent for', () => {
    expect(decideReforward(sent, 5, route('n1', 6), 0)).toBe('immediately');
  });

  it('goes to the same node after a moment if that node has not learned of its epoch yet', () => {
    expect(decideReforward(sent, 4, route('n1', 5), 0)).toBe('deferred');
  });

  it('ends with the refusal when the node knows everything that the router knows', () => {
    expect(decideReforward(sent, 5, route('n1', 5), 0)).toBe('fail');
  });

  it('ends after FORWARDS_MAX attempts, or when the time is nearly over', () => {
    expect(decideReforward({ ...sent, attempts: FORWARDS_MAX }, 6, route('n2', 6), 0)).toBe('fail');
    expect(decideReforward(sent, 6, route('n2', 6), 998)).toBe('fail');
  });
});

describe('createForward', () => {
  const owner = { answer: () => {}, onReplaced: () => {}, reportProgress: () => false };

  it('answers unsent requests a little before their deadline, and short ones at nine tenths', () => {
    const long = createForward(owner, { ...putRequest(1), timeLeftMs: 10_000 }, 0, 100);
    expect([long.deadline, long.sendDeadline]).toEqual([10_100, 10_050]);
    const short = createForward(owner, { ...putRequest(1), timeLeftMs: 100 }, 0, 100);
    expect([short.deadline, short.sendDeadline]).toEqual([200, 190]);
  });

  it('gives requests that name no time, or too much, a bounded one', () => {
    const none = createForward(owner, { ...putRequest(1), timeLeftMs: 0 }, 0, 0);
    const much = createForward(owner, { ...putRequest(1), timeLeftMs: 2 ** 32 - 1 }, 0, 0);
    expect([none.deadline, much.deadline]).toEqual([10_000, 300_000]);
  });

  it('counts all the bytes of a batch', () => {
    const message = Buffer.from('keyvalue'.padEnd(100_008, 'v'));
    const item = {
      key: message.subarray(0, 3),
      operation: 'put' as const,
      put: { value: message.subarray(3), codec: 1, ttlMs: 0 },
    };
    const request: Request = {
      ...putRequest(1),
      operation: 'batch',
      put: null,
      batch: { items: [item, { ...item, key: message.subarray(0, 2) }] },
      idempotencyKey: message.subarray(0, 4),
    };
    const forward = createForward(owner, request, 0, 0);
    expect(forward.bytes).toBeGreaterThan(200_000);
  });
});
