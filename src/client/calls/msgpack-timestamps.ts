/**
 * Converts between dates and the timestamp extension of MessagePack, which has nanoseconds.
 * INVARIANT: a date that was read from a timestamp, and has not been changed, is written with the same nanoseconds.
 */

const NANOS_PER_MS = 1_000_000;
const UINT32_RANGE = 2 ** 32;
/** The type of the extension, -1, as a byte. */
export const TIMESTAMP_TYPE = 0xff;
/** The size of the longest timestamp, with its header. */
export const TIMESTAMP_BYTES_MAX = 15;

/** The nanoseconds of the timestamps that were more precise than the date that was read from them. */
const preciseTimes = new WeakMap<Date, { readonly ms: number; readonly nanos: number }>();

/** Returns the date of a timestamp whose data is the `length` bytes at `at`, or null if no date can hold it. */
export function readTimestamp(bytes: Buffer, at: number, length: number): Date | null {
  if (length === 1 && bytes[at] === 0xff) return new Date(Number.NaN);
  if (length === 4) return new Date(bytes.readUInt32BE(at) * 1_000);
  if (length !== 8 && length !== 12) return null;
  const head = bytes.readUInt32BE(at);
  const nanos = length === 8 ? head >>> 2 : head;
  const high = length === 8 ? head & 3 : bytes.readInt32BE(at + 4);
  const ms =
    (high * UINT32_RANGE + bytes.readUInt32BE(at + length - 4)) * 1_000 + Math.floor(nanos / NANOS_PER_MS);
  const date = new Date(ms);
  if (date.getTime() !== ms || nanos >= 1_000 * NANOS_PER_MS) return null;
  if (nanos % NANOS_PER_MS !== 0) preciseTimes.set(date, { ms, nanos });
  return date;
}

/** Writes the shortest timestamp of a date at `at`, with its header, and returns where it ends. */
export function writeTimestamp(bytes: Buffer, at: number, date: Date): number {
  const ms = date.getTime();
  // The specification has no invalid date. This form is that of msgpackr.
  if (Number.isNaN(ms)) return bytes.writeUIntBE(0xd4ffff, at, 3);
  const seconds = Math.floor(ms / 1_000);
  const precise = preciseTimes.get(date);
  const nanos = precise?.ms === ms ? precise.nanos : (ms - seconds * 1_000) * NANOS_PER_MS;
  const high = Math.floor(seconds / UINT32_RANGE);
  let end: number;
  if (high === 0 && nanos === 0) end = bytes.writeUInt16BE(0xd6ff, at);
  else if (high >= 0 && high < 4)
    end = bytes.writeUInt32BE(nanos * 4 + high, bytes.writeUInt16BE(0xd7ff, at));
  else end = bytes.writeInt32BE(high, bytes.writeUInt32BE(nanos, bytes.writeUIntBE(0xc70cff, at, 3)));
  return bytes.writeUInt32BE(seconds >>> 0, end);
}
