/**
 * A JSON object to a key and the value that is stored: a person's record, or a row of an export.
 * INVARIANT: with codec `json` the value is the line itself, less the space around it: numbers that JavaScript cannot hold,
 * the order of fields and repeated fields all survive.
 * INVARIANT: numbers that are written differently never become the same key: only whole numbers that JavaScript holds
 * exactly, in their plain form, are taken as keys.
 */
import { CODEC_TAGS, encodeKey, encodeValue } from '../../client/calls/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Fields, isFields } from '../../common/json-shape.ts';
import { fieldSource, invalidArgument, parseExact, parseJson } from '../shared/index.ts';
import { EXPORT_MARKER, parseLegacyRow, parseMarkedRow, type Row } from './export-row.ts';
import { formatNames } from './table.ts';

/** Codecs that can hold a JSON record. */
export type RecordCodec = 'json' | 'msgpack';

/** How records are taken. */
export interface RecordOptions {
  /** The field that is the key; without one, all records are rows of an export. */
  readonly key?: string | undefined;
  readonly codec: RecordCodec;
  readonly oldExport?: boolean;
}

/** Whether marked rows are restored. Nobody who imports an export with `--key key` wants its values wrapped. */
export function mayRestore({ key = 'key' }: RecordOptions): boolean {
  return key === 'key';
}

function keyOf(record: Fields, field: string, text: string): string {
  const value = Object.hasOwn(record, field) ? record[field] : undefined;
  if (value === undefined)
    throw invalidArgument(`there is no field "${field}" among ${formatNames(Object.keys(record))}`);
  if (value === null) throw invalidArgument(`field "${field}" is null`);
  if (value === '')
    throw new RingkeepError('KEY_TOO_LARGE', `field "${field}" is empty; a key needs at least 1 byte`);
  if (typeof value === 'string') return value;
  if (typeof value !== 'number') throw invalidArgument(`field "${field}" is neither text nor a number`);
  const key = String(value);
  const source = fieldSource(text, field);
  // Read as numbers, 9007199254740993 and 9007199254740992 are the same, and so are 1e2, 100.0 and 100.
  if (!Number.isSafeInteger(value) || source !== key) {
    throw invalidArgument(
      `field "${field}" is the number ${source.slice(0, 40)}, which is not exact as a key: quote it`,
    );
  }
  return key;
}

/**
 * Returns what is stored of a line. `tidy` may change the space in it, once it is known to be JSON.
 * @throws RingkeepError INVALID_ARGUMENT that says what is wrong with the line
 */
export function parseRecord(line: string, options: RecordOptions, tidy = (json: string) => json): Row {
  const fields = parseJson(line);
  if (fields === undefined) throw invalidArgument('the line is not JSON');
  if (!isFields(fields)) throw invalidArgument('the line is not a JSON object');
  const text = tidy(line);
  const codec = CODEC_TAGS[options.codec];
  if (EXPORT_MARKER in fields && mayRestore(options)) return parseMarkedRow(fields, text);
  if (options.oldExport) return parseLegacyRow(fields, text, codec);
  if (options.key === undefined)
    throw invalidArgument(
      `the line has no field "${EXPORT_MARKER}", as rows of an export have; records need --key`,
    );
  const key = encodeKey(keyOf(fields, options.key, text));
  const value =
    options.codec === 'json' ? Buffer.from(text, 'utf8') : encodeValue('msgpack', parseExact(text));
  return { key, value, codec, expiresAt: 0 };
}
