/**
 * Converts the input of `ringkeep put` into a stored value, by choosing its codec and encoding its bytes.
 * `formatValue` does the reverse.
 */
import { InvalidArgumentError } from 'commander';
import { CODEC_TAGS, type CodecName, encodeValue, isCodecName } from '../../client/calls/index.ts';
import { isJson, parseExact } from '../../common/json-source.ts';
import { textOf } from '../../common/text.ts';
import { decodeText, encodingFromBom } from '../../common/text-encoding.ts';
import { invalidArgument } from '../shared/index.ts';

/** A value in its stored form: the encoded bytes and the tag of their codec. */
export interface EncodedValue {
  readonly bytes: Uint8Array;
  readonly codec: number;
}

/** Parses the option `--codec`. */
export function parseCodec(text: string): CodecName {
  if (isCodecName(text)) return text;
  throw new InvalidArgumentError(`Use ${Object.keys(CODEC_TAGS).join(', ')}.`);
}

/**
 * Encodes user input as a value. JSON is kept as written, but in UTF-8 and without a byte order mark. The
 * codec `auto` selects JSON if the input is valid JSON, otherwise a string if it is UTF-8, and otherwise
 * bytes.
 * @throws RingkeepError INVALID_ARGUMENT if the input is not valid for `codec`
 */
export function encodeInput(input: Uint8Array, codec: CodecName | 'auto'): EncodedValue {
  if (codec === 'bytes') return { bytes: input, codec: CODEC_TAGS.bytes };
  const isUtf8 = textOf(input) !== null;
  const text = decodeText(input);
  // Without a byte order mark, accept UTF-16 only if it starts like a JSON object or array, because a few
  // arbitrary bytes can look like a number in UTF-16.
  const isText =
    text !== null && (encodingFromBom(input) !== null || !input.includes(0) || /^\s*[[{]/.test(text));
  if (codec !== 'string' && isText && isJson(text)) {
    if (codec === 'msgpack')
      return { bytes: encodeValue('msgpack', parseExact(text)), codec: CODEC_TAGS.msgpack };
    return { bytes: Buffer.from(text.trim()), codec: CODEC_TAGS.json };
  }
  if (codec === 'auto') return { bytes: input, codec: isUtf8 ? CODEC_TAGS.string : CODEC_TAGS.bytes };
  if (!isUtf8 && !isText) throw invalidArgument('the value is not UTF-8 text, nor UTF-16; use --codec bytes');
  if (codec === 'string') return { bytes: isUtf8 ? input : Buffer.from(text!), codec: CODEC_TAGS.string };
  throw invalidArgument('the value is not JSON; quote text, or use --codec string');
}
