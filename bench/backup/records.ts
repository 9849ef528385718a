/**
 * Generates the records of the backup study, writes them, and checks that a cluster holds them.
 * INVARIANT: a record depends only on its number, revision and size, so the check needs no copy of the data.
 */
import { createHash } from 'node:crypto';
import { RingkeepError } from '#src/common/errors.ts';
import { createRandom } from '#src/common/random.ts';
import { keyName } from '../workload/records.ts';

/** A JSON document. Half of it is incompressible, and the rest consists of fields that resemble each other. */
export interface Order {
  readonly id: number;
  readonly revision: number;
  readonly token: string;
  readonly items: readonly object[];
}

/** The number and size of the records. */
export interface DataSet {
  readonly records: number;
  readonly valueBytes: number;
}

interface Store {
  put(key: string, value: Order): Promise<unknown>;
  scan(): AsyncIterable<{ readonly key: string; readonly value: Order }>;
}

/** One in this many records is changed before the incremental backup. */
const CHANGE_EVERY = 100;
const WRITES_IN_FLIGHT_MAX = 1_024;
const BYTES_IN_FLIGHT_MAX = 4 * 1024 * 1024;
const STATES = ['ordered', 'shipped', 'arrived', 'expired'];
/** The length in JSON of an item with its comma, and of a record's other fields without the token's text. */
const ITEM_BYTES = 70;
const FRAME_BYTES = 48;

/** Returns a record of about `valueBytes` bytes in JSON. */
export function createOrder(id: number, revision: number, valueBytes: number): Order {
  const random = createRandom(id + revision);
  const items = Array.from({ length: Math.floor(valueBytes / 2 / ITEM_BYTES) }, () => ({
    product: `sku-${1_000 + random.integer(9_000)}`,
    quantity: 1 + random.integer(9),
    cents: 1_000 + random.integer(9_000),
    status: STATES[random.integer(STATES.length)],
  }));
  const outputLength = Math.floor(0.75 * (valueBytes - FRAME_BYTES - items.length * ITEM_BYTES));
  const token = createHash('shake128', { outputLength }).update(`${id}:${revision}`).digest('base64url');
  return { id, revision, token, items };
}

function keyOf(id: number): string {
  return keyName(id, 'hashed', 1);
}

async function write(
  store: Store,
  { records, valueBytes }: DataSet,
  { from, step, revision }: Record<'from' | 'step' | 'revision', number>,
): Promise<void> {
  let next = from;
  const work = async (): Promise<void> => {
    while (next < records) {
      const id = next;
      next += step;
      await store.put(keyOf(id), createOrder(id, revision, valueBytes));
    }
  };
  const inFlight = Math.min(WRITES_IN_FLIGHT_MAX, Math.ceil(BYTES_IN_FLIGHT_MAX / valueBytes));
  await Promise.all(Array.from({ length: inFlight }, work));
}

/** Writes the records from the number `from` on. */
export function loadRecords(store: Store, dataSet: DataSet, from: number): Promise<void> {
  return write(store, dataSet, { from, step: 1, revision: 0 });
}

/** Changes 1 % of the records. Their revision is the number of records, so it differs between the sizes. */
export function changeRecords(store: Store, dataSet: DataSet): Promise<void> {
  return write(store, dataSet, { from: 0, step: CHANGE_EVERY, revision: dataSet.records });
}

/**
 * Checks that the store has exactly the records that `loadRecords` and `changeRecords` have left.
 * @throws RingkeepError INTERNAL if a record is wrong or missing
 */
export async function checkRecords(store: Store, { records, valueBytes }: DataSet): Promise<void> {
  let count = 0;
  for await (const { key, value } of store.scan()) {
    const expected = createOrder(value.id, value.id % CHANGE_EVERY === 0 ? records : 0, valueBytes);
    if (value.id >= records || key !== keyOf(value.id) || JSON.stringify(value) !== JSON.stringify(expected))
      throw new RingkeepError('INTERNAL', `the restored cluster has a wrong value for the key ${key}`);
    count += 1;
  }
  if (count !== records)
    throw new RingkeepError('INTERNAL', `the restored cluster has ${count} keys instead of ${records}`);
}
