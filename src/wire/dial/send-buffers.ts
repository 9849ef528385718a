/**
 * Bounds the send buffers of the TLS connections that a process has accepted. Node.js encrypts all that a socket writes at a time
 * into one buffer, and keeps up to two such buffers until the connection closes. Without a bound, every idle client would hold as
 * much memory as its largest burst of replies needed.
 * INVARIANT: a bounded socket encrypts no more than its limit at a time.
 * INVARIANT: the open connections' limits exceed SMALL_BUFFER_BYTES by at most the budget, taken together.
 */
import type { Socket } from 'node:net';
import { TLS_SEND_BUFFER_BYTES_MAX } from '../../common/limits.ts';

/** Every connection may send this much at a time. Once encrypted, it fits into the 16 KiB that Node.js allocates in any case. */
export const SMALL_BUFFER_BYTES = 16_000;
/** No connection may send more at a time, so that a few of them cannot use up the budget. */
export const LARGE_BUFFER_BYTES = 256 * 1024;

interface Write {
  readonly chunk: Buffer | string;
  readonly encoding: BufferEncoding;
}

type OnWritten = (error?: Error | null) => void;

function bytesOf({ chunk, encoding }: Write): number {
  return typeof chunk === 'string' ? Buffer.byteLength(chunk, encoding) : chunk.length;
}

/** Regroups writes into pieces of `pieceBytes`. The last piece may be smaller. */
function* piecesOf(writes: readonly Write[], pieceBytes: number): Generator<Write[], undefined> {
  let piece: Write[] = [];
  let room = pieceBytes;
  for (const { chunk, encoding } of writes) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk;
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + room);
      piece.push({ chunk: part, encoding: 'buffer' as BufferEncoding });
      at += part.length;
      room -= part.length;
      if (room > 0) continue;
      yield piece;
      [piece, room] = [[], pieceBytes];
    }
  }
  if (piece.length > 0) yield piece;
}

/** A budget that connections share. */
export class SendBuffers {
  #freeBytes: number;

  constructor(budgetBytes: number) {
    this.#freeBytes = budgetBytes;
  }

  /**
   * Makes a socket send large writes in pieces, one after the other. Its writers notice no difference. The pieces grow as far as
   * the budget allows, and the socket's part of the budget becomes free when it closes.
   */
  bound(socket: Socket): void {
    let limit = SMALL_BUFFER_BYTES;
    socket.once('close', () => {
      this.#freeBytes += limit - SMALL_BUFFER_BYTES;
    });
    /** Raises the limit towards `bytes`, and returns whether it has reached them. */
    const fits = (bytes: number): boolean => {
      if (bytes <= limit || socket.destroyed) return true;
      const granted = Math.min(Math.min(bytes, LARGE_BUFFER_BYTES) - limit, this.#freeBytes);
      this.#freeBytes -= granted;
      limit += granted;
      return bytes <= limit;
    };
    const { _write: writeOne, _writev: writeMany } = socket;
    const writePieces = (pieces: Iterator<Write[], undefined>, onWritten: OnWritten): void => {
      const { value: piece } = pieces.next();
      if (piece === undefined) return onWritten();
      writeMany!.call(socket, piece, (error) => (error ? onWritten(error) : writePieces(pieces, onWritten)));
    };
    socket._write = (chunk, encoding, onWritten) => {
      if (fits(bytesOf({ chunk, encoding }))) writeOne.call(socket, chunk, encoding, onWritten);
      else writePieces(piecesOf([{ chunk, encoding }], limit), onWritten);
    };
    socket._writev = (writes, onWritten) => {
      if (fits(writes.reduce((sum, write) => sum + bytesOf(write), 0)))
        writeMany!.call(socket, writes, onWritten);
      else writePieces(piecesOf(writes, limit), onWritten);
    };
  }
}

/** The budget of this process, for all of its ports. */
export const sendBuffers = new SendBuffers(TLS_SEND_BUFFER_BYTES_MAX);
