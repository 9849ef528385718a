import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { PlainSession, plainGet, recordsOf, valueReply } from '../../../test/support/fixtures/wire.ts';
import { type Rate, RIGHTS, type Right, Rights } from '../../access/policy/index.ts';
import { REGIONS_MAX } from '../../common/limits.ts';
import { silentLog } from '../../common/logging/log.ts';
import {
  makeHello,
  PlainReplies,
  PlainRequests,
  type Reply,
  type ReplyStream,
  type Request,
} from '../protocol/index.ts';
import { AuditLog } from './audit.ts';
import type { AuthenticatedUser } from './authenticator.ts';
import { type AuthContext, AuthorizedStream } from './authorized-stream.ts';
import { RateLimits } from './rates.ts';

let now = 0;
beforeEach(() => {
  now = 1_000;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
});
afterEach(() => void vi.restoreAllMocks());

const times = <T>(length: number, make: (at: number) => T): T[] =>
  Array.from({ length }, (_, at) => make(at));
const count = (length: number, attempt: (at: number) => boolean): number =>
  times(length, attempt).filter(Boolean).length;
const rightsOf = (rights: readonly Right[]) =>
  new Rights([{ name: 'r', grants: [{ rights, keyspace: null, prefix: '' }] }]);

/** Returns a function that opens a user's stream to a server with these limits. Only `admin` administers the cluster. */
function serverWith(isPlain: boolean, ...limits: (Pick<Rate, 'of' | 'name'> & Partial<Rate>)[]) {
  const rates = new RateLimits();
  rates.set(limits.map((limit) => ({ requests: 0, bytes: 0, ...limit })));
  const context = {
    rates,
    audit: new AuditLog(undefined, 'r1', silentLog),
    streams: new Set(),
    rightsOf: ({ name }: AuthenticatedUser) =>
      rightsOf(name === 'admin' ? RIGHTS : ['read', 'write', 'watch']),
  } as unknown as AuthContext;
  return (name: string) => {
    const replies: Reply[] = [];
    const stream = {
      reply: (sent: Reply[]) => void replies.push(...sent),
      replyPlain: (bytes, start, end) =>
        void replies.push(...new PlainReplies().open(bytes, start, end).toReplies()),
    } as ReplyStream;
    const peer = { hello: makeHello({ role: 'client' }), protocol: 8, remote: '' };
    let session!: PlainSession;
    const user = { kind: 'user', name } as AuthenticatedUser;
    const sink = new AuthorizedStream(
      context,
      user,
      { user: name, host: '', call: 'KeyValue' },
      stream,
    ).intercept(stream, peer, (checked) => (session = new PlainSession(peer, checked)));
    let [lastId, answered] = [0, 0];
    return {
      replies,
      /** Sends a get with these changes, and returns whether it was admitted. */
      send(fields: object = {}): boolean {
        const request = { ...plainGet(++lastId), keyspace: '', key: Buffer.from('k'), ...fields } as Request;
        if (isPlain && (request.get ?? request.gets)) {
          const bytes = recordsOf([request]);
          sink.onPlainRequests!(new PlainRequests().open(bytes, 0, bytes.length));
        } else sink.onRequests([request]);
        return session.requests.at(-1)?.id === lastId;
      },
      /** Answers all open requests at once. */
      answer(replyTo: (id: number) => Reply): void {
        const answers = session.requests.slice(answered).map(({ id }) => replyTo(id));
        answered += answers.length;
        if (isPlain) session.replyPlain(answers);
        else session.connection.reply(answers);
      },
    };
  };
}

function gets(keys: string[], keyspace = ''): object {
  const list = keys.map((key) => Buffer.from(key));
  return { keyspace, key: list[0], operation: 'gets', get: null, gets: { keys: list } };
}

