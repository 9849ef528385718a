/**
 * Converts between a stored value and the fields of the editor.
 * INVARIANT: saving an untouched draft stores the same value, unless `warningOf` says otherwise.
 */
import type { Codec, NewValue, StoredValue } from '../../api/keys.ts';
import { fromHex, toHex, utf8 } from '../../text/bytes.ts';
import { formatList, TIME_UNITS } from '../../text/format.ts';
import { formatJson, jsonError } from '../../text/json.ts';

export interface Draft {
  readonly codec: Codec;
  /** The value as a text area holds it: with plain line feeds, and in hexadecimal if the codec is `bytes`. */
  readonly text: string;
  /** Whether line feeds are stored as CR LF. */
  readonly usesCrLf: boolean;
  readonly expiry: 'keep' | 'never' | keyof typeof TIME_UNITS;
  /** The time to live, if `expiry` is a unit. */
  readonly amount: string;
}

const hasOnlyCrLf = (text: string): boolean => text.includes('\r') && !/\r(?!\n)|(?<!\r)\n/.test(text);

/** Returns the draft with which editing begins. `stored` is null for a new key. */
export function draftOf(stored: StoredValue | null): Draft {
  if (stored === null) return { codec: 'json', text: '', usesCrLf: false, expiry: 'never', amount: '1' };
  const codec = stored.text === null ? 'bytes' : stored.codec;
  const text =
    codec === 'bytes' ? toHex(stored.bytes) : codec === 'msgpack' ? formatJson(stored.text!) : stored.text!;
  return {
    codec,
    text: text.replace(/\r\n?/g, '\n'),
    usesCrLf: hasOnlyCrLf(text),
    expiry: 'keep',
    amount: '1',
  };
}

/** Returns what saving would change besides the user's own edits, or null if nothing. */
export function warningOf({ codec, text, losses }: StoredValue): string | null {
  if (losses.length > 0)
    return `This value contains ${formatList(losses)}, which JSON cannot express. Saving replaces them with the JSON that you see here.`;
  if (codec !== 'bytes' && text?.includes('\r') && !hasOnlyCrLf(text))
    return 'This value has carriage returns, which a browser cannot edit. Saving replaces them with line feeds.';
  return null;
}

function bodyOf({ codec, text, usesCrLf }: Draft): NewValue['body'] {
  if (codec === 'bytes') {
    const bytes = fromHex(text);
    if (bytes === null) throw new Error('bytes must be pairs of hexadecimal digits, such as 00 ff');
    return bytes;
  }
  if (codec === 'counter' && !/^\s*-?\d+\s*$/.test(text)) throw new Error('a counter must be a whole number');
  const error = codec === 'string' ? null : jsonError(text);
  if (error !== null) throw new Error(`the value is not valid JSON: ${error}`);
  return utf8(usesCrLf ? text.replaceAll('\n', '\r\n') : text);
}

/**
 * Returns what to store for a draft.
 * @throws Error if a field is invalid
 */
export function valueOfDraft(draft: Draft): NewValue {
  const { codec, expiry, amount } = draft;
  const body = bodyOf(draft);
  if (expiry === 'keep' || expiry === 'never')
    return { codec, body, ttlMs: expiry === 'keep' ? 'keep' : null };
  const ttlMs = Math.round(Number(amount) * TIME_UNITS[expiry]);
  if (!(ttlMs >= 1)) throw new Error('the time to live must be a positive number');
  return { codec, body, ttlMs };
}
