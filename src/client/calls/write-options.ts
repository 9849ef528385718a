/**
 * Validates the options that decide whether a write takes effect, and for how long: conditions, fences and expiry.
 * INVARIANT: a missing value never widens a write. `ifVersion`, `ifFence` and `ttlMs` that are present without a value
 * are refused, because a lookup that found nothing would otherwise mean "no condition" or "for ever".
 */
import { TTL_MS_MAX } from '../../common/limits.ts';
import type { Condition } from '../../wire/protocol/index.ts';
import type { Fence } from './fence.ts';
import { invalid, isIntegerIn } from './invalid.ts';
import type { ConditionalOptions, ExpiryOptions, FencedOptions } from './options.ts';

const IF_ABSENT: Condition = { kind: 'CONDITION_ABSENT', version: 0 };
const IF_EXISTS: Condition = { kind: 'CONDITION_EXISTS', version: 0 };
/** No log reaches this index, so the condition fails and reports the key's version. */
const NEVER: Condition = { kind: 'CONDITION_VERSION', version: Number.MAX_SAFE_INTEGER };

/** Throws INVALID_ARGUMENT, with `advice`, if `value` is what a lookup returns when it finds nothing. */
function refuseMissing(name: string, value: unknown, advice: string): void {
  if (value === undefined || value === null || value === '')
    throw invalid(`${name} is ${value === '' ? 'empty' : value}; ${advice}`);
}

/** Returns the value of a boolean option that defaults to false. */
export function checkFlag(name: string, value: boolean | undefined): boolean {
  if (value === undefined || typeof value === 'boolean') return value === true;
  throw invalid(`${name} must be true or false`);
}

/** Validates a time to live that the caller has given, and returns it in ms. `Infinity` becomes 0, for no expiry. */
export function checkTtl(ttlMs: number): number {
  if (isIntegerIn(ttlMs, 1, TTL_MS_MAX)) return ttlMs;
  if (ttlMs === Number.POSITIVE_INFINITY) return 0;
  refuseMissing('ttlMs', ttlMs, 'if the value may be kept for ever, write `ttlMs ?? Infinity`');
  throw invalid(`ttlMs must be a whole number of ms, from 1 to ${TTL_MS_MAX}, or Infinity for no expiry`);
}

/** Returns the validated `ttlMs` of a write, or 0 if the value never expires. */
export function ttlOf(options: Pick<ExpiryOptions, 'ttlMs'>): number {
  return 'ttlMs' in options ? checkTtl(options.ttlMs) : 0;
}

/** Returns only `ttlMs` and `keepTtl`, to pass them on to another write. An omitted `ttlMs` stays omitted. */
export function pickExpiry(options: ExpiryOptions): ExpiryOptions {
  const { keepTtl } = options;
  return 'ttlMs' in options ? { ttlMs: options.ttlMs, keepTtl } : { keepTtl };
}

/** Returns the `ifFence` of a write, or undefined if the option is omitted. `lockChecks` validates its fields. */
export function checkFence(options: Pick<FencedOptions, 'ifFence'>): Fence | undefined {
  if (!('ifFence' in options)) return undefined;
  const advice = 'check that tryLock has returned a lock, or omit the option to write without one';
  refuseMissing('ifFence', options.ifFence, advice);
  return options.ifFence;
}

/** Returns the condition of a write, null if it has none. */
export function checkCondition(options: ConditionalOptions): Condition | null {
  const absent = checkFlag('ifAbsent', options.ifAbsent);
  const exists = checkFlag('ifExists', options.ifExists);
  const version = 'ifVersion' in options ? checkVersion(options.ifVersion) : null;
  const conditions = Number(absent) + Number(exists) + Number(version !== null);
  if (conditions === 0) return null;
  if (conditions > 1) throw invalid('ifAbsent, ifExists and ifVersion are mutually exclusive');
  if (version === null) return absent ? IF_ABSENT : IF_EXISTS;
  return version === 0 ? IF_ABSENT : { kind: 'CONDITION_VERSION', version };
}

/**
 * Returns the condition of `expire` or `persist`. They never apply to an absent key, and servers refuse that condition
 * for them, so `ifVersion: 0` becomes one that always fails.
 */
export function checkTouchCondition(options: ConditionalOptions): Condition | null {
  const condition = checkCondition(options);
  return condition === IF_ABSENT ? NEVER : condition;
}

function checkVersion(version: number): number {
  if (isIntegerIn(version, 0)) return version;
  const advice =
    'write `entry?.version ?? 0`, where 0 means that the key is absent, or omit the option to write without a condition';
  refuseMissing('ifVersion', version, advice);
  throw invalid('ifVersion must be a whole number: the version of a value, or 0 for an absent key');
}
