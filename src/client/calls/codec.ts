/**
 * Keys and values to bytes and back. The servers keep a value as opaque bytes plus the tag of the codec that made
 * them; a value is read by its stored tag, whatever codec the reader prefers. Tags are part of the wire
 * contract:
 *
 *   tag 0  untagged (clients in other languages): read as bytes
 *   tag 1  bytes     the bytes themselves
 *   tag 2  string    UTF-8
 *   tag 3  json      UTF-8 of JSON.stringify
 *   tag 5  counter   decimal digits of a 64-bit integer, made by the servers: a number, or beyond its exact ones a bigint
 *   tag 4  msgpack   MessagePack without extensions private to a library; a property named `__proto__` comes
 *                    back as `__proto_`, so that stored bytes cannot replace a prototype
 *
 * INVARIANT: what msgpack has taken reads back equal, or as the neighbour that docs/CLIENT.md names (a Uint8Array as a Buffer,
 * a small bigint as a number): what would silently become something else is refused before it is packed.
 * INVARIANT: encoded bytes share no memory with the caller's value or with an encoder's buffer.
 */

import { isUint8Array } from 'node:util/types';
import { Packr } from 'msgpackr';
import { assert, RingkeepError } from '../../common/errors.ts';
import { KEY_BYTES_MAX, KEY_BYTES_MIN } from '../../common/limits.ts';
import { CODEC_COUNTER, narrowBigInt, parseCounter } from '../../common/text.ts';
import { invalid } from './invalid.ts';
import { copyBytes, isBytesOrDate, isForeign, isPlain, toOwnRealm } from './realms.ts';

/** A key as its caller writes it; text is UTF-8. */
export type Key = string | Uint8Array;

/** Codecs by name. `msgpack` is the default. */
export type CodecName = 'msgpack' | 'json' | 'string' | 'bytes';

/** Wire tags of the codecs. */
export const CODEC_TAGS: Readonly<Record<CodecName, number>> = { bytes: 1, string: 2, json: 3, msgpack: 4 };

const UNTAGGED = 0;

// Without these options msgpackr writes a private record extension, decoded binaries alias their input, and a property
// `toJSON` is called. Typed as `object`, since the package's types do not know `auto`: numbers while they are exact,
// else bigint.
const PACKR_OPTIONS: object = {
  useRecords: false,
  copyBuffers: true,
  int64AsType: 'auto',
  moreTypes: false,
  useToJSON: false,
  // With references a few bytes stand for a value that holds itself, or for gigabytes.
  structuredClone: false,
};
const packr = new Packr(PACKR_OPTIONS);
// Fatal, so that broken text is an error and not a value nobody stored; a leading U+FEFF belongs to the text.
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Valid JSON that the codec `json` stores as it is. For the command line; the package does not export it. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Returns a copy of bytes that are a view of something larger, such as a message, which would be kept with them. */
export function detachBytes(bytes: Uint8Array): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes);
}

/** Returns whether `name` is a codec. */
export function isCodecName(name: unknown): name is CodecName {
  return typeof name === 'string' && Object.hasOwn(CODEC_TAGS, name);
}

function encodeError(codec: CodecName, reason: string, cause?: unknown): RingkeepError {
  return invalid(`codec ${codec}: ${reason}`, cause);
}

/** Returns the bytes of a key, a copy if it was given as bytes. */
export function encodeKey(key: Key): Uint8Array {
  let bytes: Uint8Array;
  if (typeof key === 'string') {
    // UTF-8 has no form for these: different keys would become the same one.
    if (!isWellFormed(key)) throw invalid('the key is not well-formed text');
    bytes = Buffer.from(key, 'utf8');
  } else if (isUint8Array(key)) bytes = copyBytes(key);
  else throw invalid('a key must be a string or a Uint8Array');
  if (bytes.length < KEY_BYTES_MIN || bytes.length > KEY_BYTES_MAX) {
    const text = `the key has ${bytes.length} bytes; ${KEY_BYTES_MIN} to ${KEY_BYTES_MAX} are allowed`;
    throw new RingkeepError('KEY_TOO_LARGE', text);
  }
  return bytes;
}

/**
 * Encodes a `value`, as a put in a keyspace with this codec does.
 *
 * @throws RingkeepError INVALID_ARGUMENT (not_applied) if the codec cannot carry the value; for `msgpack` the
 * message has the path of the part that it cannot. `undefined` is refused by every codec, since it would read
 * like an absent key; inside a value msgpack keeps it.
 */
export function encodeValue(codec: CodecName, value: unknown): Uint8Array {
  if (value === undefined) throw encodeError(codec, 'undefined cannot be stored; delete the key instead');
  switch (codec) {
    case 'bytes':
      if (!isUint8Array(value)) throw encodeError(codec, 'the value is not a Uint8Array');
      return copyBytes(value);
    case 'string':
      if (typeof value !== 'string') throw encodeError(codec, 'the value is not a string');
      if (!isWellFormed(value)) throw encodeError(codec, 'the value is not well-formed text');
      return Buffer.from(value, 'utf8');
    case 'json':
    case 'msgpack':
      return encodeStructure(codec, value);
  }
}

