/**
 * The calls for many keys: `getMany`, `putMany`, `deleteMany` and `clear`. Each key is an operation of its own, a bounded number of them at
 * once (many.ts); there is no transaction around them.
 * INVARIANT: nothing is deleted that was not named: text is no list of keys, and a missing prefix is not the empty one.
 */
import { isUint8Array } from 'node:util/types';
import { RingkeepError } from '../../common/errors.ts';
import { describe } from '../../wire/protocol/index.ts';
import type { Keyspace } from '../api/keyspace.ts';
import type { Key, PutResult } from './context.ts';
import { inTurn } from './concurrency.ts';
import {
  type CallOptions,
  checkAck,
  checkNames,
  checkTimeout,
  LIVING_NAMES,
  type LivingOptions,
  READ_NAMES,
  type ReadOptions,
  WRITE_NAMES,
  type WriteOptions,
} from '../calls/options.ts';
import type { Receipt } from '../calls/results.ts';

/** Keys that `clear` reads before it deletes them. */
const CLEAR_KEYS = 2_048;

/** Runs one operation of a call, with the time that is left. */
type Timed<O> = <R>(operation: (options: O) => Promise<R>) => Promise<R>;

/** A `timeoutMs` is the time of the whole call. Without one it goes on until nothing has succeeded for the time of a request. */
function timed<T, O extends CallOptions>({ context }: Keyspace<T>, options: O): Timed<O> {
  const timeoutMs = checkTimeout('timeoutMs', options.timeoutMs, context.requestTimeoutMs);
  let since = performance.now();
  return async (operation) => {
    const result = await operation({
      ...options,
      timeoutMs: Math.max(1, timeoutMs - (performance.now() - since)),
    });
    if (options.timeoutMs === undefined) since = performance.now();
    return result;
  };
}

async function writeEach(
  keys: readonly Key[],
  write: (at: number) => Promise<Receipt>,
): Promise<PutResult[]> {
  const results = new Array<PutResult>(keys.length);
  await inTurn(keys.length, async (at) => {
    const key = keys[at]!;
    try {
      results[at] = { key, ok: true, receipt: await write(at) };
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      results[at] = { key, ok: false, error };
    }
  });
  return results;
}

function isKey(value: unknown): boolean {
  return typeof value === 'string' || isUint8Array(value);
}

/** Does `Keyspace.getMany`. */
export async function getMany<T>(
  keyspace: Keyspace<T>,
  keys: Iterable<Key>,
  options: ReadOptions,
): Promise<(T | undefined)[]> {
  checkNames('getMany', options, READ_NAMES);
  const list = [...keys];
  const run = timed(keyspace, options);
  const values = new Array<T | undefined>(list.length);
  await inTurn(list.length, async (at) => {
    values[at] = await run((left) => keyspace.get(list[at]!, left));
  });
  return values;
}

/** Does `Keyspace.putMany`. */
export async function putMany<T>(
  keyspace: Keyspace<T>,
  entries: Iterable<readonly [Key, T]>,
  options: LivingOptions,
): Promise<PutResult[]> {
  checkNames('putMany', options, LIVING_NAMES);
  const list = [...entries];
  const keys = list.map(([key]) => key);
  const run = timed(keyspace, options);
  return writeEach(keys, (at) => run((left) => keyspace.put(keys[at]!, list[at]![1], left)));
}

/** Does `Keyspace.deleteMany`. */
export async function deleteMany<T>(
  keyspace: Keyspace<T>,
  keys: Iterable<Key>,
  options: WriteOptions,
): Promise<PutResult[]> {
  checkNames('deleteMany', options, WRITE_NAMES);
  if (isKey(keys) || typeof keys?.[Symbol.iterator] !== 'function')
    throw new RingkeepError('INVALID_ARGUMENT', 'deleteMany takes a list of keys');
  const list = [...keys];
  const run = timed(keyspace, options);
  return writeEach(list, (at) => run((left) => keyspace.delete(list[at]!, left)));
}

/** Does `Keyspace.clear`. */
export async function clear<T>(keyspace: Keyspace<T>, prefix: Key, options: WriteOptions): Promise<number> {
  if (!isKey(prefix))
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      "clear takes a prefix; clear('') deletes every key of the keyspace",
    );
  checkNames('clear', options, WRITE_NAMES);
  const { ack, session: _, ...reading } = options;
  checkAck(ack, null);
  const found = keyspace.keys(prefix, reading);
  const keys: Uint8Array[] = [];
  const failures: RingkeepError[] = [];
  let deleted = 0;
  // Waits for every delete that it has begun, also after a failure: none is sent once the caller has its answer.
  const remove = async (some: readonly Uint8Array[]): Promise<void> => {
    await inTurn(some.length, async (at) => {
      if (failures.length > 0) return;
      await keyspace.delete(some[at]!, options).then(
        () => deleted++,
        (error: RingkeepError) => failures.push(error),
      );
    });
    if (failures.length > 0) throw failures[0];
  };
  try {
    for await (const { keyBytes } of found)
      if (keys.push(keyBytes) === CLEAR_KEYS) await remove(keys.splice(0));
    await remove(keys);
    return deleted;
  } catch (cause) {
    const isUntouched = deleted === 0 && failures.every(({ outcome }) => outcome === 'not_applied');
    if (isUntouched || !(cause instanceof RingkeepError)) throw cause;
    throw new RingkeepError(cause.code, `${describe(cause)}; keys deleted by then: ${deleted}`, 'unknown', {
      cause,
    });
  }
}
