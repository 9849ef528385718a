/**
 * Encodes and decodes keys and values. The servers store a value as opaque bytes plus the tag of the codec
 * that encoded it. A value is always decoded according to its stored tag, regardless of the reader's codec.
 * The tags are part of the wire contract:
 *
 *   tag 0  untagged (clients in other languages): read as bytes
 *   tag 1  bytes     the bytes themselves
 *   tag 2  string    UTF-8
 *   tag 3  json      UTF-8 of JSON text
 *   tag 4  msgpack   MessagePack without library-specific extensions
 *   tag 5  counter   decimal digits of a 64-bit integer, written by the servers; read as a number, or as a
 *                    bigint outside the safe integer range
 *
 * INVARIANT: a value that a codec accepts reads back equal, or as the equivalent that docs/reference/client.md lists (a
 * Uint8Array as a Buffer, a small bigint as a number). A value of which a part would be lost is refused.
 * INVARIANT: a decoded value that passes `checkRewritable` loses nothing if it is encoded again.
 * INVARIANT: the results of `encodeKey` and `encodeValue` share no memory with the caller's value or with an encoder's buffer.
 */

import { isUint8Array } from 'node:util/types';
import { Packr } from 'msgpackr';
import { ownCopy } from '../../common/bytes/bytes.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { KEY_BYTES_MAX, KEY_BYTES_MIN } from '../../common/limits.ts';
import { parseJson } from '../../common/text/json-source.ts';
import { CODEC_COUNTER, narrowBigInt, parseCounter, textOf } from '../../common/text/text.ts';
import { createUnpack } from './byte-order-marks.ts';
import { isStackOverflow, packDeep, stringifyDeep, unpackDeep } from './deep-values.ts';
import { invalid } from './invalid.ts';
import { findLossInJson } from './json-losses.ts';
import { parseJsonExactly } from './json-numbers.ts';
import { refusalOf } from './losses.ts';
import { describeLossInPacked, findLossInMsgpack, hasProtoProperty } from './msgpack-losses.ts';
import { isContainerMarker } from './msgpack-tokens.ts';
import { toOwnRealm } from './realms.ts';

/** A key, given as a string or as bytes. Strings are encoded as UTF-8. */
export type Key = string | Uint8Array;

/** Codecs by name. `msgpack` is the default. */
export type CodecName = 'msgpack' | 'json' | 'string' | 'bytes';

/** Wire tags of the codecs. */
export const CODEC_TAGS: Readonly<Record<CodecName, number>> = { bytes: 1, string: 2, json: 3, msgpack: 4 };

const UNTAGGED = 0;

// Without these options, msgpackr writes a private record extension, returns binary values that alias the
// input, and calls `toJSON` properties. The type is `object` because msgpackr's types do not include
// `int64AsType: 'auto'`, which decodes safe integers as numbers and larger ones as bigints.
const PACKR_OPTIONS: object = {
  useRecords: false,
  copyBuffers: true,
  int64AsType: 'auto',
  moreTypes: false,
  useToJSON: false,
  // With references enabled, a few stored bytes could decode to a cyclic value or expand to gigabytes.
  structuredClone: false,
};
const packr = new Packr(PACKR_OPTIONS);
/** For objects with more than 65,535 properties. It spells small objects differently, so it packs no other values. */
const largeObjectPackr = new Packr({ ...PACKR_OPTIONS, variableMapSize: true });
const unpack = createUnpack(packr);
/** The initial size of msgpackr's buffer, and the size of a value after which it returns to that. */
const PACK_BUFFER_BYTES = 8_192;
const LARGE_BYTES = 512 * 1024;
let isReleasing = false;
/** The double -0. */
const NEGATIVE_ZERO = Uint8Array.of(0xcb, 0x80, 0, 0, 0, 0, 0, 0, 0);
// `fatal` makes invalid UTF-8 an error instead of a value that was never stored. `ignoreBOM` keeps a leading
// U+FEFF as part of the text.
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Wraps valid JSON text that the `json` codec stores verbatim. Used by the command line and not exported from
 * the package.
 */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/**
 * A value that is already encoded, which a batch stores as it is, whatever the keyspace's codec. Used by the
 * gateway and not exported from the package.
 */
export class EncodedValue {
  readonly codec: number;
  readonly bytes: Uint8Array;

  constructor(codec: number, bytes: Uint8Array) {
    this.codec = codec;
    this.bytes = bytes;
  }
}

/** Returns whether `name` is a codec. */
export function isCodecName(name: unknown): name is CodecName {
  return typeof name === 'string' && Object.hasOwn(CODEC_TAGS, name);
}

