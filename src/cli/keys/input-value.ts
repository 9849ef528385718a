/**
 * What a person types into `put`, as a value: which codec it gets, and the bytes that are stored. The way back to text is
 * format-value.ts.
 */
import { InvalidArgumentError } from 'commander';
import { CODEC_TAGS, type CodecName, encodeValue, isCodecName } from '../../client/calls/index.ts';
import { textOf } from '../../common/text.ts';
import { decodeText, encodingFromBom } from '../../common/text-encoding.ts';
import { invalidArgument, isJson, parseExact } from '../shared/index.ts';

/** Bytes with the tag of their codec, as they are stored. */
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
 * Encodes what a person gave as a value. JSON is kept as it was written, in UTF-8 and without a byte order mark.
 * `auto` is JSON if it is JSON, else text, else bytes.
 * @throws RingkeepError INVALID_ARGUMENT if it is not what `codec` says
 */
export function encodeInput(input: Uint8Array, codec: CodecName | 'auto'): EncodedValue {
  if (codec === 'bytes') return { bytes: input, codec: CODEC_TAGS.bytes };
  const isUtf8 = textOf(input) !== null;
  const text = decodeText(input);
  // Without a mark, a few bytes of anything may look like a number in UTF-16.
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
