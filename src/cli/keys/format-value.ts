/**
 * A stored value as `get`, `scan` and `watch` print it. JSON is compact, with names and text as `JSON.stringify` writes them.
 * INVARIANT: no value is shown as another one: numbers of JSON keep their letters, what JSON has no word for is named, as in
 * `{"$number":"NaN"}`, and what its codec cannot read is shown as its bytes.
 */
import { CODEC_TAGS, decodeValue } from '../../client/calls/index.ts';
import type { Stored } from '../../client/features/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { textOf, toJson } from '../../common/text.ts';
import { replaceNumbers } from '../shared/index.ts';

/** The two forms of a value. */
export interface FormattedValue {
  /** On one line. */
  readonly json: string;
  /** Text and bytes as they are; else as `json`. */
  readonly bare: string | Uint8Array;
}

/** Each number goes through the parser as its place in a list. */
function compact(json: string): string {
  const numbers: string[] = [];
  const parsed = JSON.parse(replaceNumbers(json, (number) => `${numbers.push(number) - 1}`));
  return replaceNumbers(JSON.stringify(parsed), (index) => numbers[Number(index)]!);
}

function isNonFinite(value: unknown): boolean {
  return typeof value === 'number' && !Number.isFinite(value);
}

function jsonOf(value: unknown): string {
  if (isNonFinite(value)) return `{"$number":"${value}"}`;
  if (Object.is(value, -0)) return '-0';
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? '{"$date":"invalid"}' : toJson(value);
  if (Array.isArray(value)) return `[${value.map(jsonOf).join(',')}]`;
  if (value === null || typeof value !== 'object' || value instanceof Uint8Array) return toJson(value);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${jsonOf(field)}`).join(',')}}`;
}

/** Returns how a value is printed. */
export function formatValue({ codec, value: bytes }: Stored): FormattedValue {
  try {
    const value = decodeValue(codec, bytes);
    const json = codec === CODEC_TAGS.json ? compact(textOf(bytes)!) : jsonOf(value);
    // UTF-8 has no form for half of a surrogate pair; JSON has.
    if (value instanceof Uint8Array || (typeof value === 'string' && !/\p{Surrogate}/u.test(value)))
      return { json, bare: value };
    return { json, bare: codec !== CODEC_TAGS.json && isNonFinite(value) ? `${value}` : json };
  } catch (error) {
    // RangeError: it is nested deeper than the stack goes.
    if (!(error instanceof RingkeepError || error instanceof RangeError)) throw error;
    return { json: toJson(bytes), bare: bytes };
  }
}
