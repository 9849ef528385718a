/**
 * Recognizes byte arrays, dates and plain objects from any JavaScript realm. A vm context or a test runner
 * has its own copies of these classes, so `instanceof` fails for their instances.
 */
import { isDate } from 'node:util/types';

/** Copies bytes into a Uint8Array of the current JavaScript realm. */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return bytes instanceof Uint8Array ? Uint8Array.prototype.slice.call(bytes) : new Uint8Array(bytes);
}

/** Returns whether this is the prototype of a plain object, such as an object literal, in any realm. */
export function isPlain(prototype: object | null): boolean {
  if (prototype === Object.prototype || prototype === null) return true;
  return Object.getPrototypeOf(prototype) === null && Object.hasOwn(prototype, 'isPrototypeOf');
}

/** Returns whether an object is a Date. Subclasses are excluded, except the one that fake timers install. */
export function isPlainDate(value: object): value is Date {
  if (!isDate(value)) return false;
  const prototype = Object.getPrototypeOf(value);
  return prototype === globalThis.Date.prototype || isPlain(Object.getPrototypeOf(prototype));
}
