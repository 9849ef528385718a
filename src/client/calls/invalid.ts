/**
 * Creates the error for invalid arguments. This is a separate file because any other client file may need to
 * import it.
 */
import { RingkeepError } from '../../common/errors.ts';

/** Returns the error for a bad argument. */
export function invalid(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
}

/** Returns whether `value` is an integer in `[min, max]`. */
export function isIntegerIn(value: number, min: number, max = Number.MAX_SAFE_INTEGER): boolean {
  return Number.isInteger(value) && value >= min && value <= max;
}

/** Returns the built-in class of a value, such as `Map`. It is `Object` for the application's own classes. */
export function builtInClassOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** Returns whether `value` is an object whose content lies in its properties, unlike a Map, a Date or a Promise. */
export function isRecord(value: unknown): value is object {
  if (value === null || typeof value !== 'object') return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null || builtInClassOf(value) === 'Object';
}

/** The classes whose objects stand for something that a call cannot find in their properties. */
const OPAQUE_CLASS = /^(Array|Map|Set|Promise|Date|RegExp|String|Number|Boolean|BigInt|Transaction|Lease)$/;

/** Returns whether reading the properties of `value` misses nothing. An empty array or Map has nothing to miss. */
export function hasOnlyProperties(value: unknown): value is object {
  if (value === null || typeof value !== 'object') return false;
  if (Array.isArray(value)) return value.length === 0;
  const name = builtInClassOf(value);
  return name === 'Map' ? (value as Map<unknown, unknown>).size === 0 : !OPAQUE_CLASS.test(name);
}

/**
 * Checks that a call's options can be read. JavaScript callers can pass null, which no default replaces, or an object
 * such as a Map, a session or a signal, which would look like no options at all.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkOptionsObject(callName: string, options: unknown): asserts options is object {
  if (isRecord(options)) return;
  const found =
    options !== null && typeof options === 'object'
      ? `, but have the class ${builtInClassOf(options)}; write { signal }, { session } or { ifFence: lock.fence }`
      : ', such as { timeoutMs: 1000 }';
  throw invalid(`${callName}: the options must be an object with named properties${found}`);
}

/** Returns the error for an argument after the options of a call, which the call would ignore. */
export function extraArgument(callName: string): RingkeepError {
  return invalid(`${callName} takes no argument after its options; pass all options in one object`);
}
