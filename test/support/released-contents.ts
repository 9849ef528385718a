/** Checks the exports, queues, groups and collections in the golden samples of releases. */
import { expect } from 'vitest';
import type { IndexDefinition, RingkeepClient } from '../../src/client/index.ts';
import { collect, statsReach } from './consumers.ts';
import { soon } from './wait.ts';

/** Returns the expiry time in a row of an export. */
export function expiryOf(row: string): number | undefined {
  return JSON.parse(row).$ringkeep.expiresAt;
}

/**
 * Returns the rows of an export that have not expired, sorted, without the fields that an import does not
 * restore. Parsing would round numbers.
 */
export function rowsOf(text: string): string[] {
  return text
    .trim()
    .split('\n')
    .filter((row) => (expiryOf(row) ?? Number.POSITIVE_INFINITY) > Date.now())
    .map((row) => row.replaceAll(/,"(?:version|crc|rows)":\d+/g, ''))
    .sort();
}

/** Returns the rows of an export that never expire, in the form of `rowsOf`. */
export function lastingRowsOf(text: string): string[] {
  return rowsOf(text).filter((row) => expiryOf(row) === undefined);
}

/**
 * Expects the data that scripts/golden/managed.mjs has left in the queue and the collection, and that both
 * still work.
 */
export async function expectQueueAndCollection(
  db: RingkeepClient,
  indexes: Record<string, IndexDefinition>,
): Promise<void> {
  const queue = db.queue<string>('sample');
  const seen: string[] = [];
  const worker = queue.consume(({ value, attempt }) => void seen.push(`${value.trim()} ${attempt}`));
  await statsReach(queue, { dead: 1 });
  await worker.close();
  expect(seen.toSorted()).toEqual(['behind the claim 1', 'claimed 2', 'delayed 1', 'ready 1']);
  expect(seen.indexOf('claimed 2')).toBeLessThan(seen.indexOf('behind the claim 1'));
  expect(await collect(queue.deadLetters.list())).toMatchObject([{ value: 'dead', error: 'Error: failed' }]);

  const users = db.collection('sample', { indexes });
  expect(await collect(users.find('byCity', 'London'))).toMatchObject([{ key: 'ada' }, { key: 'alan' }]);
  await expect(users.put('copy', { email: 'ada@example.com' })).rejects.toMatchObject({
    code: 'UNIQUE_VIOLATION',
  });
  await users.delete('alan');
  expect(await users.verify()).toMatchObject({ ok: true, documents: 1, entries: 3 });
}

/** Expects the consumer group to deliver its dead letter and the one change that it has not handled. */
export async function expectGroup(db: RingkeepClient): Promise<void> {
  const changes: string[] = [];
  const consumer = db.consume(
    'order:',
    { group: 'sample' },
    ({ key, late }) => void changes.push(`${key} ${late}`),
  );
  await db.group('sample').deadLetters.retryAll();
  await soon(async () => expect(await db.group('sample').stats()).toMatchObject({ lag: 0, dead: 0 }));
  await soon(() => expect(changes.toSorted()).toEqual(['order:1 true', 'order:2 false']));
  await consumer.close();
}
