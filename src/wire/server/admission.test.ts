import { describe, expect, it, vi } from 'vitest';
import { putRequest, receiptReply } from '../../../test/support/fixtures/wire.ts';
import type { Request } from '../protocol/index.ts';
import { ServerLoad, StreamAdmission } from './admission.ts';
import { DEFAULT_LIMITS, type StreamLimits } from './bounds.ts';

it.each([
  ['pauses a connection after a large transaction', null, false],
  ['does not pause a link after a large step', { roleRevision: 1 }, true],
])('%s, beside another client', (_, link, mayStart) => {
  const load = new ServerLoad();
  new StreamAdmission(DEFAULT_LIMITS, load, 'other', () => 0).start(putRequest(1), 0);
  const { put, ...head } = putRequest(1, new Uint8Array(1_000_000));
  const items = [{ key: head.key, keyspace: head.keyspace, operation: 'put' as const, put: put! }];
  const request: Request = {
    ...head,
    operation: 'transact',
    transact: { items, reads: [], reservation: '', link },
  };
  const admission = new StreamAdmission(DEFAULT_LIMITS, load, 'writer', () => 0);
  admission.start(request, 0);
  admission.end(receiptReply(request), 100);
  expect(admission.mayStart({ ...request, id: 2 }, 101)).toBe(mayStart);
});

it('does not take a stream for a flood because of requests that have long been waiting', () => {
  const load = new ServerLoad();
  const admission = new StreamAdmission(DEFAULT_LIMITS, load, 'waiting', () => 0);
  const noteFlood = vi.spyOn(load.shares.join('waiting', 1, true), 'noteFlood');
  for (let id = 1; id <= 2_000; id++) admission.start(putRequest(id), 0);
  admission.account();
  expect(noteFlood).toHaveBeenCalledTimes(1);
  for (const now of [125, 250]) load.shares.tick(now);
  admission.account();
  expect(noteFlood).toHaveBeenCalledTimes(1);
});

describe('low-priority requests', () => {
  const low = (id: number, bytes = 1): Request => ({
    ...putRequest(id, new Uint8Array(bytes)),
    lowPriority: true,
  });

  /** Returns a stream with one started request of each priority, so that further ones of low priority wait. */
  function contended(limits: Partial<StreamLimits> = {}, load = new ServerLoad()): StreamAdmission {
    const admission = new StreamAdmission({ ...DEFAULT_LIMITS, ...limits }, load, 'both', () => 0);
    admission.useRouterLimits('both');
    admission.start(putRequest(1), 0);
    admission.start(low(2), 0);
    return admission;
  }

  it('wait in order, and keep no other request of their stream from being read or started', () => {
    const admission = contended({ waitingBytesMax: 100 });
    expect(admission.mayStart(low(3), 0)).toBe(false);
    for (const id of [3, 4]) admission.enqueue(low(id, 1_000), 0);
    expect([admission.account(), admission.mayStart(putRequest(5), 0)]).toEqual([true, true]);
    expect(admission.mayResume(1)).toBe(false);
    admission.end(receiptReply(low(2)), 1);
    expect(admission.resume(1, 10).requests.map(({ id }) => id)).toEqual([3]);
  });

  it('expire early enough for the refusal to reach their client', () => {
    const admission = contended();
    admission.enqueue({ ...low(3), timeLeftMs: 1_000 }, 0);
    expect([admission.resume(749, 10).expired, admission.resume(750, 10).expired]).toEqual([[], [3]]);
  });

  it('are refused once half of the credit is used', () => {
    const admission = contended({ inFlightMax: 8 });
    for (const id of [3, 4]) {
      expect(admission.overloadReason(low(id), 0)).toBe('');
      admission.enqueue(low(id), 0);
    }
    expect(admission.overloadReason(low(5), 0)).toContain('low priority');
    expect(admission.overloadReason(putRequest(5), 0)).toBe('');
  });

  it("are refused once half of the server's queue memory is used", () => {
    const admission = contended({ serverWaitingBytesMax: 10_000 });
    admission.enqueue(low(3, 4_000), 0);
    expect(admission.overloadReason(low(4, 2_000), 0)).toContain('low priority');
  });

  it('can be withdrawn, and leave nothing behind when their stream ends', () => {
    const load = new ServerLoad();
    const admission = contended({}, load);
    for (const id of [3, 4]) admission.enqueue(low(id), 0);
    expect([admission.withdraw(3, 0), admission.has(3), admission.has(4)]).toEqual([true, false, true]);
    admission.account();
    admission.close(1);
    admission.account();
    expect([admission.size, load.waitingBytes, load.shares.isIdle]).toEqual([0, 0, true]);
  });
});
