import { describe, expect, it } from 'vitest';
import { putRequest } from '../../../test/support/fixtures/wire.ts';
import type { RequestHandle } from './host/request-handle.ts';
import { createHandle, OpenRequests } from './open-requests.ts';

const handle = (connection: number, id: number, bytes = 10, user = 0): RequestHandle => ({
  ...createHandle(connection, putRequest(id), 0, 1_000),
  user,
  bytes,
});

describe('open requests', () => {
  it('are bounded in number and bytes over all connections, and a closed one makes room', () => {
    const requests = new OpenRequests(3, 100);
    const big = handle(1, 1, 60);
    expect(requests.open(big)).toBe(true);
    expect(requests.open(handle(2, 1, 60))).toBe(false);
    expect(requests.open(handle(2, 1, 20))).toBe(true);
    expect(requests.open(handle(2, 2, 20))).toBe(true);
    expect(requests.open(handle(3, 1, 0))).toBe(false);
    expect(requests.close(big)).toBe(true);
    requests.closeConnection(2);
    expect(requests.size).toBe(0);
    expect(requests.open(handle(3, 1, 100))).toBe(true);
  });

  it.each([
    ['number', new OpenRequests(80, 1e9)],
    ['bytes', new OpenRequests(1e9, 800)],
  ])('of one user leave an eighth of the limit on their %s to others', (_limit, requests) => {
    const fill = (user: number): number =>
      Array.from({ length: 100 }, (_, id) => requests.open(handle(user, id, 10, user))).filter(Boolean)
        .length;
    expect([fill(1), fill(2)]).toEqual([70, 8]);
    requests.closeConnection(1);
    requests.closeConnection(2);
    expect(fill(1)).toBe(70);
  });

  it('are answered once, and a reused id gets no reply of the earlier request', () => {
    const requests = new OpenRequests(10, 1_000);
    const first = handle(1, 7);
    expect(requests.open(first)).toBe(true);
    expect(requests.open(handle(1, 7))).toBe(false);
    expect(requests.find(1, 7)).toBe(first);
    // The request is cancelled, and the client reuses its id before it is decided.
    expect(requests.close(first)).toBe(true);
    const second = handle(1, 7);
    expect(requests.open(second)).toBe(true);
    expect(requests.close(first)).toBe(false);
    expect(requests.close(second)).toBe(true);
    expect(requests.close(second)).toBe(false);
    expect(requests.size).toBe(0);
  });
});
