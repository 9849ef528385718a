/** Bulk work on an application's own client, while the cluster sheds all requests with a low priority. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { RingkeepClient } from '../../../src/client/index.ts';
import { SESSION_SEQUENCES_MAX } from '../../../src/common/limits.ts';
import { numbers } from '../../support/consumers.ts';
import { refusal } from '../../support/doubles/client-network.ts';
import { simulateSdk } from '../sdk-test.ts';
import type { SessionConnector } from '../sim-streams.ts';

const TIMEOUT_MS = 1_000;

/** The operation whose requests are refused if they have a low priority. */
interface Overload {
  sheds: string | null;
}

function shedding(overload: Overload): (transport: SessionConnector) => SessionConnector {
  return (transport) => ({
    ...transport,
    openStream(address, hello, handlers, options) {
      const stream = transport.openStream(address, hello, handlers, options);
      const send = stream.send.bind(stream);
      stream.send = (request) => {
        if (!request.lowPriority || !request.operation.match(overload.sheds ?? '^$')) return send(request);
        setTimeout(() => handlers.onReplies([refusal(request, 'OVERLOADED', { retryAfterMs: 50 })]), 1);
        return true;
      };
      return stream;
    },
  });
}

function run(body: (db: RingkeepClient, overload: Overload) => Promise<void>): Promise<void> {
  return simulateSdk(
    ({ sdk }) => {
      const overload: Overload = { sheds: null };
      return body(sdk.connect('app', { requestTimeoutMs: TIMEOUT_MS }, shedding(overload)), overload);
    },
    { shape: { nodes: 1, partitions: 2 } },
  );
}

/** Checks that `work` is still pending after several timeouts, ends the overload, and resolves like `work`. */
async function outlast<R>(overload: Overload, work: Promise<R>): Promise<R> {
  expect(await Promise.race([work, sleep(5 * TIMEOUT_MS, 'pending')])).toBe('pending');
  overload.sheds = null;
  return work;
}

describe('clear', () => {
  it.each(['scan', 'delete|batch'])('outlasts an overload that sheds each %s', (operation) =>
    run(async (db, overload) => {
      await db.putMany(numbers(1_500).map((at) => [`old:${at}`, at]));
      overload.sheds = operation;
      expect(await outlast(overload, db.clear('old:'))).toBe(1_500);
    }),
  );

  it('does not hold back the normal writes of its client', () =>
    run(async (db, overload) => {
      await db.put('{t}old', 1);
      overload.sheds = 'delete';
      const clearing = db.clear('{t}old');
      await sleep(TIMEOUT_MS);
      await Promise.all(numbers(SESSION_SEQUENCES_MAX + 1).map(() => db.increment('{t}count')));
      expect(await outlast(overload, clearing)).toBe(1);
    }));

  it('does not yield if it has an explicit timeout', () =>
    run(async (db, overload) => {
      await db.put('old', 1);
      overload.sheds = 'scan|delete|batch';
      expect(await db.clear('', { timeoutMs: 300 })).toBe(1);
    }));
});

it.each(['scan', 'get', 'transact'])('an index build outlasts an overload that sheds each %s', (operation) =>
  run(async (db, overload) => {
    for (const at of numbers(100)) await db.collection('users').put(`u${at}`, { age: at });
    const users = db.collection('users', { indexes: { age: { on: 'age' } } });
    overload.sheds = operation;
    await outlast(overload, users.buildIndexes());
    expect(await users.findOne('age', 99)).toMatchObject({ key: 'u99' });
  }),
);
