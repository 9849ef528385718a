/** Defines and validates the arguments of `getOrLoad`. */

import {
  type Ack,
  type CallDefaults,
  checkAck,
  checkOptionNames,
  invalid,
  OPTION_NAMES,
  pickOptions,
  type ReadOptions,
  refuseLeaderAck,
  ttlOf,
} from '../calls/index.ts';

/**
 * Produces the value of a missing key for `getOrLoad`. The `signal` in its `context` aborts when its result is no
 * longer wanted: after the timeout, when all callers have aborted, or when the client is destroyed.
 */
export type Loader<T> = (context: { readonly signal: AbortSignal }) => T | PromiseLike<T>;

/** Options of `getOrLoad`. `timeoutMs` includes the time of the loader. `read` applies only to the first get. */
export interface LoadOptions extends ReadOptions {
  /**
   * The time to live of a loaded value in ms, from 1 ms to ten years, or `Infinity` for a value that never expires, which
   * is the default. `undefined` and `null` are refused.
   */
  readonly ttlMs?: number;
  /**
   * The acknowledgement level at which a loaded value is stored: `quorum` or `all`. Defaults to the level of the
   * keyspace or the client, but at least to `quorum`.
   */
  readonly ack?: Ack | undefined;
}

/** How one call loads and stores a missing value. */
export interface LoadSettings {
  readonly load: Loader<unknown>;
  /** The time to live in ms, or 0 for none. */
  readonly ttlMs: number;
  readonly ack: Ack | null;
}

const LOAD_NAMES: ReadonlySet<string> = new Set([...OPTION_NAMES.get, 'ttlMs', 'ack']);

/**
 * Splits the arguments into the settings of a load and the options of the first get, which validates those itself.
 * @throws RingkeepError INVALID_ARGUMENT or CONDITION_UNSUPPORTED
 */
export function splitArguments(
  defaults: CallDefaults,
  load: Loader<unknown>,
  options: LoadOptions,
): [LoadSettings, ReadOptions] {
  if (typeof load !== 'function') throw invalid('getOrLoad takes a function that loads the value');
  checkOptionNames('getOrLoad', options, LOAD_NAMES);
  const { ttlMs: _ttlMs, ack: requestedAck, ...readOptions } = pickOptions(options, LOAD_NAMES);
  const ack = checkAck(requestedAck, defaults.ack === 'leader' ? 'quorum' : defaults.ack);
  refuseLeaderAck(ack);
  return [{ load, ttlMs: ttlOf(options), ack }, readOptions];
}
