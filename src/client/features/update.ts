/**
 * Implements the optimistic concurrency loop of `update`: read the key, let the caller compute a new value,
 * write it on the condition that the key is unchanged, and repeat on conflict. The loop needs no lock.
 * INVARIANT: the computed value is written at most once. After a write with an unknown outcome, the value is
 * not computed again, because the second value could be built on top of the first.
 */

import { isDeepStrictEqual } from 'node:util';
import { backoff } from '../../common/backoff.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  asStored,
  CODEC_TAGS,
  checkAck,
  checkFlag,
  checkOptionNames,
  decodeValue,
  type ExpiryOptions,
  encodeKey,
  encodeValue,
  getSpec,
  invalid,
  isRecord,
  type Key,
  type LivingOptions,
  OPTION_NAMES,
  type PutOptions,
  pickExpiry,
  type Receipt,
  refuseLeaderAck,
  type StoredEntry,
  ttlOf,
} from '../calls/index.ts';
import {
  keepOrigin,
  type Reading,
  SideWrites,
  type WarningSource,
  type WrittenKey,
  warnOnce,
} from '../engine/index.ts';
import { type TurnKeys, WHOLE_RUN } from './call-turns.ts';
import type { KeyspaceContext } from './context.ts';
import { nameOf } from './key-name.ts';
import { ScheduledCall } from './scheduled-call.ts';

/** The result of `update`. */
export interface UpdateResult<T> {
  /**
   * The key's latest value known to this update: the value written, as it reads back, or the value read if
   * nothing was written.
   */
  readonly value: T | undefined;
  /**
   * The receipt of the write. Null if the compute function returned `undefined`, so that nothing was written.
   */
  readonly receipt: Receipt | null;
  /** The number of times that the compute function was called. */
  readonly calls: number;
}

/** The function of an update. It returns the new value, or `undefined` to write nothing. */
export type Compute<T> = (current: T | undefined) => T | undefined | Promise<T | undefined>;

/** The keyspace method through which the update loop writes. */
export interface UpdateTarget {
  putEncoded(
    key: Key,
    value: Uint8Array,
    codec: number,
    options: PutOptions & ExpiryOptions,
  ): Promise<Receipt>;
}

/**
 * The maximum pause before a retry, in ms. Pauses are random, half of the bound on average, so that competing
 * writers do not collide again.
 */
const PAUSE_MS_MAX = 100;

function pauseMs(calls: number): number {
  return Math.random() * backoff(1, PAUSE_MS_MAX, calls);
}

/** Returns a new copy of a stored value, or `undefined` for an absent key. */
export function storedValue<T>({ found, codec, value }: StoredEntry): T | undefined {
  return found ? (decodeValue(codec, value) as T) : undefined;
}

/**
 * Calls `compute` with a stored value, and resolves with its result. Rejects with INVALID_ARGUMENT if it changes that
 * value in place but returns only the result of that change, like `(user) => user.visits++` or
 * `(user) => (user.tags = [])`. Warns if it returns another primitive or `undefined`, which may be intended.
 */
export function computeValue<T>(
  client: WarningSource,
  stored: StoredEntry,
  compute: Compute<T>,
): Promise<T | undefined> {
  return computeFrom(client, () => storedValue<T>(stored), compute);
}

/** Calls `compute` like `computeValue`. `decode` returns a new copy of the current value each time. */
export async function computeFrom<T>(
  client: WarningSource,
  decode: () => T | undefined,
  compute: Compute<T>,
): Promise<T | undefined> {
  const current = decode();
  const fieldsBefore = isRecord(current) ? ({ ...current } as Record<string, unknown>) : null;
  let value: T | undefined;
  try {
    value = await compute(current);
  } catch (error) {
    throw keepOrigin(error);
  }
  if (value === current || typeof current !== 'object') return value;
  const isAssigned = ([name, field]: [string, unknown]): boolean =>
    value !== undefined && field === value && fieldsBefore![name] !== value;
  if (fieldsBefore !== null && Object.entries(current!).some(isAssigned)) throw lostChange('only that field');
  if (typeof value === 'object') return value;
  const original = decode();
  // A value that holds an invalid date differs from every copy of itself.
  if (isDeepStrictEqual(current, original) || !isDeepStrictEqual(original, decode())) return value;
  if (value !== undefined && isResultOfChange(value, original, current))
    throw lostChange(`a ${typeof value}`);
  warnOnce(
    client,
    value !== undefined
      ? `the function of update changed its argument but returned a ${typeof value}, which is stored instead of it`
      : 'the function of update changed its argument but returned nothing, so nothing was written; to store the change, return the value',
  );
  return value;
}

