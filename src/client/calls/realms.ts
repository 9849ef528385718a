/**
 * Bytes, dates and plain objects of any realm. Those of a vm context or a test runner have classes of their own: `instanceof` does not know
 * them, neither here nor in msgpackr, which would write them as objects.
 */
import { isDate, isUint8Array } from 'node:util/types';

/** As msgpackr has taken it when it was loaded; fake timers replace the global one. */
const OwnDate = globalThis.Date;

/** Returns a copy of bytes, in this realm. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return bytes instanceof Uint8Array ? Uint8Array.prototype.slice.call(bytes) : new Uint8Array(bytes);
}

/** Returns whether objects with this prototype are written with braces. */
export function isPlain(prototype: object | null): boolean {
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');
}

/** Returns whether an object is bytes, or a date of no subclass but that of fake timers. */
export function isBytesOrDate(value: object): boolean {
  if (!isDate(value)) return isUint8Array(value);
  const prototype = Object.getPrototypeOf(value);
  return prototype === globalThis.Date.prototype || isPlain(Object.getPrototypeOf(prototype));
}

/** Returns whether bytes or a date are of another realm. */
export function isForeign(value: object): boolean {
  return !(value instanceof Uint8Array || value instanceof OwnDate);
}

/** Returns an equal value whose bytes and dates are of this realm. Other objects in it are plain ones or arrays. */
export function toOwnRealm(value: unknown): unknown {
  if (value === null || typeof value !== 'object') return value;
  if (isDate(value)) return new OwnDate(value.getTime());
  if (isUint8Array(value)) return new Uint8Array(value.buffer, value.byteOffset, value.length);
  if (Array.isArray(value)) return Array.from(value, toOwnRealm);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, toOwnRealm(field)]));
}