/** A value inside a value that msgpack would change, and the way to it from the outermost one. */
interface Violation {
  readonly description: string;
  readonly path: string;
}

/** Whether UTF-8 has a form for `text`. Known to Node 20, not yet to the language version that is compiled for; far cheaper than a pattern. */
export function isWellFormed(text: string): boolean {
  return (text as string & { isWellFormed(): boolean }).isWellFormed();
}

/** What else a search for offences has met. */
interface WalkState {
  anotherRealm: boolean;
}

function prefixPath(key: string, violation: Violation): Violation {
  return { description: violation.description, path: `${key}${violation.path}` };
}

/** Returns the first part of `value` that would be read back as something else, or null if all of it is kept. */
function findViolation(value: unknown, state: WalkState): Violation | null {
  switch (typeof value) {
    case 'string':
      return isWellFormed(value) ? null : { description: 'text with a lone surrogate', path: '' };
    case 'function':
    case 'symbol':
      return { description: `a ${typeof value}`, path: '' };
    case 'object':
      return value === null ? null : findViolationInObject(value, state);
    default:
      return null;
  }
}

function findViolationInObject(value: object, state: WalkState): Violation | null {
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      const violation = findViolation(value[index], state);
      if (violation !== null) return prefixPath(`[${index}]`, violation);
    }
    return null;
  }
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (!isPlain(prototype)) {
    if (isBytesOrDate(value)) {
      state.anotherRealm ||= isForeign(value);
      return null;
    }
    const name = (value.constructor as { name?: unknown } | undefined)?.name;
    return { description: `an object of class ${String(name || 'without a name')}`, path: '' };
  }
  for (const key of Object.keys(value)) {
    const violation = isWellFormed(key)
      ? findViolation((value as Record<string, unknown>)[key], state)
      : { description: 'a name with a lone surrogate', path: '' };
    if (violation !== null)
      return prefixPath(
        /^[\p{L}_$][\p{L}\d_$]*$/u.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`,
        violation,
      );
  }
  return null;
}

function pack(value: unknown): Uint8Array {
  const state = { anotherRealm: false };
  const violation = findViolation(value, state);
  if (violation !== null) {
    throw encodeError('msgpack', `${violation.description} cannot be stored (at value${violation.path})`);
  }
  // Packed output is a view on a shared slab; `Buffer.from` copies it.
  return Buffer.from(packr.pack(state.anotherRealm ? toOwnRealm(value) : value));
}

function encodeStructure(codec: 'json' | 'msgpack', value: unknown): Uint8Array {
  let text: string | undefined;
  try {
    if (codec === 'msgpack') return pack(value);
    text = value instanceof JsonText ? value.text : JSON.stringify(value);
  } catch (cause) {
    if (cause instanceof RingkeepError) throw cause;
    throw encodeError(codec, 'the value cannot be encoded', cause);
  }
  if (text === undefined) throw encodeError(codec, 'the value has no JSON form');
  return Buffer.from(text, 'utf8');
}

function decodeCounter(bytes: Uint8Array): number | bigint {
  const value = parseCounter(bytes);
  assert(value !== null, 'a counter is shown as digits');
  return narrowBigInt(value);
}

/**
 * Decodes `bytes` of a stored value by the `tag` of their codec, as pages of `scan` have them.
 *
 * @throws RingkeepError INVALID_ARGUMENT (not_applied) for a tag that this version does not know, or bytes
 * that are not what the tag says; the server has verified their checksum, so they are what was stored.
 */
export function decodeValue(tag: number, bytes: Uint8Array): unknown {
  try {
    switch (tag) {
      case UNTAGGED:
      case CODEC_TAGS.bytes:
        return detachBytes(bytes);
      case CODEC_TAGS.string:
        return utf8.decode(bytes);
      case CODEC_COUNTER:
        return decodeCounter(bytes);
      case CODEC_TAGS.json:
        return JSON.parse(utf8.decode(bytes)) as unknown;
      case CODEC_TAGS.msgpack:
        return packr.unpack(bytes) as unknown;
    }
  } catch (cause) {
    throw invalid(`the stored value cannot be decoded with codec ${tag}`, cause);
  }
  throw invalid(`the value was stored with codec ${tag}, which this client does not support`);
}

/** As `decodeValue`, but returns the bytes of what it cannot decode: a watch or a history must not end at such a value. */
export function decodeOrBytes(tag: number, bytes: Uint8Array): unknown {
  try {
    return decodeValue(tag, bytes);
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return bytes;
  }
}

/** Returns the parts of a token of a session or a watch, which is base64url of a msgpack array; none if it is no such thing. */
export function decodeToken(token: string): unknown[] {
  try {
    const parts = decodeValue(CODEC_TAGS.msgpack, Buffer.from(token, 'base64url'));
    return Array.isArray(parts) ? parts : [];
  } catch {
    return [];
  }
}