/** Returns whether `result` is what an assignment, `++`, `delete`, `push` or `pop` yields when it turns `before` into `after`. */
function isResultOfChange(
  result: unknown,
  before: unknown,
  after: unknown,
  seen = new Set<unknown>(),
): boolean {
  if (isDeepStrictEqual(before, after)) return false;
  if (Object.is(result, before) || Object.is(result, after) || (result === true && after === undefined))
    return true;
  if (typeof after !== 'object' || after === null || seen.has(after)) return false;
  // The methods of dates, maps and buffers return various numbers and booleans.
  if (!Array.isArray(after) && !isRecord(after)) return typeof result !== 'string';
  if (Array.isArray(before) && Array.isArray(after) && before.includes(result)) {
    // An element that was removed, replaced or added is such a result, unlike one that was only moved.
    const countIn = (list: unknown[]): number => list.filter((each) => each === result).length;
    return before.length !== after.length || countIn(before) !== countIn(after);
  }
  const earlier: object = Object(before);
  seen.add(after);
  return [...new Set([...Reflect.ownKeys(earlier), ...Reflect.ownKeys(after)])].some((name) =>
    isResultOfChange(result, Reflect.get(earlier, name), Reflect.get(after, name), seen),
  );
}

function lostChange(returned: string): RingkeepError {
  return invalid(
    `the function of update changed its argument but returned ${returned}, so nothing was written; ` +
      'return the new value, or leave the argument unchanged',
  );
}

/** Runs the update loop until a write is applied, `compute` returns `undefined`, or the call times out. */
export async function runUpdate<T>(
  context: KeyspaceContext,
  target: UpdateTarget,
  given: Key,
  compute: Compute<T>,
  options: LivingOptions & ExpiryOptions,
): Promise<UpdateResult<T>> {
  checkOptionNames('update', options, OPTION_NAMES.writeWithTtl);
  const { ack, keepTtl } = options;
  ttlOf(options);
  checkFlag('keepTtl', keepTtl);
  if (typeof compute !== 'function') throw invalid('update takes a function that computes the value');
  refuseLeaderAck(checkAck(ack, context.ack));
  let isComputing = false;
  const call = new ScheduledCall(context, options, () => (isComputing ? null : 0));
  const { deadline } = call;
  const key = encodeKey(given);
  const codec = CODEC_TAGS[context.codec];
  const writeOptions = { ack, ...pickExpiry(options) };
  const sideWrites = new SideWrites(context, 'update');
  const turnKeys = (): TurnKeys => ({
    level: WHOLE_RUN,
    keys: new Map([[nameOf(context.name, key), { keyspace: context.name, key }]]),
  });
  /** Resolves with null if the update must be repeated. */
  const attempt = async (calls: number): Promise<UpdateResult<T> | null> => {
    const stored = await context.runner.submit(getSpec(context, asStored, key, deadline.nextOptions));
    const readingOf = (written: WrittenKey): Reading => {
      if (written.keyspace !== context.name || Buffer.compare(written.key, key) !== 0) return 'unread';
      return stored.found ? 'found' : 'absent';
    };
    sideWrites.beforeRepeat();
    isComputing = true;
    const value = await sideWrites.run(
      () => call.race(computeValue(context, stored, compute), 'the function of update'),
      { readingOf },
    );
    isComputing = false;
    if (value === undefined) return { value: storedValue<T>(stored), receipt: null, calls };
    if (call.mustTakeTurn(() => [turnKeys()])) return null;
    const bytes = encodeValue(context.codec, value);
    const condition = stored.found ? { ifVersion: stored.version } : { ifAbsent: true };
    const receipt = await call.send(() =>
      target.putEncoded(key, bytes, codec, {
        ...deadline.nextOptions,
        ...writeOptions,
        ...condition,
      }),
    );
    if (receipt.applied) return { value: decodeValue(codec, bytes) as T, receipt, calls };
    call.recordConflict();
    return null;
  };
  return call.run(async () => {
    for (let calls = 1; ; calls++) {
      const startedAt = performance.now();
      call.turns.startTimers();
      const result = await attempt(calls);
      if (result !== null) return result;
      const attemptMs = performance.now() - startedAt;
      const turn = call.takeTurn({ ...turnKeys(), attemptMs, marginMs: 0, timeoutCode: 'DEADLINE_EXCEEDED' });
      if (turn !== null) await turn;
      else if (!(await deadline.pause(pauseMs(calls)))) {
        const text = `update conflicted with another write in each of ${calls} attempts`;
        throw new RingkeepError('DEADLINE_EXCEEDED', text, 'not_applied');
      }
    }
  });
}
