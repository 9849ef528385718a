/**
 * The framed transport carries each of the four streaming methods of proto/ringkeep.proto on its own bare TCP
 * connection, on the gRPC port. It uses the same messages as gRPC but omits HTTP/2, whose overhead exceeds
 * the cost of a single put (docs/internals/protocol.md, "Frames"). This file contains the code that client
 * and server share. Each side begins with the preface, a fixed string that names the method.
 *
 *   caller   preface of the method, 24 bytes of ASCII | frames
 *   server   the same preface                         | frames
 *   frame    u32 BE length | message
 *
 * The length 0xffffffff marks a ping, which has no message. A server answers a ping with a ping.
 * A preface is as long as the HTTP/2 preface and ends like an HTTP/1 request, so a server that does not know
 * it refuses it immediately.
 * INVARIANT: the buffer of a partial frame is at most twice the size of the bytes received for it, and a
 * frame larger than MESSAGE_BYTES_MAX is refused.
 */
import type { Socket } from 'node:net';
import { RingkeepError } from '../../common/errors.ts';
import { MESSAGE_BYTES_MAX } from '../../common/limits.ts';
import { onSlowTick } from '../../common/slow-tick.ts';
import { SLOW_TICK_MS } from '../../common/ticks.ts';

/** The preface that opens a framed connection, by stream method. */
export const PREFACES = {
  session: 'RINGKEEP/1 SESSION  \r\n\r\n',
  subscribe: 'RINGKEEP/1 SUBSCRIBE\r\n\r\n',
  attach: 'RINGKEEP/1 ATTACH   \r\n\r\n',
  watch: 'RINGKEEP/1 WATCH    \r\n\r\n',
} as const;
export const PREFACE_BYTES = 24;

export type StreamName = keyof typeof PREFACES;

const HEADER_BYTES = 4;
/** A copy of a longer message would not fit into Node's buffer pool, and costs more than a second buffer. */
const COPIED_BYTES_MAX = 4_000;
const PING_LENGTH = 0xffff_ffff;
const PING_FRAME = Buffer.alloc(HEADER_BYTES, 0xff);

/** Returns the message prefixed with its 4-byte length. */
export function encodeFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + message.length);
  frame.writeUInt32BE(message.length, 0);
  frame.set(message, HEADER_BYTES);
  return frame;
}

/**
 * Writes a message as a frame through `writer`, which must lead to `socket`. A large message is not copied: its
 * length is a buffer of its own, and both leave in one system call.
 */
export function writeFrame(
  socket: Socket,
  writer: { write(bytes: Buffer, onWritten: () => void): unknown },
  message: Buffer,
  onWritten: () => void,
): void {
  if (message.length <= COPIED_BYTES_MAX) return void writer.write(encodeFrame(message), onWritten);
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUInt32BE(message.length, 0);
  socket.cork();
  writer.write(header, () => {});
  writer.write(message, onWritten);
  socket.uncork();
}

/**
 * Splits incoming bytes into messages. Each message is copied into its own buffer, so the caller may reuse
 * the chunks.
 */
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

  /** True if the body of a message has begun but is not complete. */
  get isInMessage(): boolean {
    return this.#headerLeft === 0;
  }

  /**
   * Consumes the bytes in `[at, end)` of a chunk. Returns an error if the stream cannot continue, otherwise
   * null.
   */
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
          return new RingkeepError(
            'MESSAGE_TOO_LARGE',
            `an incoming message of ${this.#length} bytes exceeds the size limit`,
            'unknown',
          );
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

/** When one side of a framed connection sends pings, and when it gives up on a silent peer. */
export interface KeepaliveOptions {
  /** The peer is considered dead after this many milliseconds without receiving anything. */
  readonly timeoutMs: number;
  onTimeout(): void;
  /**
   * Returns whether to send a ping now, given the milliseconds since the last send and since the last
   * receive.
   */
  shouldPing(sinceSendMs: number, sinceReceiveMs: number): boolean;
}

/**
 * Sends pings and detects a silent peer on one connection until it closes. It measures time by counting the
 * firings of a periodic timer (`onSlowTick`) instead of reading a clock, so that a stall of this process does
 * not time out the peer.
 */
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

  /**
   * Sends a ping, unless unsent bytes are queued on the socket: those show the peer that this side is alive
   * just as well.
   */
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
