/**
 * A row of `export --with-keys`, written and read. Format 1 has the first three fields only.
 *
 *   {"key":K,"value":V,"version":7,"$ringkeep":{"format":2,"codec":4,"expiresAt":MS,"bytes":"BASE64","crc":N,"rows":N}}
 *
 * `codec` is the tag of client/calls/codec.ts. `bytes` is the stored value, where V does not give it to the bit; for msgpack always, which can
 * write a value in several ways. The last row has `rows`, the number of all: a line of its own would break scripts that read rows.
 * INVARIANT: every stored row can be written, also one that its codec cannot decode, and is read back as the same bytes.
 */
import { CODEC_TAGS, decodeValue, encodeValue } from '../../client/calls/index.ts';
import type { ScanRow } from '../../client/index.ts';
import { asBuffer } from '../../common/bytes.ts';
import { crc32c } from '../../common/crc32c.ts';
import { type Fields, isCount } from '../../common/json-shape.ts';
import { CODEC_COUNTER, keyJson, textOf, toJson } from '../../common/text.ts';
import { fieldSource, invalidArgument, isJson, parseExact } from '../shared/index.ts';

/** The field that tells a row of an export from a person's own record. */
export const EXPORT_MARKER = '$ringkeep';
const FORMAT = 2;

/** What is stored under a key. */
export interface Row extends Pick<ScanRow, 'key' | 'value' | 'codec' | 'expiresAt'> {
  /** Of the last row of an export: how many it has. */
  readonly rows?: number;
}

function hasLineEnd(text: string): boolean {
  return text.includes('\n') || text.includes('\r');
}

/** Returns a row's value as one line of JSON. What was stored as JSON is not re-formatted. */
export function valueLine(row: Row): string {
  if (row.codec === CODEC_TAGS.json) {
    const text = textOf(row.value);
    // JSON has line ends between its tokens only, so a space does as well.
    if (text !== null) return hasLineEnd(text) ? text.replaceAll(/[\r\n]+/g, ' ') : text;
  }
  return toJson(decodeValue(row.codec, row.value));
}

/** Returns V, and whether the stored bytes follow from it. */
export function formatRowValue(row: Row): { readonly source: string; readonly isExact: boolean } {
  const text = row.codec === CODEC_TAGS.json ? textOf(row.value) : null;
  // Most rows.
  if (text !== null && !hasLineEnd(text) && text.trim() === text && isJson(text))
    return { source: text, isExact: true };
  try {
    const source = valueLine(row);
    if (row.codec !== CODEC_TAGS.json) return { source, isExact: row.codec !== CODEC_TAGS.msgpack };
    if (isJson(source)) return { source, isExact: false };
  } catch {
    // Clients in other languages can store anything under any tag.
  }
  return { source: toJson(row.value), isExact: false };
}

/** The head of the row before, with its checksum: most rows have the same, and its bytes take a tenth of a row's time to make. */
let lastHead = { codec: -1, expiresAt: 0, keyBytes: 0, source: '', crc: 0 };

/** `source`: V where it stands beside `bytes`, so that an edit of it is not passed over. */
function crcOf({ key, value, codec, expiresAt }: Row, source: string): number {
  const last = lastHead;
  const keyBytes = key.length;
  if (
    codec !== last.codec ||
    expiresAt !== last.expiresAt ||
    keyBytes !== last.keyBytes ||
    source !== last.source
  ) {
    const crc = crc32c(Buffer.from(`${codec} ${expiresAt} ${keyBytes} ${source.trim()}`));
    lastHead = { codec, expiresAt, keyBytes, source, crc };
  }
  return crc32c(value, crc32c(key, lastHead.crc));
}

/** Returns a row as one line, without its end. */
export function rowLine(row: Row & { readonly version: number }): string {
  const { source, isExact } = formatRowValue(row);
  const expiry = row.expiresAt ? `,"expiresAt":${row.expiresAt}` : '';
  const bytes = isExact ? '' : `,"bytes":"${asBuffer(row.value).toString('base64')}"`;
  const rows = row.rows === undefined ? '' : `,"rows":${row.rows}`;
  const mark = `{"format":${FORMAT},"codec":${row.codec}${expiry}${bytes},"crc":${crcOf(row, isExact ? '' : source)}${rows}}`;
  return `{"key":${keyJson(row.key)},"value":${source},"version":${row.version},"${EXPORT_MARKER}":${mark}}`;
}

function refuse(reason: string): never {
  throw invalidArgument(reason);
}

/** Returns the bytes of `{"$base64":"..."}`; null for all else. */
function bytesOf(value: unknown): Uint8Array | null {
  const text = (value as Fields | null | undefined)?.$base64;
  if (typeof text !== 'string' || Object.keys(value as Fields).length > 1) return null;
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? bytes : null;
}

function keyOf({ key, value }: Fields): Uint8Array {
  if (value === undefined) refuse('the row has no field "value"');
  if (typeof key === 'string') return encodeValue('string', key);
  return bytesOf(key) ?? refuse('field "key" of the row is neither text nor bytes');
}

function encodeRowValue(codec: number, value: unknown, source: string): Uint8Array {
  if (codec === CODEC_TAGS.json || codec === CODEC_COUNTER) return Buffer.from(source);
  if (codec === CODEC_TAGS.string) return encodeValue('string', value);
  if (codec === CODEC_TAGS.msgpack)
    return encodeValue(
      'msgpack',
      parseExact(source, (part) => bytesOf(part) ?? part),
    );
  return bytesOf(value) ?? refuse('the bytes of the row are not {"$base64":"..."}');
}

/**
 * Reads a marked row: `fields` as parsed from `line`.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function parseMarkedRow(fields: Fields, line: string): Row {
  const {
    format,
    codec,
    expiresAt = 0,
    bytes,
    crc,
    rows,
    ...others
  } = (fields[EXPORT_MARKER] ?? {}) as Fields;
  if (isCount(format) && format > FORMAT)
    refuse(`the row has format ${format}, which needs a later Ringkeep`);
  if (format !== FORMAT || !isCount(codec) || !isCount(expiresAt) || Object.keys(others).length > 0)
    refuse(`field "${EXPORT_MARKER}" does not have the format that export writes`);
  const key = keyOf(fields);
  const source = fieldSource(line, 'value');
  const value =
    bytes === undefined
      ? encodeRowValue(codec, fields.value, source)
      : (bytesOf({ $base64: bytes }) ?? refuse('"bytes" is not base64'));
  const row = { key, value, codec, expiresAt };
  if (crc !== undefined && crc !== crcOf(row, bytes === undefined ? '' : source))
    refuse(
      'the row fails its checksum; if you have edited it, remove "crc", and for a new value "bytes" too',
    );
  return isCount(rows) ? { ...row, rows } : row;
}

/**
 * Reads a row of format 1, which names no codec: bytes become bytes, what contains bytes msgpack, the rest `usual`.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function parseLegacyRow(fields: Fields, line: string, defaultCodec: number): Row {
  if (Object.keys(fields).some((name) => !['key', 'value', 'version'].includes(name)))
    refuse('the line has other fields than key, value and version, so it is not an exported row');
  const key = keyOf(fields);
  const source = fieldSource(line, 'value');
  const structure = source.includes('{"$base64":"') ? CODEC_TAGS.msgpack : defaultCodec;
  const codec = bytesOf(fields.value) === null ? structure : CODEC_TAGS.bytes;
  return { key, value: encodeRowValue(codec, fields.value, source), codec, expiresAt: 0 };
}
