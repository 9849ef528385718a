/**
 * The server side of a framed stream (dial/frames.ts). It has the interface of a gRPC call, so that
 * streams.ts can serve gRPC and framed streams with the same code.
 * INVARIANT: while reading is paused, nothing is decoded, and at most two chunks from the socket are
 * buffered here. TCP flow control holds back the sender.
 * INVARIANT: 'cancelled' is emitted exactly once, when the connection closes for any reason.
 */

import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { detached, ownCopy } from '../../common/bytes/bytes.ts';
import { type Method, methods } from '../codecs/index.ts';
import {
  FrameReader,
  KEEPALIVE_MS,
  Keepalive,
  PREFACES,
  type RecordWriter,
  reusedReadBuffer,
  SERVER_KEEPALIVE_MS,
  type StreamName,
  writeFrame,
} from '../dial/index.ts';
import { readInto } from './accepted-reads.ts';
import { PieceWriter } from './piece-writer.ts';
import { peerOf } from './port.ts';
import type { Call, Valve } from './streams.ts';

/**
 * A framed stream on the server, which emits 'data' for each message, 'records' (`OnRecords`) for each frame of
 * plain requests, and 'cancelled' at the end. Half-closed streams are not supported: a caller that closes its sending side is disconnected.
 */
export class FramedServerCall extends EventEmitter implements Call<unknown>, Valve, RecordWriter {
  readonly recordWriter: RecordWriter = this;
  readonly #socket: Socket;
  readonly #peer: string;
  readonly #method: Method<unknown, unknown>;
  readonly #keepalive: Keepalive;
  readonly #writer: PieceWriter;
  readonly #reader: FrameReader;
  /** True once the socket reads into the shared buffer. Until then, it emits 'data'. */
  #sharesBuffer = false;
  /** Frames that arrived while reading was paused, not yet decoded. */
  #heldFrames: { readonly bytes: Buffer; readonly hasRecords: boolean }[] = [];
  #isPaused = false;
  #hasEnded = false;

  /**
   * Takes over a paused socket from which the preface, the fixed string that opens a framed connection, has
   * been read.
   */
  constructor(name: StreamName, socket: Socket) {
    super();
    this.#socket = socket;
    this.#peer = peerOf(socket);
    this.#method = methods[name] as Method<unknown, unknown>;
    this.#keepalive = new Keepalive(socket, {
      // The server pings only if it has received something since it last sent, or if it has paused reading.
      // If the caller's bytes are being lost on the way, the caller thus receives nothing, times out and
      // notices the broken connection.
      shouldPing: (sinceSendMs, sinceReceiveMs) =>
        sinceSendMs >= KEEPALIVE_MS && (sinceReceiveMs < sinceSendMs || this.#isPaused),
      timeoutMs: 2 * SERVER_KEEPALIVE_MS,
      // Nothing is received from a caller while reading is paused, so it counts as alive as long as it
      // accepts the data sent to it.
      onTimeout: () =>
        this.#isPaused && socket.writableLength === 0 ? this.#keepalive.markReceived() : socket.destroy(),
    });
    const onProgress = (): void => {
      if (this.#isPaused) this.#keepalive.markReceived();
    };
    this.#writer = new PieceWriter(socket, onProgress);
    const onRecords = (bytes: Buffer, start: number, end: number): void => {
      if (!this.#isHolding()) return this.#emitRecords(bytes, start, end);
      this.#heldFrames.push({ bytes: ownCopy(bytes.subarray(start, end)), hasRecords: true });
    };
    this.#reader = new FrameReader(
      (bytes) => {
        if (this.#isHolding()) this.#heldFrames.push({ bytes: detached(bytes), hasRecords: false });
        else this.#decode(bytes);
      },
      () => this.#keepalive.ping(),
      name === 'session' ? onRecords : undefined,
    );
    socket.on('data', (chunk: Buffer) => {
      if (socket.readableLength === 0)
        this.#sharesBuffer ||= readInto(socket, reusedReadBuffer(), this.#onReusedBufferRead);
      this.#onChunk(chunk, chunk.length);
    });
    socket.once('end', () => socket.destroy()).once('close', () => this.emit('cancelled'));
    socket.write(PREFACES[name]);
    socket.resume();
  }

  #onChunk(chunk: Buffer, count: number): void {
    // After the server has ended the stream, incoming pings must not keep the connection alive.
    if (this.#hasEnded) return;
    this.#keepalive.markReceived();
    if (this.#reader.feed(chunk, 0, count) !== null) this.#socket.destroy();
  }

  readonly #onReusedBufferRead = (count: number): boolean => {
    const wasPaused = this.#isPaused;
    this.#onChunk(reusedReadBuffer(), count);
    return !wasPaused;
  };

  #isHolding(): boolean {
    return this.#isPaused || this.#heldFrames.length > 0;
  }

  getPeer(): string {
    return this.#peer;
  }

  write(message: unknown, onWritten: () => void): void {
    this.#keepalive.markSent();
    let bytes: Buffer;
    try {
      bytes = this.#method.responseSerialize(message);
    } catch {
      // As with gRPC, a message that cannot be encoded ends only its own stream.
      return void this.#socket.destroy();
    }
    // This may call `onWritten`, whose errors must not be taken for those of the stream.
    writeFrame(this.#socket, this.#writer, bytes, onWritten);
  }

  writeRecords(frames: Buffer, length: number, onWritten: () => void): void {
    this.#keepalive.markSent();
    this.#writer.write(frames, onWritten, length);
  }

  cork(): void {
    this.#socket.cork();
  }

  uncork(): void {
    this.#socket.uncork();
  }

  /**
   * Ends the stream, but keeps reading until the caller closes. Unread bytes would cause a TCP reset, which
   * could discard the final message.
   */
  end(): void {
    this.#hasEnded = true;
    this.#isPaused = false;
    this.#heldFrames = [];
    this.#writer.end();
    this.#socket.resume();
  }

  pauseReading(): void {
    if (this.#isPaused || this.#hasEnded) return;
    this.#isPaused = true;
    // With the shared buffer, reading stops at the next chunk, so that a disconnect before it is still noticed.
    if (!this.#sharesBuffer) this.#socket.pause();
  }

  resumeReading(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    // Deferred, so that messages buffered during the pause are not handled synchronously inside
    // `resumeReading`.
    queueMicrotask(() => {
      while (!this.#isPaused && this.#heldFrames.length > 0) {
        const { bytes, hasRecords } = this.#heldFrames.shift()!;
        if (hasRecords) this.#emitRecords(bytes, 0, bytes.length);
        else this.#decode(bytes);
      }
      if (!this.#isPaused) this.#socket.resume();
    });
  }

  #emitRecords(bytes: Buffer, start: number, end: number): void {
    if (!this.#socket.destroyed && !this.#hasEnded) this.emit('records', bytes, start, end);
  }

  #decode(bytes: Buffer): void {
    if (this.#socket.destroyed || this.#hasEnded) return;
    let message: unknown;
    try {
      message = this.#method.requestDeserialize(bytes);
    } catch {
      this.#socket.destroy();
      return;
    }
    this.emit('data', message);
  }
}
