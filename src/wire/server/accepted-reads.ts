/**
 * Lets an accepted socket read into a reused buffer, as the option `onread` does for a dialed one. Without that, Node.js
 * allocates a buffer and schedules a tick for each read, which is about a fifth of a server's cost for a small message.
 * Node.js has no public interface for this, so this file sets the two fields that `onread` sets. It finds them by
 * looking at a socket that was created with the option, and does nothing on a runtime that works differently.
 */
import { Socket, type SocketConstructorOpts } from 'node:net';

type Internals = Record<symbol, unknown> & { _handle?: { useUserBuffer?(buffer: Buffer): void } | null };

/** Receives the number of bytes that were read. Returns false to stop reading until `socket.resume()`. */
type OnRead = (count: number) => boolean;

/** Returns the keys under which a socket keeps the buffer and the callback of `onread`, or null if there are none. */
function findFields(): { readonly buffer: symbol; readonly callback: symbol } | null {
  const onread = { buffer: Buffer.alloc(1), callback: () => true };
  const probe = new Socket({ onread } as SocketConstructorOpts) as unknown as Internals;
  const keyOf = (value: unknown) => Object.getOwnPropertySymbols(probe).find((key) => probe[key] === value);
  const buffer = keyOf(onread.buffer);
  const callback = keyOf(onread.callback);
  return buffer === undefined || callback === undefined ? null : { buffer, callback };
}

const FIELDS = findFields();

/**
 * Makes all further reads of a TCP or TLS socket go to the start of `buffer`, instead of being emitted as 'data'. The
 * socket must have no buffered data. Returns false, and changes nothing, if the runtime does not allow it.
 */
export function readInto(socket: Socket, buffer: Buffer, onRead: OnRead): boolean {
  const internals = socket as unknown as Internals;
  if (FIELDS === null || typeof internals._handle?.useUserBuffer !== 'function') return false;
  internals[FIELDS.buffer] = buffer;
  internals[FIELDS.callback] = onRead;
  internals._handle.useUserBuffer(buffer);
  return true;
}
