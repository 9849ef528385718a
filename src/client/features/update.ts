/**
 * The optimistic loop behind `update`: read, let the caller compute, write on the condition that nobody else has written
 * meanwhile, and again if somebody has. It holds no state and needs no lock.
 * INVARIANT: what was computed is written at most once: after a write with an unknown outcome nothing is computed anew, since
 * a second value would be built upon the first.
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

/** What an update came to. */
export interface UpdateResult<T> {
  /** What the key holds now, as far as this update knows: what was written, or what was read if nothing was. */
  readonly value: T | undefined;
  /** Of the write; null: the function returned `undefined`, so nothing was written. */
  readonly receipt: Receipt | null;
  /** Times the function was called. */
  readonly calls: number;
}

/** The operations that the loop is made of. */
export interface UpdateTarget<T> {
  getEntry(key: Key, options: ReadOptions): Promise<Entry<T> | undefined>;
  put(key: Key, value: T, options: PutOptions): Promise<Receipt>;
}

/** Longest pause before it is tried again, in ms. Half of it on average, so that many writers do not meet again. */
const PAUSE_MS_MAX = 100;

function pauseMs(calls: number): number {
  return Math.random() * Math.min(PAUSE_MS_MAX, 2 ** calls);
}

/** Runs the loop until a write has taken effect, the function wants none, or the time of the call is over. */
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
