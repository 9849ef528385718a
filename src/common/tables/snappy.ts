/**
 * Unpacks Snappy (format_description.txt of that library) into memory of the caller. The libraries make a buffer for each block, and
 * making and freeing it is a fifth of a get that misses the cache.
 *
 *   element   a tag, whose low two bits say what follows:
 *             0  bytes as they are; the other bits are their number - 1, or 59 + how many bytes tell it
 *             1  a repetition of 4 + three bits bytes, from 11 bits back
 *             2, 3  one of 1 + six bits bytes, from u16 or u32 back
 */

function viewOf({ buffer, byteOffset, byteLength }: Buffer): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

/** `wide` so many bytes may go four at a time. */
function copy(
  source: DataView,
  from: number,
  target: DataView,
  to: number,
  bytes: number,
  wide: number,
): void {
  let done = 0;
  for (; done + 4 <= wide; done += 4) target.setInt32(to + done, source.getInt32(from + done, true), true);
  for (; done < bytes; done++) target.setUint8(to + done, source.getUint8(from + done));
}

/** Fills `into` from the elements that begin at `start`. Throws a RangeError unless they come to exactly its length. */
export function unsnap(packed: Buffer, start: number, into: Buffer): Buffer {
  const source = viewOf(packed);
  const target = viewOf(into);
  let to = 0;
  for (let at = start; at < packed.length; ) {
    const tag = packed[at++]!;
    const kind = tag & 3;
    let bytes = (tag >>> 2) + 1;
    if (kind === 0) {
      if (bytes > 60) {
        const width = bytes - 60;
        bytes = packed.readUIntLE(at, width) + 1;
        at += width;
      }
      copy(source, at, target, to, bytes, bytes);
      at += bytes;
    } else {
      let back = ((tag >>> 5) << 8) | packed[at]!;
      if (kind === 1) bytes = ((tag >>> 2) & 7) + 4;
      else back = kind === 2 ? source.getUint16(at, true) : source.getUint32(at, true);
      at += 1 << (kind - 1);
      copy(target, to - back, target, to, bytes, back < 4 ? 0 : bytes);
    }
    to += bytes;
  }
  if (to !== into.length) throw new RangeError(`${to} bytes were unpacked instead of ${into.length}`);
  return into;
}
