/**
 * Implements the multi-key calls `getMany`, `putMany`, `deleteMany` and `clear`. Each key is a separate
 * operation, and a limited number of them run concurrently (concurrency.ts). The calls are not atomic.
 * INVARIANT: only keys that the caller specified are deleted. A string is not accepted as a list of keys, and
 * a missing prefix is not treated as the empty prefix.
 */
import { isStringObject, isUint8Array } from 'node:util/types';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import {
  type CallOptions,
  CODEC_TAGS,
  checkAck,
  checkOptionNames,
  type ExpiryOptions,
  invalid,
  type Key,
  type LivingOptions,
  OPTION_NAMES,
  type PutResult,
  pickOptions,
  type ReadOptions,
  type Receipt,
  timeoutOf,
  type WriteOptions,
} from '../calls/index.ts';
import { warnOnce } from '../engine/index.ts';
import { mapBounded } from './concurrency.ts';
import type { KeyspaceContext } from './context.ts';
import { copyKey, takeEntries } from './given-entries.ts';
import { rangeOf } from './range.ts';
import { scanQuery, scanRows } from './scan.ts';
import type { UpdateTarget } from './update.ts';

export type { PutResult };

/** The number of keys that `clear` collects before it deletes them. */
const CLEAR_KEYS = 2_048;

/** Runs one operation of a multi-key call, with the call's remaining time as its timeout. */
type TimedRunner<O> = <R>(operation: (options: O) => Promise<R>) => Promise<R>;

/**
 * Makes the operations of a call share one deadline. An explicit `timeoutMs` limits the whole call. Without
 * it, the call continues until no operation has succeeded for `requestTimeoutMs`.
 */
function withSharedDeadline<O extends CallOptions>(context: KeyspaceContext, options: O): TimedRunner<O> {
  const timeoutMs = timeoutOf(context, options);
  const isSliding = options.timeoutMs === undefined;
  let since = performance.now();
  return async (operation) => {
    const result = await operation({
      ...options,
      timeoutMs: Math.max(1, timeoutMs - (performance.now() - since)),
    });
    if (isSliding) since = performance.now();
    return result;
  };
}

async function toPutResult(key: Key, write: Promise<Receipt>): Promise<PutResult> {
  try {
    return { key, ok: true, receipt: await write };
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return { key, ok: false, error };
  }
}

function isKey(value: unknown): boolean {
  return typeof value === 'string' || isUint8Array(value);
}

function checkKeyList(callName: string, keys: Iterable<Key>): void {
  if (isKey(keys) || isStringObject(keys) || typeof keys?.[Symbol.iterator] !== 'function')
    throw invalid(`${callName} takes a list of keys`);
}

/** Implements `Keyspace.getMany` by calling `get` for each key. */
export async function getMany<R>(
  context: KeyspaceContext,
  keys: Iterable<Key>,
  options: ReadOptions,
  get: (key: Key, options: ReadOptions) => Promise<R>,
): Promise<R[]> {
  checkOptionNames('getMany', options, OPTION_NAMES.get);
  // A string is an iterable of one-character keys, and released programs may use it so.
  if (typeof keys === 'string')
    warnOnce(context, 'getMany reads each character of a string as a key; pass a list of keys');
  else checkKeyList('getMany', keys);
  // Some reads start later, when the caller may have reused a buffer.
  const list = Array.from(keys, copyKey);
  const runTimed = withSharedDeadline(context, pickOptions(options, OPTION_NAMES.get));
  return mapBounded(list, (key) => runTimed((callOptions) => get(key, callOptions)));
}

/** Implements `Keyspace.putMany` with one put for each entry. */
export async function putMany(
  context: KeyspaceContext,
  entries: unknown,
  options: LivingOptions & ExpiryOptions,
  target: UpdateTarget,
): Promise<PutResult[]> {
  checkOptionNames('putMany', options, OPTION_NAMES.writeWithTtl);
  const list = takeEntries(context, entries, options);
  const runTimed = withSharedDeadline(context, pickOptions(options, OPTION_NAMES.writeWithTtl));
  return mapBounded(list, ({ given, key, encode, options: own }) =>
    toPutResult(
      given,
      runTimed((shared) =>
        target.putEncoded(key, encode(), CODEC_TAGS[context.codec], own ? { ...shared, ...own } : shared),
      ),
    ),
  );
}

type Delete = (key: Key, options: WriteOptions) => Promise<Receipt>;

/** Implements `Keyspace.deleteMany` by calling `deleteOne` for each key. */
export async function deleteMany(
  context: KeyspaceContext,
  keys: Iterable<Key>,
  options: WriteOptions,
  deleteOne: Delete,
): Promise<PutResult[]> {
  checkOptionNames('deleteMany', options, OPTION_NAMES.write);
  checkKeyList('deleteMany', keys);
  const list = Array.from(keys, (given) => ({ given, key: copyKey(given) }));
  const runTimed = withSharedDeadline(context, pickOptions(options, OPTION_NAMES.write));
  return mapBounded(list, ({ given, key }) =>
    toPutResult(
      given,
      runTimed((callOptions) => deleteOne(key, callOptions)),
    ),
  );
}

/** Implements `Keyspace.clear` by scanning the prefix and calling `deleteOne` for each key. */
export async function clearPrefix(
  context: KeyspaceContext,
  prefix: Key,
  options: WriteOptions,
  deleteOne: Delete,
): Promise<number> {
  if (!isKey(prefix)) throw invalid("clear takes a prefix; clear('') deletes every key of the keyspace");
  checkOptionNames('clear', options, OPTION_NAMES.write);
  const { ack, session, ...readOptions } = options;
  const deleteOptions = { ...readOptions, ack, session };
  checkAck(ack, null);
  const found = scanRows(context, scanQuery(context, rangeOf(prefix, {}), 'SCAN_KEYS', readOptions));
  const keys: Uint8Array[] = [];
  const failures: RingkeepError[] = [];
  let deleted = 0;
  // Wait for every started delete, even after a failure, so that no delete is sent after `clear` has
  // returned.
  const remove = async (batch: readonly Uint8Array[]): Promise<void> => {
    await mapBounded(batch, async (key) => {
      if (failures.length > 0) return;
      await deleteOne(key, deleteOptions).then(
        () => deleted++,
        (error: RingkeepError) => failures.push(error),
      );
    });
    if (failures.length > 0) throw failures[0];
  };
  try {
    for await (const { key } of found) if (keys.push(key) === CLEAR_KEYS) await remove(keys.splice(0));
    await remove(keys);
    return deleted;
  } catch (cause) {
    const isUntouched = deleted === 0 && failures.every(({ outcome }) => outcome === 'not_applied');
    if (isUntouched || !(cause instanceof RingkeepError)) throw cause;
    throw new RingkeepError(
      cause.code,
      `${messageWithoutCode(cause)}; keys deleted so far: ${deleted}`,
      'unknown',
      {
        cause,
      },
    );
  }
}
