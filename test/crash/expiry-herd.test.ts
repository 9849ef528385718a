/**
 * 20,000 values that expire at the same moment are all removed, and no other write fails meanwhile. test/sim/deadlines.test.ts bounds
 * the delays on virtual time.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { connect, type RingkeepClient, type RingkeepError } from '../../src/client/index.ts';
import { HEALTHY_TIMEOUT_MS, startCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PARTITIONS = 4;
const VALUES = 20_000;
const TTL_MS = 12_000;
const KEYS_PER_CALL = 1_000;

/** Writes other keys until `stop` is aborted. Resolves with the errors. */
async function writeMeanwhile(client: RingkeepClient, stop: AbortSignal): Promise<string[]> {
  const errors: string[] = [];
  for (let turn = 0; !stop.aborted; turn += 1) {
    await client.put(`other-${turn % 64}`, turn).catch((error) => errors.push(describeError(error)));
    await delay(5);
  }
  return errors;
}

function describeError({ code, outcome, message }: RingkeepError): string {
  return `${code} ${outcome}: ${message}`;
}

it('removes a herd of expired values, and fails no other write', { timeout: 300_000 }, async () => {
  const cluster = await startCluster({ partitions: PARTITIONS });
  const client = connect(cluster.url, { requestTimeoutMs: HEALTHY_TIMEOUT_MS });
  onTestFinished(() => client.destroy());
  const batches = Array.from({ length: VALUES / KEYS_PER_CALL }, (_, batch) =>
    Array.from({ length: KEYS_PER_CALL }, (_, at) => `herd-${batch}-${at}`),
  );
  // A read would itself remove the expired values that it meets, so only a watch shows that expiry does.
  const watch = client.watch('herd-', { keysOnly: true });
  await watch.ready();
  const remaining = new Set(batches.flat());
  let watchError: unknown = null;
  (async () => {
    for await (const { type, key } of watch) {
      if (type === 'delete') remaining.delete(key);
      if (remaining.size === 0) return;
    }
  })().catch((error) => {
    watchError = error;
  });
  const dueAt = performance.now() + TTL_MS;
  for (const keys of batches) {
    // Later batches get a shorter time to live. On a slow machine the last ones expire at once.
    const ttlMs = Math.max(1, Math.round(dueAt - performance.now()));
    await client.putMany(
      keys.map((key) => [key, 1] as const),
      { ttlMs },
    );
  }
  await delay(Math.max(0, dueAt - performance.now()));

  const stop = new AbortController();
  const writes = writeMeanwhile(client, stop.signal);
  try {
    await eventually('the removal of expired values', (missing) => {
      if (watchError !== null) throw watchError;
      return remaining.size === 0 || missing(`${remaining.size} are left`);
    });
  } finally {
    stop.abort();
  }
  expect(await writes).toEqual([]);

  // Expired keys stay absent at every level. A stale read may show the state of up to 900 ms ago.
  await delay(1_000);
  for (const options of [
    { read: 'quorum' },
    { read: 'session' },
    { read: 'stale', maxStalenessMs: 900 },
  ] as const) {
    const values = await client.getMany(batches[0]!, options);
    expect(
      values.filter((value) => value !== undefined),
      options.read,
    ).toEqual([]);
  }
});
