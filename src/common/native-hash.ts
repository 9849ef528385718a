/** xxHash64 by the native library, for values, which it sums ten times as fast as hash.ts. A file of its own, so that clients do without it. */
import { xxh64 } from '@node-rs/xxhash';

/** Returns xxHash64 (seed 0) of `bytes`, in [0, 2^64). */
export function hashBytes(bytes: Uint8Array): bigint {
  return xxh64(bytes);
}
