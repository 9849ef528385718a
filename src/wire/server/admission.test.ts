import { expect, it } from 'vitest';
import { putRequest, receiptReply } from '../../../test/support/fixtures/wire.ts';
import type { Request } from '../protocol/index.ts';
import { ServerLoad, StreamAdmission } from './admission.ts';
import { DEFAULT_LIMITS } from './bounds.ts';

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
