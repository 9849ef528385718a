/**
 * Finds the boundaries of MessagePack's tokens without decoding them. A token is a scalar, or the header of an array or a
 * map, whose items follow as tokens of their own. The formats are those of the MessagePack specification.
 */

/** For each marker from 0xc4 to 0xdf: the size of its length field, and the fixed number of bytes after that. */
// biome-ignore format: a row for each family
const FORMATS: readonly (readonly [lengthBytes: number, fixedBytes: number])[] = [
  [1, 0], [2, 0], [4, 0], // bin
  [1, 1], [2, 1], [4, 1], // ext
  [0, 4], [0, 8], // float
  [0, 1], [0, 2], [0, 4], [0, 8], [0, 1], [0, 2], [0, 4], [0, 8], // uint, int
  [0, 2], [0, 3], [0, 5], [0, 9], [0, 17], // fixext
  [1, 0], [2, 0], [4, 0], // str
  [0, 2], [0, 4], [0, 2], [0, 4], // array, map
];

/** Returns where the token at `at` ends. That is beyond the buffer if the token is cut off. */
export function endOfToken(buffer: Buffer, at: number): number {
  const marker = buffer[at] ?? 0;
  if (marker >= 0xa0 && marker <= 0xbf) return at + 1 + (marker & 0x1f);
  if (marker < 0xc4 || marker > 0xdf) return at + 1;
  const [lengthBytes, fixedBytes] = FORMATS[marker - 0xc4]!;
  const end = at + 1 + lengthBytes + fixedBytes;
  return lengthBytes === 0 || end > buffer.length ? end : end + buffer.readUIntBE(at + 1, lengthBytes);
}

/** Returns whether a marker begins a map. */
export function isMapMarker(marker: number): boolean {
  return (marker >= 0x80 && marker <= 0x8f) || marker === 0xde || marker === 0xdf;
}

/** Returns whether a marker begins a map or an array. */
export function isContainerMarker(marker: number): boolean {
  return (marker >= 0x80 && marker <= 0x9f) || (marker >= 0xdc && marker <= 0xdf);
}

/** Returns how many items follow the complete token at `at`, counting the names in a map, or -1 for a scalar. */
export function itemsAfter(buffer: Buffer, at: number): number {
  const marker = buffer[at]!;
  const itemsPerEntry = isMapMarker(marker) ? 2 : 1;
  if (marker >= 0x80 && marker <= 0x9f) return itemsPerEntry * (marker & 0x0f);
  if (marker < 0xdc || marker > 0xdf) return -1;
  return itemsPerEntry * buffer.readUIntBE(at + 1, marker % 2 === 0 ? 2 : 4);
}
