/** Compresses with Snappy, in its raw format. This is the only module that imports the native library. */
import { compressSync, uncompressSync } from 'snappy';

/** Copy the output into ordinary buffers, because the library's own buffers take twice as long to allocate and free. */
const OPTIONS = { copyOutputData: true };

/** Returns the compressed bytes, which can be longer than the original ones. */
export function compress(bytes: Uint8Array): Buffer {
  return compressSync(bytes, OPTIONS);
}

/** Reverses `compress`. Throws if the bytes are not in Snappy's format. */
export function decompress(bytes: Uint8Array): Buffer {
  return uncompressSync(bytes, OPTIONS) as Buffer;
}