function encodeError(codec: CodecName, reason: string, cause?: unknown): RingkeepError {
  return invalid(`codec ${codec}: ${reason}`, cause);
}

/** Bytes, or a text that stands for its UTF-8. */
export type Content = string | Uint8Array;

/** Returns the number of bytes of `content`. */
export function byteLengthOf(content: Content): number {
  return typeof content === 'string' ? Buffer.byteLength(content) : content.length;
}

/**
 * Validates a key, and returns its length in bytes.
 * @throws RingkeepError INVALID_ARGUMENT or KEY_TOO_LARGE
 */
export function checkKey(key: Key): number {
  if (typeof key === 'string') {
    // UTF-8 cannot represent lone surrogates, so different keys would encode to the same bytes.
    if (!key.isWellFormed()) throw invalid('the key is not well-formed text');
  } else if (!isUint8Array(key)) throw invalid('a key must be a string or a Uint8Array');
  const length = byteLengthOf(key);
  if (length >= KEY_BYTES_MIN && length <= KEY_BYTES_MAX) return length;
  const text = `the key has ${length} bytes; ${KEY_BYTES_MIN} to ${KEY_BYTES_MAX} are allowed`;
  throw new RingkeepError('KEY_TOO_LARGE', text);
}

/** Returns the bytes of a key, a copy if it was given as bytes. */
export function encodeKey(key: Key): Uint8Array {
  checkKey(key);
  return typeof key === 'string' ? Buffer.from(key, 'utf8') : ownCopy(key);
}

/**
 * Encodes a `value` in the same way as a put in a keyspace with this codec.
 *
 * @throws RingkeepError INVALID_ARGUMENT (not_applied) if the codec cannot represent the value. The
 * message contains the path of the offending part. Every codec rejects `undefined`, because it
 * would be indistinguishable from an absent key; msgpack preserves an `undefined` nested inside a value.
 */
export function encodeValue(codec: CodecName, value: unknown): Uint8Array {
  const content = borrowEncoded(codec, value);
  return codec === 'bytes' ? ownCopy(content as Uint8Array) : Buffer.from(content);
}

/**
 * Like `encodeValue`, but the result may be the caller's value, or a view into the buffer that msgpackr shares between
 * calls. Copy it at once.
 */
export function borrowEncoded(codec: CodecName, value: unknown): Content {
  if (value === undefined) throw encodeError(codec, 'undefined cannot be stored; delete the key instead');
  switch (codec) {
    case 'bytes':
      if (!isUint8Array(value)) throw encodeError(codec, 'the value is not a Uint8Array');
      return value;
    case 'string':
      if (typeof value !== 'string') throw encodeError(codec, 'the value is not a string');
      if (!value.isWellFormed()) throw encodeError(codec, 'the value is not well-formed text');
      return value;
    case 'json':
    case 'msgpack':
      return encodeStructure(codec, value);
    default:
      throw invalid('the codec must be msgpack, json, string or bytes');
  }
}

/** Packs a value. `hasPath` says whether a refusal names the path of the loss. */
function pack(value: unknown, hasPath: boolean): Uint8Array {
  const needs = { hasForeignPart: false, hasLargeObject: false, hasNegativeZero: false };
  const found = findLossInMsgpack(value, needs);
  if (found !== null) throw refusalOf('msgpack', found, hasPath);
  if (needs.hasNegativeZero) return packDeep(value, packScalar);
  let packed: Uint8Array | undefined;
  try {
    packed = (needs.hasLargeObject ? largeObjectPackr : packr).pack(
      needs.hasForeignPart ? toOwnRealm(value) : value,
    );
    return packed;
  } finally {
    if (packed === undefined || packed.length > LARGE_BYTES) releaseBuffersSoon();
  }
}

/** Packs a part of a value for `packDeep`. The path of a loss would be too long to show. */
function packScalar(value: unknown): Uint8Array {
  return Object.is(value, -0) ? NEGATIVE_ZERO : Buffer.from(pack(value, false));
}

function packAtAnyDepth(value: unknown): Uint8Array {
  try {
    return pack(value, true);
  } catch (error) {
    if (!isStackOverflow(error)) throw error;
    return packDeep(value, packScalar);
  }
}

function unpackAtAnyDepth(bytes: Uint8Array): unknown {
  // msgpackr would rename that property.
  if (hasProtoProperty(bytes)) return unpackDeep(bytes, unpack);
  try {
    return unpack(bytes);
  } catch (error) {
    if (!isStackOverflow(error)) throw error;
    return unpackDeep(bytes, unpack);
  }
}

