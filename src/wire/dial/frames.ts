/**
 * Frames: the four streams of the schema on a bare TCP connection each, at the port of gRPC. The messages are gRPC's, without HTTP/2
 * around them, which costs more than a single put itself (docs/internals/protocol.md, "Frames"). This file has what both ends share.
 *
 *   caller   preface of the method, 24 bytes of ASCII | frames
 *   server   the same preface                         | frames
 *   frame    u32 BE length | message;  length 0xffffffff: no message, only a sign of life, which a server answers with one
 *
 * A preface is as long as that of HTTP/2 and ends like a request of HTTP/1, so a server that does not know it refuses at once.
 * INVARIANT: a frame holds at most twice the memory of what has arrived of it, and is refused beyond MESSAGE_BYTES_MAX.
 */
import type { Socket } from 'node:net';
import { RingkeepError } from '../../common/errors.ts';
import { MESSAGE_BYTES_MAX, SLOW_TICK_MS } from '../../common/limits.ts';
import { onSlowTick } from '../../common/slow-tick.ts';

/** By the method that they open. */
export const PREFACES = {
  session: 'RINGKEEP/1 SESSION  \r\n\r\n',
  subscribe: 'RINGKEEP/1 SUBSCRIBE\r\n\r\n',
  attach: 'RINGKEEP/1 ATTACH   \r\n\r\n',
  watch: 'RINGKEEP/1 WATCH    \r\n\r\n',
} as const;
export const PREFACE_BYTES = 24;

export type StreamName = keyof typeof PREFACES;

const HEADER_BYTES = 4;
const PING_LENGTH = 0xffff_ffff;
const PING_FRAME = Buffer.alloc(HEADER_BYTES, 0xff);

/** Returns a message with its header. */
export function encodeFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + message.length);
  frame.writeUInt32BE(message.length, 0);
  frame.set(message, HEADER_BYTES);
  return frame;
}

/** Cuts what arrives into messages. Each gets memory of its own, so the chunks may be used again. */
export class FrameReader {
  readonly #onMessage: (message: Buffer) => void;
  readonly #onPing: () => void;
  #headerLeft = HEADER_BYTES;
  #length = 0;
  #message: Buffer | null = null;
  #filled = 0;

  constructor(onMessage: (message: Buffer) => void, onPing = () => {}) {
    this.#onPing = onPing;
    this.#onMessage = onMessage;
  }

  /** Takes the bytes in `[at, end)`. Returns why the stream cannot go on, if it cannot. */
  feed(chunk: Buffer, at: number, end: number): RingkeepError | null {
    while (at < end) {
      if (this.#headerLeft > 0) {
        this.#length = this.#length * 256 + chunk[at++]!;
        if (--this.#headerLeft > 0) continue;
        if (this.#length === PING_LENGTH) {
          this.#reset();
          this.#onPing();
          continue;
        }
        if (this.#length > MESSAGE_BYTES_MAX)
          return new RingkeepError('MESSAGE_TOO_LARGE', `a message of ${this.#length} bytes`, 'unknown');
      }
      const count = Math.min(end - at, this.#length - this.#filled);
      const message = this.#reserve(this.#filled + count);
      this.#filled += chunk.copy(message, this.#filled, at, at + count);
      at += count;
      if (this.#filled < this.#length) break;
      this.#reset();
      this.#onMessage(message);
    }
    return null;
  }

  #reserve(bytes: number): Buffer {
    if (this.#message !== null && this.#message.length >= bytes) return this.#message;
    const larger = Buffer.allocUnsafe(Math.min(this.#length, 2 * bytes));
    this.#message?.copy(larger, 0, 0, this.#filled);
    this.#message = larger;
    return larger;
  }

  #reset(): void {
    this.#headerLeft = HEADER_BYTES;
    this.#length = 0;
    this.#message = null;
    this.#filled = 0;
  }
}

/** What one end makes of silence. */
export interface KeepaliveOptions {
  /** The other end is gone after so long, ms. */
  readonly timeoutMs: number;
  onTimeout(): void;
  /** Whether to give a sign of life now, after so long without having spoken, and without having heard, ms. */
  shouldPing(sinceSendMs: number, sinceReceiveMs: number): boolean;
}

/** Signs of life of one connection, until it closes. It counts pulses, not time: a stall of this process is held against nobody. */
export class Keepalive {
  readonly #socket: Socket;
  #sinceSendMs = 0;
  #sinceReceiveMs = 0;

  constructor(socket: Socket, { timeoutMs, onTimeout, shouldPing }: KeepaliveOptions) {
    this.#socket = socket;
    const stop = onSlowTick(() => {
      this.#sinceSendMs += SLOW_TICK_MS;
      this.#sinceReceiveMs += SLOW_TICK_MS;
      if (this.#sinceReceiveMs > timeoutMs) onTimeout();
      else if (shouldPing(this.#sinceSendMs, this.#sinceReceiveMs)) this.ping();
    });
    socket.once('close', stop);
  }

  /** Not behind bytes that have not left: these are as good. */
  ping(): void {
    if (!this.#socket.writable || this.#socket.writableLength > 0) return;
    this.#socket.write(PING_FRAME);
    this.markSent();
  }

  markSent(): void {
    this.#sinceSendMs = 0;
  }

  markReceived(): void {
    this.#sinceReceiveMs = 0;
  }
}
