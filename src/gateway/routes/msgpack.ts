/**
 * Recognizes MessagePack that is safe to convert to JSON. The decoder also understands private extensions, with
 * which a megabyte can stand for gigabytes of JSON, and these cannot be switched off.
 * The formats are those of the MessagePack specification.
 */
import { asBuffer } from '../../common/bytes.ts';

/** The extensions that the SDK writes: `undefined`, and the standard timestamp. */
const KNOWN_EXTENSIONS = [0x00, 0xff];

/** For each marker from 0xc4 to 0xdf: the size of its length field, and the fixed number of bytes after that. */
// biome-ignore format: a row for each family
const FORMATS: readonly (readonly [lengthBytes: number, fixedBytes: number])[] = [
  [1, 0], [2, 0], [4, 0], // bin
  [1, 1], [2, 1], [4, 1], // ext
  [0, 4], [0, 8], // float
  [0, 1], [0, 2], [0, 4], [0, 8], [0, 1], [0, 2], [0, 4], [0, 8], // uint, int
  [0, 2], [0, 3], [0, 5], [0, 9], [0, 17], // fixext
  [1, 0], [2, 0], [4, 0], // str
  [0, 2], [0, 4], [0, 2], [0, 4], // array, map, whose items follow as values of their own
];

/** Returns whether `bytes` use no other extensions than the SDK's. It does not check that they are one value. */
export function isPlainMsgpack(bytes: Uint8Array): boolean {
  const buffer = asBuffer(bytes);
  for (let at = 0; at < buffer.length; ) {
    const marker = buffer[at++]!;
    if (marker >= 0xa0 && marker <= 0xbf) at += marker & 0x1f;
    if (marker === 0xc1) return false;
    const [lengthBytes, fixedBytes] = (marker >= 0xc4 && FORMATS[marker - 0xc4]) || [0, 0];
    if (at + lengthBytes + fixedBytes > buffer.length) return false;
    const isExtension = (marker >= 0xc7 && marker <= 0xc9) || (marker >= 0xd4 && marker <= 0xd8);
    if (isExtension && !KNOWN_EXTENSIONS.includes(buffer[at + lengthBytes]!)) return false;
    at += lengthBytes + fixedBytes + (lengthBytes === 0 ? 0 : buffer.readUIntBE(at, lengthBytes));
  }
  return true;
}