function stringify(value: unknown): string | undefined {
  if (value instanceof JsonText) return value.text;
  const found = findLossInJson(value);
  if (found === null) return JSON.stringify(value);
  if (found === 'unusual') return stringifyDeep(value);
  throw refusalOf('json', found);
}

/** Makes msgpackr drop its last input and its output buffer, which grows to four times a value and never shrinks. */
function releaseBuffersSoon(): void {
  if (isReleasing) return;
  isReleasing = true;
  setImmediate(() => {
    isReleasing = false;
    packr.useBuffer(Buffer.allocUnsafeSlow(PACK_BUFFER_BYTES));
    packr.unpack(packr.pack(null));
  });
}

function encodeStructure(codec: 'json' | 'msgpack', value: unknown): Content {
  let text: string | undefined;
  try {
    if (codec === 'msgpack') return packAtAnyDepth(value);
    text = stringify(value);
  } catch (cause) {
    if (cause instanceof RingkeepError) throw cause;
    throw encodeError(codec, 'the value cannot be encoded', cause);
  }
  if (text === undefined) throw encodeError(codec, 'the value has no JSON form');
  return text;
}

function decodeCounter(bytes: Uint8Array): number | bigint {
  const value = parseCounter(bytes);
  assert(value !== null, 'a stored counter consists of decimal digits');
  return narrowBigInt(value);
}

/**
 * Decodes the `bytes` of a stored value according to its codec `tag`, as found in the pages of `scan`.
 *
 * @throws RingkeepError INVALID_ARGUMENT (not_applied) if this version does not know the tag, or if the bytes
 * are not valid for that codec. The server has verified their checksum, so the bytes are exactly what was
 * stored.
 */
export function decodeValue(tag: number, bytes: Uint8Array): unknown {
  try {
    switch (tag) {
      case UNTAGGED:
      case CODEC_TAGS.bytes:
        return ownCopy(bytes);
      case CODEC_TAGS.string:
        return utf8.decode(bytes);
      case CODEC_COUNTER:
        return decodeCounter(bytes);
      case CODEC_TAGS.json:
        return parseJsonExactly(utf8.decode(bytes));
      case CODEC_TAGS.msgpack:
        if (bytes.length > LARGE_BYTES) releaseBuffersSoon();
        return unpackAtAnyDepth(bytes);
    }
  } catch (cause) {
    if (cause instanceof RingkeepError && tag === CODEC_TAGS.msgpack) throw cause;
    throw invalid(`the stored value cannot be decoded with codec ${tag}`, cause);
  }
  throw invalid(`the value was stored with codec ${tag}, which this client does not support`);
}

/**
 * Checks that an update, which decodes a stored value and encodes it again, would not damage it. Another program can
 * write MessagePack that JavaScript does not hold exactly.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkRewritable({
  codec,
  value,
}: {
  readonly codec: number;
  readonly value: Uint8Array;
}): void {
  const found = codec === CODEC_TAGS.msgpack ? describeLossInPacked(value) : null;
  if (found !== null)
    throw invalid(
      `update would damage the stored MessagePack, which has ${found}; to replace the value, use put`,
    );
}

/**
 * Returns whether the result of `decodeValue` may refer to `bytes`. The application shares msgpackr with the SDK, and
 * an extension that it has added there gets a view of the input. Only maps, arrays and extensions can contain one.
 */
export function mayKeepBytes(tag: number, bytes: Uint8Array): boolean {
  if (tag !== CODEC_TAGS.msgpack) return false;
  const type = bytes[0] ?? 0;
  return isContainerMarker(type) || (type >= 0xc7 && type <= 0xc9) || (type >= 0xd4 && type <= 0xd8);
}

/**
 * Decodes a value like `decodeValue`, but returns the raw bytes if decoding fails, because an undecodable
 * value must not end a watch or a history recording.
 */
export function decodeOrBytes(tag: number, bytes: Uint8Array): unknown {
  try {
    return decodeValue(tag, bytes);
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return ownCopy(bytes);
  }
}

/**
 * Decodes a value like `decodeOrBytes`, but rounds every number of JSON to a double. The entries of indexes are made from
 * these numbers. The result must never be stored, nor given to the application.
 */
export function decodeRounded(tag: number, bytes: Uint8Array): unknown {
  const text = tag === CODEC_TAGS.json ? textOf(bytes) : null;
  return text === null ? decodeOrBytes(tag, bytes) : parseJson(text);
}
