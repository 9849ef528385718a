/**
 * Writes to a TCP socket's descriptor directly. `socket.write` passes a small message through a stream and creates a native
 * request object for it, which costs about as much as the system call. Node.js has no public interface for the descriptor,
 * so nothing is written on a platform or runtime that does not show one.
 * INVARIANT: no bytes overtake those that were passed to `socket.write` earlier.
 */
import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';

/** Other runtimes imitate the socket's handle, but may buffer writes behind it. */
const HAS_DESCRIPTORS = !('bun' in process.versions || 'deno' in process.versions);

/** Returns the socket's non-blocking descriptor, or -1 if bytes must not be written to it now. */
function idleDescriptorOf(socket: Socket): number {
  if (!HAS_DESCRIPTORS || 'encrypted' in socket || socket.connecting || !socket.writable) return -1;
  if (socket.writableLength > 0 || socket.writableCorked > 0) return -1;
  return (socket as { _handle?: { fd?: number } | null })._handle?.fd ?? -1;
}

/**
 * Writes as much of the first `length` bytes as the kernel accepts without waiting, and returns how many that were. The caller
 * must pass the rest to `socket.write`, which also reports any error. `socket.bytesWritten` and the socket's idle timeout
 * do not notice these bytes.
 */
export function writeAtOnce(socket: Socket, bytes: Uint8Array, length: number): number {
  const descriptor = idleDescriptorOf(socket);
  if (descriptor < 0) return 0;
  try {
    return writeSync(descriptor, bytes, 0, length);
  } catch {
    return 0;
  }
}
