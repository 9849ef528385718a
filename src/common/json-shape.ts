/** Tells what parsed JSON or MessagePack holds, for the readers that must not take its shape on trust. Knows no format. */

/** An object whose fields are not checked yet. */
export type Fields = Readonly<Record<string, unknown>>;

/** `JSON.parse` takes any depth, but what prints or clones a value overflows the stack at a few thousand levels. */
export const JSON_DEPTH_MAX = 1_000;

/** Whether a value is written with braces. */
export function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Whether a value is a safe integer from 0. */
export function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

/** Whether a value is an array, and each of its items `fits`. */
export function isListOf(value: unknown, fits: (item: unknown) => boolean): value is unknown[] {
  return Array.isArray(value) && value.every(fits);
}

/** Whether a value has more than `levels` of arrays and objects inside each other. */
export function isTooDeep(value: unknown, levels = JSON_DEPTH_MAX): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((inner) => isTooDeep(inner, levels - 1));
}

/** Returns the object that a text is the JSON of; null for anything else, and for one that is too deep. */
export function parseFields(text: string): Fields | null {
  try {
    const value: unknown = JSON.parse(text);
    return isFields(value) && !isTooDeep(value) ? value : null;
  } catch {
    return null;
  }
}
