/**
 * Implements the optimistic concurrency loop of `update`: read the key, let the caller compute a new value,
 * write it on the condition that the key is unchanged, and repeat on conflict. The loop needs no lock.
 * INVARIANT: the computed value is written at most once. After a write with an unknown outcome, the value is
 * not computed again, because the second value could be built on top of the first.
 */

import { detached } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { backoff } from '../../common/load/backoff.ts';
import { CODEC_COUNTER, isInt64 } from '../../common/text/text.ts';
import {
  asStored,
  CODEC_TAGS,
  checkAck,
  checkFlag,
  checkOptionNames,
  checkRewritable,
  decodeValue,
  type ExpiryOptions,
  encodeKey,
  encodeValue,
  getSpec,
  invalid,
  type Key,
  type LivingOptions,
  OPTION_NAMES,
  type PutOptions,
  type Receipt,
  refuseLeaderAck,
  type StoredEntry,
  ttlOf,
} from '../calls/index.ts';
import { nameOf, type TurnKeys, WHOLE_RUN } from '../contention/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { FunctionRun, keepOrigin } from '../engine/index.ts';
import { checkResult, partsOf } from './changed-argument.ts';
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
 * Calls `compute` with a stored value, and resolves with its result. Rejects with INVALID_ARGUMENT if that is the value
 * of a change in place, like `(user) => user.visits++`, or if writing it would damage the stored value.
 */
export function computeValue<T>(stored: StoredEntry, compute: Compute<T>): Promise<T | undefined> {
  return computeFrom(stored.found ? stored : null, () => storedValue<T>(stored), compute);
}

/** Calls `compute` like `computeValue`. `decode` returns a new copy of the current value, `stored`, each time. */
export async function computeFrom<T>(
  stored: Pick<StoredEntry, 'codec' | 'value'> | null,
  decode: () => T | undefined,
  compute: Compute<T>,
): Promise<T | undefined> {
  const current = decode();
  const parts = partsOf(current);
  let value: T | undefined;
  try {
    value = await compute(current);
  } catch (error) {
    throw keepOrigin(error);
  }
  if (stored !== null && value !== undefined) checkRewritable(stored);
  if (value !== current && typeof current === 'object' && current !== null)
    checkResult(value, current, parts, decode);
  return value;
}

/** Returns whether a counter can hold `value`. */
function fitsCounter(value: unknown): boolean {
  return typeof value === 'bigint' ? isInt64(value) : Number.isSafeInteger(value);
}

/**
 * Validates the expiry options of an update, and returns them with its default: without `ttlMs`, the key keeps its expiry.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function expiryOfUpdate(options: ExpiryOptions): ExpiryOptions {
  const { keepTtl = !('ttlMs' in options) } = options;
  return { ttlMs: ttlOf(options) || Infinity, keepTtl: checkFlag('keepTtl', keepTtl) };
}

/**
 * Returns the expiry options of the write that replaces `stored`. Its condition ensures that the key still has the expiry
 * that was read, so only a value that has one needs `keepTtl`.
 */
function expiryAfter(stored: StoredEntry, expiry: ExpiryOptions): ExpiryOptions {
  if (!stored.found || !expiry.keepTtl) return expiry.ttlMs === Infinity ? {} : { ...expiry, keepTtl: false };
  return stored.expiresAt ? { keepTtl: true } : {};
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
  const { ack } = options;
  const expiry = expiryOfUpdate(options);
  if (typeof compute !== 'function') throw invalid('update takes a function that computes the value');
  refuseLeaderAck(checkAck(ack, context.ack));
  let isComputing = false;
  const call = new ScheduledCall(context, options, () => (isComputing ? null : 0));
  const { deadline } = call;
  const key = detached(encodeKey(given));
  const turnKeys = (): TurnKeys => ({
    level: WHOLE_RUN,
    keys: new Map([[nameOf(context.name, key), { keyspace: context.name, key }]]),
  });
  /** Resolves with null if the update must be repeated. */
  const attempt = async (calls: number): Promise<UpdateResult<T> | null> => {
    const stored = await context.runner.submit(getSpec(context, asStored, key, deadline.nextOptions));
    const run = new FunctionRun({ kind: 'update', cluster: context.cluster });
    isComputing = true;
    const computing = run.run(() => computeValue(stored, compute));
    const value = await call.race(computing, 'the function of update');
    isComputing = false;
    if (value === undefined) return { value: storedValue<T>(stored), receipt: null, calls };
    if (call.mustTakeTurn(() => [turnKeys()])) return null;
    const isCounter = stored.found && stored.codec === CODEC_COUNTER && fitsCounter(value);
    const codec = isCounter ? CODEC_COUNTER : CODEC_TAGS[context.codec];
    const bytes = isCounter ? Buffer.from(String(value)) : encodeValue(context.codec, value);
    const condition = stored.found ? { ifVersion: stored.version } : { ifAbsent: true };
    const receipt = await call.send(() =>
      target.putEncoded(key, bytes, codec, {
        ...deadline.nextOptions,
        ack,
        ...expiryAfter(stored, expiry),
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
