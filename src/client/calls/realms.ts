/**
 * Recognizes byte arrays, dates and plain objects from any JavaScript realm. A vm context or a test runner
 * has its own copies of these classes, so `instanceof` fails for their instances, both here and in msgpackr,
 * which would encode them as generic objects.
 */
import { isDate, isUint8Array } from 'node:util/types';

/** The Date class that msgpackr captured when it was loaded. Fake timers may replace the global one later. */
const OwnDate = globalThis.Date;

/** Returns whether this is the prototype of a plain object, such as an object literal, in any realm. */
export function isObjectPrototype(prototype: object | null): boolean {
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');
}

/**
 * Returns whether an object is a Uint8Array or a Date. Subclasses of Date are excluded, except the one that
 * fake timers install.
 */
export function isBytesOrDate(value: object): boolean {
  if (!isDate(value)) return isUint8Array(value);
  const prototype = Object.getPrototypeOf(value);
  return prototype === globalThis.Date.prototype || isObjectPrototype(Object.getPrototypeOf(prototype));
}

/** Returns whether a Uint8Array or a Date comes from another JavaScript realm. */
export function isForeign(value: object): boolean {
  return !(value instanceof Uint8Array || value instanceof OwnDate);
}

/**
 * Returns an equal value whose byte arrays and dates belong to the current realm. All other objects in
 * `value` must be plain objects or arrays.
 */
export function toOwnRealm(value: unknown): unknown {
  if (value === null || typeof value !== 'object') return value;
  if (isDate(value)) return new OwnDate(value.getTime());
  if (isUint8Array(value)) return new Uint8Array(value.buffer, value.byteOffset, value.length);
  if (Array.isArray(value)) return Array.from(value, toOwnRealm);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, toOwnRealm(field)]));
}
