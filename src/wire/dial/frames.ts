/**
 * The framed transport carries each of the four streaming methods of proto/ringkeep.proto on its own bare TCP
 * connection, on the gRPC port. It uses the same messages as gRPC but omits HTTP/2, whose overhead exceeds
 * the cost of a single put (docs/internals/protocol.md, "Frames"). This file contains the code that client
 * and server share. Each side begins with the preface, a fixed string that names the method.
 *
 *   caller   preface of the method, 24 bytes of ASCII | frames
 *   server   the same preface                         | frames
 *   frame    u32 BE length | message
 *            u32 BE 0x80000000 + length | records, one after the other
 *
 * Only request streams (protocol/plain-requests.ts and plain-replies.ts) and replication streams (turn-records.ts)
 * have frames of records, and only after their handshake.
 * The length 0xffffffff marks a ping, which has no message. A server answers a ping with a ping.
 * A preface is as long as the HTTP/2 preface and ends like an HTTP/1 request, so a server that does not know
 * it refuses it immediately.
 * INVARIANT: the buffer of a partial frame is at most twice the size of the bytes received for it, and a
 * frame larger than MESSAGE_BYTES_MAX is refused.
 */
import type { Socket } from 'node:net';
import { copyBytes } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { MESSAGE_BYTES_MAX } from '../../common/limits.ts';
import { onSlowTick } from '../../common/time/slow-tick.ts';
import { SLOW_TICK_MS } from '../../common/time/ticks.ts';
import { IDLE_AFTER_MS, IDLE_KEEPALIVE_MS, KEEPALIVE_MS } from './intervals.ts';

/** The preface that opens a framed connection, by stream method. */
export const PREFACES = {
  session: 'RINGKEEP/1 SESSION  \r\n\r\n',
  subscribe: 'RINGKEEP/1 SUBSCRIBE\r\n\r\n',
  attach: 'RINGKEEP/1 ATTACH   \r\n\r\n',
  watch: 'RINGKEEP/1 WATCH    \r\n\r\n',
} as const;
export const PREFACE_BYTES = 24;

export type StreamName = keyof typeof PREFACES;

/** The size of the length that precedes each frame. */
export const FRAME_HEADER_BYTES = 4;
/** A copy of a longer message would not fit into Node's buffer pool, and costs more than a second buffer. */
const COPIED_BYTES_MAX = 4_000;
/** The header of a ping, as a signed integer. */
const PING_HEADER = -1;
const LENGTH_MASK = 0x7fff_ffff;
const PING_FRAME = Buffer.alloc(FRAME_HEADER_BYTES, 0xff);

/** Returns the message prefixed with its 4-byte length. */
export function encodeFrame(message: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + message.length);
  frame.writeUInt32BE(message.length, 0);
  frame.set(message, FRAME_HEADER_BYTES);
  return frame;
}

/** Writes the header of a frame that has `length` bytes of records. */
export function writeRecordsHeader(bytes: Buffer, at: number, length: number): void {
  bytes[at] = 0x80 | (length >>> 24);
  bytes[at + 1] = length >>> 16;
  bytes[at + 2] = length >>> 8;
  bytes[at + 3] = length;
}

/** The sending side of a framed connection, as far as it differs from that of a gRPC call. */
export interface RecordWriter {
  /** Writes the first `length` bytes, which are whole frames of records. They must not change until `onWritten` is called. */
  writeRecords(frames: Buffer, length: number, onWritten: () => void): void;
  /** Holds back all writes until `uncork`, so that they leave in one system call. */
  cork(): void;
  uncork(): void;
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
  const header = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
  header.writeUInt32BE(message.length, 0);
  socket.cork();
  writer.write(header, () => {});
  writer.write(message, onWritten);
  socket.uncork();
}

const READ_BUFFER_BYTES = 256 * 1024;
let readBuffer: Buffer | undefined;

/** Returns the buffer into which all framed connections read. `FrameReader` is done with it before the next read. */
export function reusedReadBuffer(): Buffer {
  readBuffer ??= Buffer.allocUnsafeSlow(READ_BUFFER_BYTES);
  return readBuffer;
}

/** Receives the records in `[start, end)`. The bytes are valid only during the call, which may modify them. */
export type OnRecords = (bytes: Buffer, start: number, end: number) => void;

/**
 * Splits incoming bytes into frames. Each message is copied into its own buffer, so the caller may reuse the chunks.
 * Records are passed on in place, unless their frame is spread over several chunks.
 */