function commit(keyspace: string, keys: string[], fields: object = {}): object {
  const items = keys.map((key) => ({ keyspace, key: Buffer.from(key), operation: 'delete', delete: {} }));
  return { operation: 'transact', get: null, transact: { items, reads: [], ...fields } };
}

const large = (id: number): Reply => valueReply(id, Buffer.alloc(10_000));

it('never refuses the page that names a new read view, which nobody could close otherwise', () => {
  const ada = serverWith(false, { of: 'user', name: 'ada', bytes: 1_000 })('ada');
  expect(count(3, () => ada.send({ operation: 'scan', get: null, scan: { cursor: Buffer.of() } }))).toBe(3);
  ada.answer((id) => {
    const rows = {
      rows: [],
      cursor: Buffer.of(),
      packed: Buffer.alloc(10_000),
      view: id === 3 ? 'view' : '',
    };
    return { id, end: true, result: 'rows', rows } as unknown as Reply;
  });
  const failures = ada.replies.sort((a, b) => a.id - b.id).map(({ failure }) => failure?.code);
  expect(failures).toEqual([undefined, 'RATE_LIMITED', undefined]);
});

describe.each([false, true])('with plain records %s', (isPlain) => {
  it('sends concurrent reads no more than a byte limit allows, and executes only the retries that fit', () => {
    const ada = serverWith(isPlain, { of: 'user', name: 'ada', bytes: 95_000 })('ada');
    expect(count(100, () => ada.send())).toBe(100);
    ada.answer(large);
    expect(ada.replies.map(({ id }) => id).sort((a, b) => a - b)).toEqual(times(100, (at) => at + 1));
    expect(ada.replies.filter(({ value }) => value)).toHaveLength(10);
    expect(ada.replies.at(-1)!.failure).toMatchObject({ code: 'RATE_LIMITED', outcome: 'not_applied' });
    now += 2_000;
    expect(count(90, () => ada.send({ attempt: 2 }))).toBe(10);
    ada.answer(large);
    expect(ada.replies.filter(({ value }) => value)).toHaveLength(20);
  });

  it("bounds the concurrent reads of many users by their keyspace's limit", () => {
    const connect = serverWith(isPlain, { of: 'keyspace', name: '', bytes: 5_000 });
    const users = times(30, (at) => connect(`u${at}`));
    for (const user of users) user.send();
    for (const user of users) user.answer(large);
    expect(users.filter(({ replies }) => replies[0]!.value)).toHaveLength(2);
  });

  it("sends the reply to a read although the user's later write has used up the limit", () => {
    const ada = serverWith(isPlain, { of: 'user', name: 'ada', bytes: 1_000 })('ada');
    expect([ada.send(), ada.send(commit('', ['k'.repeat(3_000)]))]).toEqual([true, true]);
    ada.answer(large);
    expect(ada.replies[0]!.value).toBeTruthy();
  });

  it('charges a subscription as one request of its user, and neither its ranges nor the default keyspace', () => {
    const limits = [
      { of: 'user', name: 'ada', requests: 10, bytes: 100 },
      { of: 'keyspace', name: '', requests: 1 },
    ] as const;
    const ada = serverWith(isPlain, ...limits)('ada');
    const range = { keyspace: 'shop', from: Buffer.from('a'), to: Buffer.from('b') };
    const watch = { waitMs: 1_000, subscription: { ranges: times(64, () => range), removed: [] } };
    expect(count(20, () => ada.send({ operation: 'watch', get: null, watch }))).toBe(10);
  });

  it('charges coalesced gets only the bytes of their keys', () => {
    const ada = serverWith(isPlain, { of: 'user', name: 'ada', bytes: 1_000 })('ada');
    expect(count(20, () => ada.send(gets(times(50, () => 'ab'))))).toBe(10);
  });

  it('does not count the keys of a coalesced get that its reply leaves out', () => {
    const ada = serverWith(isPlain, { of: 'user', name: 'ada', requests: 100 })('ada');
    ada.send(gets(times(100, String)));
    ada.answer((id) => ({
      id,
      end: true,
      result: 'values',
      values: { values: times(25, () => large(id).value!) },
    }));
    expect(count(100, () => ada.send())).toBe(75);
  });

  it("admits a modest user to a keyspace in spite of another's debt and waiting requests", () => {
    const connect = serverWith(isPlain, { of: 'keyspace', name: '', requests: 100 });
    const [greedy, modest] = [connect('greedy'), connect('modest')];
    expect(greedy.send(commit('', times(1_000, String)))).toBe(true);
    for (let round = 0; round < 100; round++, now += 100) {
      expect(count(20, () => greedy.send({ attempt: 2 }))).toBe(0);
      expect(count(4, () => modest.send())).toBe(4);
    }
  });

  describe('a shared keyspace', () => {
    const REGIONS = ['@region:eu', '@region:us', '@region:asia'];
    type User = ReturnType<ReturnType<typeof serverWith>>;
    const get = (user: User, key: string): boolean =>
      user.send({ keyspace: '@regions', key: Buffer.from('members') }) &&
      REGIONS.every((keyspace) => user.send({ keyspace, key: Buffer.from(key) }));
    const put = (user: User, key: string): boolean => {
      const reads = REGIONS.map((keyspace) => ({ keyspace, key: Buffer.from(key), index: 1 }));
      return get(user, key) && user.send(commit('@region:eu', [key], { reads }));
    };

    it.each([
      ['get', get],
      ['put', put],
    ])('counts a %s as one request, of the same key or of others', (_, call) => {
      for (const keys of [1, 100]) {
        const ada = serverWith(isPlain, { of: 'user', name: 'ada', requests: 20 })('ada');
        expect(count(100, (at) => call(ada, `carts:${at % keys}`))).toBe(20);
      }
    });

    it('has the limit of the keyspace with its name', () => {
      const ada = serverWith(isPlain, { of: 'keyspace', name: 'carts', requests: 20 })('ada');
      const admitted = ['carts', 'other'].map((name) => count(50, (at) => put(ada, `${name}:${at}`)));
      expect([...admitted, count(50, () => ada.send({ keyspace: 'carts' }))]).toEqual([20, 50, 20]);
    });

    it('gives no unlimited reads of the list of regions, of one region, or of invented ones', () => {
      const admitted = (keyspaceAt: (at: number) => string, key: string): number => {
        const ada = serverWith(isPlain, { of: 'user', name: 'ada', requests: 20 })('ada');
        return count(2_000, (at) => ada.send({ keyspace: keyspaceAt(at), key: Buffer.from(key) }));
      };
      expect(admitted(() => '@regions', 'members')).toBe(1_024 + 20);
      expect(admitted(() => '@region:us', 'carts:a')).toBe(20);
      expect(admitted((at) => `@region:r${at}`, 'carts:a')).toBe(REGIONS_MAX + 19);
    });
  });

  it('applies the default limit to everybody but administrators, and a named limit to them too', () => {
    const connect = serverWith(isPlain, { of: 'user', name: '*', requests: 5 });
    const named = serverWith(isPlain, { of: 'user', name: 'admin', requests: 7 })('admin');
    const users = [connect('ada'), connect('admin'), named];
    expect(users.map((user) => count(50, () => user.send()))).toEqual([5, 50, 7]);
  });
});

it("frees the steps of a link from a keyspace's limit, but not from that of their user", () => {
  const step = commit('shop', ['k'], { link: {} });
  const shop = { of: 'keyspace', name: 'shop', requests: 5 } as const;
  const admin = serverWith(false, shop)('admin');
  const named = serverWith(false, shop, { of: 'user', name: 'admin', requests: 7 })('admin');
  expect([admin, named].map((user) => count(50, () => user.send(step)))).toEqual([50, 7]);
  expect(count(50, () => admin.send(commit('shop', ['k'])))).toBe(5);
});
