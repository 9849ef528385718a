import * as fc from 'fast-check';
import { afterEach, expect, it, vi } from 'vitest';
import { PlainSession, plainGet, recordsOf } from '../../../test/support/fixtures/wire.ts';
import { plainRequest } from '../../../test/support/generators/plain-arbitraries.ts';
import { Rights } from '../../access/policy/index.ts';
import { silentLog } from '../../common/logging/log.ts';
import {
  makeHello,
  PlainRequests,
  type Reply,
  type ReplyStream,
  type Request,
  type RequestSink,
} from '../protocol/index.ts';
import { AuditLog } from './audit.ts';
import type { AuthenticatedUser } from './authenticator.ts';
import { type AuthContext, AuthorizedStream } from './authorized-stream.ts';
import { RateLimits } from './rates.ts';

afterEach(() => void vi.restoreAllMocks());

const RIGHTS = new Rights([
  {
    name: 'r',
    grants: [
      { rights: ['read', 'write'], keyspace: null, prefix: 'a/' },
      { rights: ['read'], keyspace: 'shop', prefix: '' },
    ],
  },
]);

function openStream() {
  const rates = new RateLimits();
  rates.set([{ of: 'user', name: 'ada', requests: 6, bytes: 2_000 }]);
  const audit = new AuditLog(undefined, 'r1', silentLog);
  const context = { audit, rates, streams: new Set(), rightsOf: () => RIGHTS } as unknown as AuthContext;
  const refusals: Reply[] = [];
  const stream = { reply: (replies: Reply[]) => void refusals.push(...replies) } as ReplyStream;
  const peer = { hello: makeHello({ role: 'client' }), protocol: 8, remote: '' };
  const session = new PlainSession(peer, stream);
  const user = { kind: 'user', name: 'ada' } as AuthenticatedUser;
  const authorized = new AuthorizedStream(context, user, { user: 'ada', host: '', call: 'KeyValue' }, stream);
  return { sink: authorized.intercept(stream, peer, () => session), session, refusals, audit };
}

/** Returns the requests that reach the handler, and the refusals. */
function outcomeOf(send: (sink: RequestSink) => void) {
  const { sink, session, refusals, audit } = openStream();
  send(sink);
  return { allowed: recordsOf(session.requests).toString('hex'), refusals, audited: audit.refusals };
}

it('allows, attributes and refuses plain requests exactly like ordinary ones', async () => {
  vi.spyOn(performance, 'now').mockReturnValue(1_000);
  const keys = fc.iterator(fc.constantFrom('a/1', 'a/2', 'a/3', 'a/', 'a', 'b/1'), {
    minLength: Number.POSITIVE_INFINITY,
  });
  const codes = new Set<string>();
  await fc.assert(
    fc.property(fc.array(plainRequest, { minLength: 8, maxLength: 10 }), keys, (drawn, names) => {
      const requests = structuredClone(drawn);
      const nextKey = () => Buffer.from(names.next().value!);
      for (const request of requests) {
        for (const item of request.batch?.items ?? []) item.key = nextKey();
        if (request.gets) request.gets.keys = request.gets.keys.map(nextKey);
        request.key = request.batch?.items[0]?.key ?? request.gets?.keys[0] ?? nextKey();
      }
      const bytes = recordsOf(requests);
      const ordinary = outcomeOf((sink) => sink.onRequests(requests));
      expect(
        outcomeOf((sink) => sink.onPlainRequests!(new PlainRequests().open(bytes, 0, bytes.length))),
      ).toEqual(ordinary);
      for (const { failure } of ordinary.refusals) codes.add(failure!.code);
    }),
    { numRuns: 60 },
  );
  expect(codes).toEqual(new Set(['PERMISSION_DENIED', 'RATE_LIMITED']));
});

it('gives the subscriptions of each stream their own ids, because only their first poll names the ranges', () => {
  const subscription = { id: 'one', sequence: 2, base: 1, ranges: [], removed: [] };
  const ids = [0, 1].map(() => {
    const [first, second] = [1, 2].map((id) => {
      const watch = { subscription: { ...subscription } };
      return { ...plainGet(id), operation: 'watch', get: null, watch } as unknown as Request;
    });
    const { sink, refusals } = openStream();
    sink.onRequests([first!, second!]);
    expect(refusals).toEqual([]);
    expect(second!.watch).toEqual(first!.watch);
    return first!.watch!.subscription!.id;
  });
  expect(ids[0]).not.toBe(ids[1]);
});