export class FrameReader {
  readonly #onMessage: (message: Buffer) => void;
  readonly #onPing: () => void;
  readonly #onRecords: OnRecords | undefined;
  #headerLeft = FRAME_HEADER_BYTES;
  /** The header as a signed integer, which is negative for records. */
  #header = 0;
  #body: Buffer | null = null;
  #filled = 0;

  /** Without `onRecords`, a frame of records is refused. */
  constructor(onMessage: (message: Buffer) => void, onPing = () => {}, onRecords?: OnRecords) {
    this.#onPing = onPing;
    this.#onMessage = onMessage;
    this.#onRecords = onRecords;
  }

  /** True if the body of a frame has begun but is not complete. */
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
        this.#header = (this.#header << 8) | chunk[at++]!;
        if (--this.#headerLeft > 0) continue;
        if (this.#header === PING_HEADER) {
          this.#reset();
          this.#onPing();
          continue;
        }
        const claimed = this.#onRecords === undefined ? this.#header >>> 0 : this.#header & LENGTH_MASK;
        if (claimed > MESSAGE_BYTES_MAX)
          return new RingkeepError(
            'MESSAGE_TOO_LARGE',
            `an incoming message of ${claimed} bytes exceeds the size limit`,
            'unknown',
          );
      }
      const hasRecords = this.#header < 0;
      const length = this.#header & LENGTH_MASK;
      const start = at;
      at = Math.min(end, start + length - this.#filled);
      if (hasRecords && at - start === length) {
        this.#reset();
        this.#onRecords!(chunk, start, at);
        continue;
      }
      const body = this.#reserve(this.#filled + at - start, length);
      this.#filled = copyBytes(chunk, start, at, body, this.#filled);
      if (this.#filled < length) break;
      this.#reset();
      if (hasRecords) this.#onRecords!(body, 0, length);
      else this.#onMessage(body);
    }
    return null;
  }

  #reserve(bytes: number, frameBytes: number): Buffer {
    if (this.#body !== null && this.#body.length >= bytes) return this.#body;
    // The rest of a frame may take long to arrive, and a view of Node's pool would keep a whole slab until then.
    const larger =
      bytes === frameBytes
        ? Buffer.allocUnsafe(bytes)
        : Buffer.allocUnsafeSlow(Math.min(frameBytes, 2 * bytes));
    this.#body?.copy(larger, 0, 0, this.#filled);
    this.#body = larger;
    return larger;
  }

  #reset(): void {
    this.#headerLeft = FRAME_HEADER_BYTES;
    this.#header = 0;
    this.#body = null;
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
  /**
   * Returns true if the caller awaits nothing. Once that has lasted IDLE_AFTER_MS, a ping is sent only every
   * IDLE_KEEPALIVE_MS, and the timeout is twice that interval.
   */
  readonly isIdle?: (() => boolean) | undefined;
}

/** The part of a socket that a `Keepalive` uses. */
interface PingedSocket extends Readonly<Pick<Socket, 'writable' | 'writableLength'>> {
  write(bytes: Buffer): unknown;
  once(event: 'close', listener: () => void): unknown;
}

/**
 * Sends pings and detects a silent peer on one connection until it closes. It measures time by counting the
 * firings of a periodic timer (`onSlowTick`) instead of reading a clock, so that a stall of this process does
 * not time out the peer.
 */
export class Keepalive {
  readonly #socket: PingedSocket;
  #sinceSendMs = 0;
  #sinceReceiveMs = 0;

  constructor(socket: PingedSocket, { timeoutMs, onTimeout, shouldPing, isIdle }: KeepaliveOptions) {
    this.#socket = socket;
    let idleMs = 0;
    const stop = onSlowTick(() => {
      const wasIdle = idleMs >= IDLE_AFTER_MS;
      idleMs = isIdle?.() ? idleMs + SLOW_TICK_MS : 0;
      // The silence of an idle period is expected. When that ends, the peer gets a ping and the usual time to answer it.
      if (wasIdle && idleMs === 0) this.#sinceReceiveMs = Math.min(this.#sinceReceiveMs, KEEPALIVE_MS);
      this.#sinceSendMs += SLOW_TICK_MS;
      this.#sinceReceiveMs += SLOW_TICK_MS;
      if (idleMs >= IDLE_AFTER_MS) {
        if (this.#sinceReceiveMs > 2 * IDLE_KEEPALIVE_MS) onTimeout();
        else if (this.#sinceSendMs >= IDLE_KEEPALIVE_MS) this.ping();
      } else if (this.#sinceReceiveMs > timeoutMs) onTimeout();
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
