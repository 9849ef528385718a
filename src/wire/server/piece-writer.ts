/**
 * Writes large buffers to a socket piece by piece. Node reports a write only when all of it is done, so a
 * caller that slowly reads one large reply would otherwise look like a caller that reads nothing.
 * INVARIANT: buffers are written in order, and the socket has a pending write until the last one is done.
 */
import type { Socket } from 'node:net';
import { writeAtOnce } from '../dial/index.ts';

/** The size of one piece. It crosses a link of 256 kbit/s within the server's timeout for a silent caller. */
const PIECE_BYTES = 256 * 1024;

/** Writes to one socket, and reports the progress of large writes. */
export class PieceWriter {
  readonly #socket: Socket;
  readonly #onProgress: () => void;
  /** The calls that wait for the buffer that is being written in pieces. Null if there is no such buffer. */
  #deferred: (() => void)[] | null = null;

  /** `onProgress` is called whenever the socket has accepted a buffer or a piece of one. */
  constructor(socket: Socket, onProgress: () => void) {
    this.#socket = socket;
    this.#onProgress = onProgress;
  }

  /** Writes the first `length` bytes after all earlier ones. Calls `onWritten` when they are written or the socket fails. */
  write(bytes: Buffer, onWritten: () => void, length = bytes.length): void {
    const written = this.#deferred === null ? writeAtOnce(this.#socket, bytes, length) : 0;
    if (written < length) return this.#writeLater(bytes.subarray(written, length), onWritten);
    this.#onProgress();
    onWritten();
  }

  #writeLater(bytes: Uint8Array, onWritten: () => void): void {
    if (this.#deferred !== null) return void this.#deferred.push(() => this.#writeLater(bytes, onWritten));
    if (bytes.length > PIECE_BYTES) {
      this.#deferred = [];
      return this.#writePieces(bytes, onWritten);
    }
    this.#socket.write(bytes, () => {
      this.#onProgress();
      onWritten();
    });
  }

  /** Closes the sending side of the socket after all earlier writes. */
  end(): void {
    if (this.#deferred === null) this.#socket.end();
    else this.#deferred.push(() => this.end());
  }

  #writePieces(rest: Uint8Array, onWritten: () => void): void {
    this.#socket.write(rest.subarray(0, PIECE_BYTES), (error) => {
      this.#onProgress();
      if (!error && rest.length > PIECE_BYTES)
        return this.#writePieces(rest.subarray(PIECE_BYTES), onWritten);
      const deferred = this.#deferred!;
      this.#deferred = null;
      for (const resume of deferred) resume();
      onWritten();
    });
  }
}
