/** Bursts of calls against a router that answers at a given rate, on virtual time. */
import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import {
  refusal,
  ScriptedNetwork,
  ScriptedServer,
  StoreModel,
} from '../../../test/support/doubles/client-network.ts';
import { settle, useVirtualTime } from '../../../test/support/doubles/virtual-time.ts';
import { clientFor, failureCodeOf } from '../../../test/support/fixtures/client-fixtures.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { CLIENT_IN_FLIGHT_MAX, REQUEST_TIMEOUT_MS } from '../../common/limits.ts';
import { countCalls } from '../../wire/protocol/index.ts';
import type { RingkeepClient } from '../api/client.ts';
import type { ConnectOptions } from '../api/connect-options.ts';

useVirtualTime();

const STEP_MS = 200;
const ANSWERS_PER_SECOND = 500;
const FEW = 1_500;
/** Take one and a half times as long as a request may. */
const MANY = 7_500;

function setUp(options: Partial<ConnectOptions> = {}) {
  const model = new StoreModel();
  const router = new ScriptedServer('router:1');
  const due: (() => void)[] = [];
  router.maxInFlight = 2_048;
  router.script = (request, session) => {
    if (request.keyspace === 'silent') return;
    const reply =
      request.keyspace === 'full' ? refusal(request, 'DISK_FULL') : model.execute(request, session.clientId);
    if (reply.failure?.code === 'SESSION_TIME') session.reply(reply);
    // A run takes as long as its calls would.
    else due.push(...times(countCalls(request) - 1, () => () => {}), () => session.reply(reply));
  };
  const db = clientFor(new ScriptedNetwork().add(router).transport, 'router:1', options);
  /** Resolves with how many calls have ended in which way, after `ms` at the latest. */
  const ends = async (calls: readonly Promise<unknown>[], ms = 60_000) => {
    const counts: Record<string, number> = {};
    let open = calls.length;
    const count = (end: string): void => {
      counts[end] = (counts[end] ?? 0) + 1;
      open -= 1;
    };
    for (const call of calls)
      call.then(
        () => count('ok'),
        ({ code, outcome }: RingkeepError) => count(`${code} ${outcome}`),
      );
    await settle();
    for (let passed = 0; open > 0 && passed < ms; passed += STEP_MS) {
      vi.advanceTimersByTime(STEP_MS);
      for (const answer of due.splice(0, (ANSWERS_PER_SECOND * STEP_MS) / 1_000)) answer();
      await settle();
    }
    return counts;
  };
  return { db, model, router, ends };
}

function times<R>(length: number, call: (at: number) => R): R[] {
  return Array.from({ length }, (_, at) => call(at));
}

