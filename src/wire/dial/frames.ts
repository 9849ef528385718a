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
import { MESSAGE_BYTES_MAX, PULSE_MS } from '../../common/limits.ts';
import { onPulse } from '../../common/pulse.ts';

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
const NO_MESSAGE = 0xffff_ffff;
const SIGN_OF_LIFE = Buffer.alloc(HEADER_BYTES, 0xff);

/** Returns a message with its header. */
export function frameOf(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + message.length);
  frame.writeUInt32BE(message.length, 0);
  frame.set(message, HEADER_BYTES);
  return frame;
}

/** Cuts what arrives into messages. Each gets memory of its own, so the chunks may be used again. */
export class FrameReader {
  readonly #onMessage: (message: Buffer) => void;
  readonly #onSign: () => void;
  #headerLeft = HEADER_BYTES;
  #length = 0;
  #message: Buffer | null = null;
  #filled = 0;

  constructor(onMessage: (message: Buffer) => void, onSign = () => {}) {
    this.#onSign = onSign;
    this.#onMessage = onMessage;
  }

  /** Takes the bytes in `[at, end)`. Returns why the stream cannot go on, if it cannot. */
  take(chunk: Buffer, at: number, end: number): RingkeepError | null {
    while (at < end) {
      if (this.#headerLeft > 0) {
        this.#length = this.#length * 256 + chunk[at++]!;
        if (--this.#headerLeft > 0) continue;
        if (this.#length === NO_MESSAGE) {
          this.#reset();
          this.#onSign();
          continue;
        }
        if (this.#length > MESSAGE_BYTES_MAX)
          return new RingkeepError('MESSAGE_TOO_LARGE', `a message of ${this.#length} bytes`, 'unknown');
      }
      const count = Math.min(end - at, this.#length - this.#filled);
      const message = this.#roomFor(this.#filled + count);
      this.#filled += chunk.copy(message, this.#filled, at, at + count);
      at += count;
      if (this.#filled < this.#length) break;
      this.#reset();
      this.#onMessage(message);
    }
    return null;
  }

  #roomFor(bytes: number): Buffer {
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
export interface LivenessRules {
  /** The other end is gone after so long, ms. */
  readonly silenceMs: number;
  gone(): void;
  /** Whether to give a sign of life now, after so long without having spoken, and without having heard, ms. */
  speaks(muteMs: number, deafMs: number): boolean;
}

/** Signs of life of one connection, until it closes. It counts pulses, not time: a stall of this process is held against nobody. */
export class Liveness {
  readonly #socket: Socket;
  #muteMs = 0;
  #deafMs = 0;

  constructor(socket: Socket, { silenceMs, gone, speaks }: LivenessRules) {
    this.#socket = socket;
    const stop = onPulse(() => {
      this.#muteMs += PULSE_MS;
      this.#deafMs += PULSE_MS;
      if (this.#deafMs > silenceMs) gone();
      else if (speaks(this.#muteMs, this.#deafMs)) this.giveSign();
    });
    socket.once('close', stop);
  }

  /** Not behind bytes that have not left: these are as good. */
  giveSign(): void {
    if (!this.#socket.writable || this.#socket.writableLength > 0) return;
    this.#socket.write(SIGN_OF_LIFE);
    this.spoke();
  }

  spoke(): void {
    this.#muteMs = 0;
  }

  heard(): void {
    this.#deafMs = 0;
  }
}
