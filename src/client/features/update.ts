/**
 * Implements the optimistic concurrency loop of `update`: read the key, let the caller compute a new value,
 * write it on the condition that the key is unchanged, and repeat on conflict. The loop keeps no state and
 * needs no lock.
 * INVARIANT: the computed value is written at most once. After a write with an unknown outcome, the value is
 * not computed again, because the second value could be built on top of the first.
 */

import { RingkeepError } from '../../common/errors.ts';
import {
  type CallDefaults,
  checkAck,
  checkOptionNames,
  checkTtl,
  type Entry,
  invalid,
  type Key,
  type LivingOptions,
  OPTION_NAMES,
  type PutOptions,
  type ReadOptions,
  type Receipt,
  refuseLeaderAck,
  timeoutOf,
} from '../calls/index.ts';
import { CallDeadline } from './call-deadline.ts';

/** The result of `update`. */
export interface UpdateResult<T> {
  /**
   * The key's latest value known to this update: the value written, or the value read if nothing was written.
   */
  readonly value: T | undefined;
  /**
   * The receipt of the write. Null if the compute function returned `undefined`, so that nothing was written.
   */
  readonly receipt: Receipt | null;
  /** The number of times that the compute function was called. */
  readonly calls: number;
}

/** The keyspace methods that the update loop uses. */
export interface UpdateTarget<T> {
  getEntry(key: Key, options: ReadOptions): Promise<Entry<T> | undefined>;
  put(key: Key, value: T, options: PutOptions): Promise<Receipt>;
}

/**
 * The maximum pause before a retry, in ms. Pauses are random, half of the bound on average, so that competing
 * writers do not collide again.
 */
const PAUSE_MS_MAX = 100;

function pauseMs(calls: number): number {
  return Math.random() * Math.min(PAUSE_MS_MAX, 2 ** calls);
}

/** Runs the update loop until a write is applied, `compute` returns `undefined`, or the call times out. */
export async function runUpdate<T>(
  defaults: CallDefaults,
  target: UpdateTarget<T>,
  key: Key,
  compute: (current: T | undefined) => T | undefined | Promise<T | undefined>,
  options: LivingOptions,
): Promise<UpdateResult<T>> {
  checkOptionNames('update', options, OPTION_NAMES.writeWithTtl);
  const { ack, ttlMs } = options;
  checkTtl(ttlMs);
  if (typeof compute !== 'function') throw invalid('update takes a function that computes the value');
  refuseLeaderAck(checkAck(ack, defaults.ack));
  const deadline = new CallDeadline(options, timeoutOf(defaults, options));
  for (let calls = 1; ; calls++) {
    const entry = await target.getEntry(key, { ...deadline.nextOptions, read: 'linearizable' });
    const value = await compute(entry?.value);
    if (value === undefined) return { value: entry?.value, receipt: null, calls };
    const condition = entry === undefined ? { ifAbsent: true } : { ifVersion: entry.version };
    const writeOptions = { ...(ack === undefined ? {} : { ack }), ...(ttlMs === undefined ? {} : { ttlMs }) };
    const receipt = await target.put(key, value, { ...deadline.nextOptions, ...writeOptions, ...condition });
    if (receipt.applied) return { value, receipt, calls };
    if (await deadline.pause(pauseMs(calls))) continue;
    const text = `update conflicted with another write in each of ${calls} attempts`;
    throw new RingkeepError('DEADLINE_EXCEEDED', text, 'not_applied');
  }
}
