/**
 * JSON as it is written. `JSON.parse` rounds numbers, so what is stored is cut from the text instead. Apart from
 * `parseJson` and `isJson`, the functions take valid JSON only.
 */
import { invalidArgument } from './format-text.ts';

/** Returns the value of a text; undefined if it is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Whether text is one JSON value. */
export function isJson(text: string): boolean {
  return parseJson(text) !== undefined;
}

/** Returns where the string ends that begins at `from`: behind its closing quote. */
function endOfString(text: string, from: number): number {
  let at = from;
  for (;;) {
    at = text.indexOf('"', at + 1);
    let backslashes = 0;
    while (text[at - 1 - backslashes] === '\\') backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
}

function mapOutsideStrings(text: string, change: (part: string) => string): string {
  let changed = '';
  let from = 0;
  for (let at = text.indexOf('"'); at >= 0; at = text.indexOf('"', from)) {
    const end = endOfString(text, at);
    changed += change(text.slice(from, at)) + text.slice(at, end);
    from = end;
  }
  return changed + change(text.slice(from));
}

/** Replaces the numbers of JSON. */
export function replaceNumbers(text: string, replace: (digits: string) => string): string {
  return mapOutsideStrings(text, (part) => part.replace(/-?\d[\d.eE+-]*/g, replace));
}

/** Returns JSON without the space between its tokens. */
export function compactJson(text: string): string {
  return mapOutsideStrings(text, (part) => part.replace(/\s+/g, ''));
}

/** Returns the text of an object's last field of that name, the one that `JSON.parse` takes; empty if there is none. */
export function fieldSource(text: string, field: string): string {
  let [depth, nameAt, valueAt] = [0, text.indexOf('{') + 1, 0];
  let source = '';
  for (let at = 0; at < text.length; at++) {
    const char = text[at];
    if (depth === 1 && char === ':') valueAt = at + 1;
    if (depth === 1 && valueAt > 0 && (char === ',' || char === '}')) {
      if (JSON.parse(text.slice(nameAt, valueAt - 1)) === field) source = text.slice(valueAt, at).trim();
      nameAt = at + 1;
    }
    if (char === '"') at = endOfString(text, at) - 1;
    else if (char === '{' || char === '[') depth++;
    else if (char === '}' || char === ']') depth--;
  }
  return source;
}

/** Whether a number needs a bigint. Throws if neither that nor a double holds it. */
function needsBigInt(digits: string): boolean {
  const number = Number(digits);
  if (/[.e]/i.test(digits)) {
    if (Number.isFinite(number) && (number !== 0 || !/^[-0.]*[1-9]/.test(digits))) return false;
  } else {
    if (Number.isSafeInteger(number)) return false;
    if (digits.length <= 20 && BigInt(digits) >= -(2n ** 63n) && BigInt(digits) < 2n ** 64n) return true;
    if (String(number) === digits) return false;
  }
  const text = `the number ${digits.slice(0, 40)} does not fit into 64 bits; quote it, or use the json codec`;
  throw invalidArgument(text);
}

/**
 * Parses JSON with whole numbers beyond 2^53 as bigints and fractions as doubles. `revive` may replace each part.
 * @throws RingkeepError INVALID_ARGUMENT for a number beyond 64 bits, or nesting beyond the stack
 */
export function parseExact(text: string, revive = (part: unknown) => part): unknown {
  // Begins the strings that carry big integers through `JSON.parse`.
  const bigIntMarker = crypto.randomUUID();
  const quoted = replaceNumbers(text, (digits) =>
    needsBigInt(digits) ? `"${bigIntMarker}${digits}"` : digits,
  );
  try {
    return JSON.parse(quoted, (_, part: unknown) =>
      typeof part === 'string' && part.startsWith(bigIntMarker)
        ? BigInt(part.slice(bigIntMarker.length))
        : revive(part),
    );
  } catch (error) {
    throw error instanceof RangeError ? invalidArgument('the JSON is nested too deeply') : error;
  }
}
