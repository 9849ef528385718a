/**
 * The server's end of a stream of frames (dial/frames.ts), in the shape of a call of gRPC, so that streams.ts serves both alike.
 * INVARIANT: behind a closed gate nothing is decoded, and at most the rest of one chunk waits here; TCP holds the sender back.
 * INVARIANT: 'cancelled' is emitted once, when the connection is closed, however it ended.
 */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { KEEPALIVE_MS, SERVER_KEEPALIVE_MS } from '../../common/limits.ts';
import { type Method, methods } from '../codecs/index.ts';
import { encodeFrame, FrameReader, Keepalive, PREFACES, type StreamName } from '../dial/index.ts';
import { peerOf } from './port.ts';
import type { Call, Gate } from './streams.ts';

/** Emits 'data' with each message, and 'cancelled'. A caller that stops writing has gone: there is no half-closed stream. */
export class FramedServerCall extends EventEmitter implements Call<unknown>, Gate {
  readonly #socket: Socket;
  readonly #peer: string;
  readonly #method: Method<unknown, unknown>;
  readonly #keepalive: Keepalive;
  /** Messages that have come behind the closed gate. */
  #held: Buffer[] = [];
  #isPaused = false;
  #hasEnded = false;

  /** Takes over a paused connection whose preface has been read. */
  constructor(name: StreamName, socket: Socket) {
    super();
    this.#socket = socket;
    this.#peer = peerOf(socket);
    this.#method = methods[name] as Method<unknown, unknown>;
    this.#keepalive = new Keepalive(socket, {
      // Only for a caller that gets through, or is not read: one whose bytes are lost has to notice.
      shouldPing: (sinceSendMs, sinceReceiveMs) =>
        sinceSendMs >= KEEPALIVE_MS && (sinceReceiveMs < sinceSendMs || this.#isPaused),
      timeoutMs: 2 * SERVER_KEEPALIVE_MS,
      // Who is not read cannot be heard: then it lives as long as it takes what it is sent.
      onTimeout: () =>
        this.#isPaused && socket.writableLength === 0 ? this.#keepalive.markReceived() : socket.destroy(),
    });
    const reader = new FrameReader(
      (bytes) => {
        if (this.#isPaused || this.#held.length > 0) this.#held.push(bytes);
        else this.#decode(bytes);
      },
      () => this.#keepalive.ping(),
    );
    socket.on('data', (chunk: Buffer) => {
      // After the last word, signs of life keep no connection.
      if (this.#hasEnded) return;
      this.#keepalive.markReceived();
      if (reader.feed(chunk, 0, chunk.length) !== null) socket.destroy();
    });
    socket.once('end', () => socket.destroy()).once('close', () => this.emit('cancelled'));
    socket.write(PREFACES[name]);
    socket.resume();
  }

  getPeer(): string {
    return this.#peer;
  }

  write(message: unknown, onWritten: () => void): void {
    this.#keepalive.markSent();
    try {
      this.#socket.write(encodeFrame(this.#method.responseSerialize(message)), () => {
        if (this.#isPaused) this.#keepalive.markReceived();
        onWritten();
      });
    } catch {
      // As with gRPC, a message that cannot be encoded ends its stream alone.
      this.#socket.destroy();
    }
  }

  /** Goes on reading until the caller closes: bytes left unread would reset the connection, and take the last word with it. */
  end(): void {
    this.#hasEnded = true;
    this.#isPaused = false;
    this.#held = [];
    this.#socket.end().resume();
  }

  close(): void {
    if (this.#isPaused || this.#hasEnded) return;
    this.#isPaused = true;
    this.#socket.pause();
  }

  open(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    // A message that waits would otherwise be handled inside the call that opened the gate.
    queueMicrotask(() => {
      while (!this.#isPaused && this.#held.length > 0) this.#decode(this.#held.shift()!);
      if (!this.#isPaused) this.#socket.resume();
    });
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
