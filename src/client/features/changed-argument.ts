/**
 * Judges the result of an update's function that has changed its argument in place. Only the result is stored, so it must
 * have the changes: `{ ...user }` does, and `true`, `user.tags` or what `splice` returns do not.
 */

import { isDeepStrictEqual } from 'node:util';
import { isRecord } from '../calls/index.ts';

/** Returns whether `result` has everything that has turned `before` into `after`. It may differ from `after` elsewhere. */
export function hasChanges(result: unknown, before: unknown, after: unknown): boolean {
  if (isDeepStrictEqual(before, after) || isDeepStrictEqual(result, after)) return true;
  // A list may be trimmed or filtered after the change.
  if (Array.isArray(result) && Array.isArray(after)) return !new Set(result).isDisjointFrom(new Set(after));
  if (!isRecord(result) || !isRecord(before) || !isRecord(after)) return false;
  const hasChangeOf = (name: string): boolean =>
    hasChanges(Reflect.get(result, name), Reflect.get(before, name), Reflect.get(after, name));
  const names = Object.keys(after);
  // A status such as `{ ok: true }` also lacks a field that was deleted.
  const isRelated = names.some((name) => Object.hasOwn(result, name));
  return isRelated && new Set([...Object.keys(before), ...names]).values().every(hasChangeOf);
}