describe('a burst', () => {
  it.each<[string, (db: RingkeepClient, at: number) => Promise<unknown>, string]>([
    ['writes', (db, at) => db.put(`k${at}`, at), 'ok'],
    ['writes of one key', (db, at) => db.put('k', at), 'ok'],
    ['gets', (db, at) => db.get(`k${at}`), 'ok'],
    ['refused writes', (db, at) => db.keyspace('full').put('k', at), 'DISK_FULL not_applied'],
  ])('of %s is answered although that takes longer than the request timeout', async (_, call, end) => {
    const { db, ends } = setUp();
    expect(await ends(times(MANY, (at) => call(db, at)))).toEqual({ [end]: MANY });
  });

  it('in one putMany continues as long as answers arrive', async () => {
    const { db, ends } = setUp();
    const results = db.putMany(times(MANY, (at) => [`k${at}`, at] as const));
    await ends([results]);
    expect((await results).filter(({ ok }) => ok).length).toBe(MANY);
  });

  it('is not resent while it waits in the queue of a slow cluster', async () => {
    const { db, router, ends } = setUp({ requestTimeoutMs: 6_000 });
    expect(await ends(times(FEW, () => db.get('k')))).toEqual({ ok: FEW });
    expect(router.requests.length).toBe(FEW);
  });

  it('starts its timeout after the loop that creates it', async () => {
    const { db, ends } = setUp();
    const early = vi.spyOn(performance, 'now').mockReturnValue(performance.now() - 2 * REQUEST_TIMEOUT_MS);
    const calls = times(FEW, (at) => db.put(`k${at}`, at));
    early.mockRestore();
    expect(await ends(calls)).toEqual({ ok: FEW });
  });

  it('fails within one request timeout if no cluster answers', async () => {
    const { db, router, ends } = setUp();
    router.stop();
    const calls = times(FEW, (at) => db.put(`k${at}`, at));
    expect(await ends(calls, REQUEST_TIMEOUT_MS + STEP_MS)).toEqual({ 'UNAVAILABLE not_applied': FEW });
  });

  it('for a silent partition blocks no other partition, and gains no time from their answers', async () => {
    const { db, ends } = setUp({ retry: { attemptMsMin: REQUEST_TIMEOUT_MS } });
    const lost = times(FEW, () => db.keyspace('silent').get('a'));
    const calls = [...lost, ...times(FEW, () => db.get('c'))];
    expect(await ends(calls, REQUEST_TIMEOUT_MS + STEP_MS)).toEqual({
      ok: FEW,
      'DEADLINE_EXCEEDED not_applied': FEW,
    });
  });

  it('lets a get and a renewal overtake it', async () => {
    const { db, ends } = setUp();
    void Promise.allSettled(times(3_000, (at) => db.put('k', at)));
    expect(await ends([db.get('k'), db.expire('k', 5_000, { timeoutMs: 3_000 })], 3_000)).toEqual({ ok: 2 });
  });

  it('obeys a timeoutMs, including the time in the queue', async () => {
    const { db, ends } = setUp();
    const { ok = 0, ...late } = await ends(
      times(2_000, () => db.get('k', { timeoutMs: 3_000 })),
      3_000 + STEP_MS,
    );
    expect(late).toEqual({ 'DEADLINE_EXCEEDED not_applied': 2_000 - ok });
  });

  it.each(['CANCELLED', 'CLOSED'])('that is %s sends none of its queued calls', async (code) => {
    const { db, model, ends } = setUp();
    const ending = new AbortController();
    const calls = times(FEW, (at) => db.put('k', at, { signal: ending.signal }));
    await settle();
    await settle();
    const sent = model.applied;
    expect(getEventListeners(ending.signal, 'abort')).toHaveLength(1);
    if (code === 'CLOSED') db.destroy();
    else ending.abort();
    expect(await ends(calls)).toEqual({ [`${code} unknown`]: sent, [`${code} not_applied`]: FEW - sent });
    expect(model.applied).toBe(sent);
    expect(getEventListeners(ending.signal, 'abort')).toHaveLength(0);
  });

  it('is awaited by close', async () => {
    const { db, ends } = setUp();
    expect(await ends([...times(FEW, (at) => db.put('k', at)), db.close()])).toEqual({ ok: FEW + 1 });
  });

  it('is refused beyond the limit on queued bytes, which are freed afterwards', async () => {
    const { db, ends } = setUp({ waitingBytesMax: 100 * 1_025 });
    for (let round = 0; round < 2; round++) {
      const calls = times(CLIENT_IN_FLIGHT_MAX + 100, () => db.get('k'));
      expect(await failureCodeOf(db.get('k'))).toBe('OVERLOADED not_applied');
      expect(await ends(calls)).toEqual({ ok: calls.length });
    }
  });

  it('is not queued if operationsMax is set', async () => {
    const { db, ends } = setUp({ operationsMax: 1_100 });
    expect(await ends(times(1_101, () => db.get('k')))).toEqual({ ok: 1_100, 'OVERLOADED not_applied': 1 });
    expect(() => setUp({ operationsMax: 1, waitingBytesMax: 1 })).toThrow('disable queueing');
  });
});
