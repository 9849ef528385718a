/** Text as editors and shells save it: with a byte order mark, or in UTF-16. */

const BYTE_ORDER_MARKS = [
  ['efbbbf', 'utf-8'],
  ['fffe0000', 'utf-32le'],
  ['0000feff', 'utf-32be'],
  ['fffe', 'utf-16le'],
  ['feff', 'utf-16be'],
] as const;

/** Returns the encoding that a byte order mark names; null without one. */
export function encodingFromBom(bytes: Uint8Array): string | null {
  const head = Buffer.from(bytes.subarray(0, 4)).toString('hex');
  return BYTE_ORDER_MARKS.find(([mark]) => head.startsWith(mark))?.[1] ?? null;
}

/** Returns the encoding that the first four bytes show, by a mark or by the zeroes of two Latin letters; else null. */
export function detectEncoding(bytes: Uint8Array): string | null {
  const zeroes = Array.from(bytes.subarray(0, 4), (byte) => (byte === 0 ? '0' : 'x')).join('');
  return encodingFromBom(bytes) ?? { x0x0: 'utf-16le', '0x0x': 'utf-16be' }[zeroes] ?? null;
}

/** Returns the text without its mark; null if it is neither UTF-8 nor UTF-16. */
export function decodeText(bytes: Uint8Array): string | null {
  try {
    return new TextDecoder(detectEncoding(bytes) ?? 'utf-8', { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}
