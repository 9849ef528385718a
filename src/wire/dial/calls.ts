/**
 * The client side of a stream, over either gRPC or the framed transport (length-prefixed messages on a TCP
 * connection, see frames.ts). The framed transport is tried first. A framed
 * connection begins with a fixed string, the preface, which the server echoes. If no echo arrives, the call
 * is retried over gRPC, whether the cause is a gRPC proxy or an unreachable address.
 * INVARIANT: only the stream's first message is sent before the server has echoed the preface, so the retry
 * cannot deliver any other message twice.
 */

import { connect, getDefaultAutoSelectFamily, type Socket } from 'node:net';
import { status as Status, type StatusObject } from '@grpc/grpc-js';
import { detached } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Method, methods } from '../codecs/index.ts';
import type { Inbound, Rpcs } from '../protocol/index.ts';
import { parseAddress } from './address.ts';
import { Channel } from './channel.ts';
import { writeAtOnce } from './direct-writes.ts';
import {
  encodeFrame,
  FrameReader,
  Keepalive,
  type OnRecords,
  PREFACE_BYTES,
  PREFACES,
  type RecordWriter,
  reusedReadBuffer,
  type StreamName,
  writeFrame,
} from './frames.ts';
import { socketLookup } from './host-lookup.ts';
import { KEEPALIVE_MS, KEEPALIVE_TIMEOUT_MS, SERVER_KEEPALIVE_MS } from './intervals.ts';
import { DelayedSocket, delayTo, type NetworkDelay } from './network-faults.ts';
import type { Route } from './route.ts';
import { connectTls, handshakeFailure } from './tls.ts';

export type Sent<Name extends StreamName> = Rpcs[Name]['request'];
export type Received<Name extends StreamName> = Rpcs[Name]['response'];

/**
 * The options for opening a stream. The handlers may still be called after `cancel`, and `onEnd` may be
 * called more than once.
 */
export interface OpenCallOptions<Name extends StreamName> extends Route {
  readonly name: Name;
  readonly first: Sent<Name>;
  onMessage(message: Received<Name>): void;
  /** Receives plain records. If absent, a frame of records ends the stream. */
  readonly onRecords?: OnRecords | undefined;
  /** See `OpenOptions.isIdle`. A gRPC stream ignores it. */
  readonly isIdle?: (() => boolean) | undefined;
  onEnd(error: RingkeepError): void;
}

/** An open stream. */
export interface Call<Name extends StreamName> {
  /**
   * Sends a message. Allowed only after a message has been received, and only if the method takes a stream of
   * requests.
   */
  write(message: Sent<Name>, onWritten: () => void): void;
  /** Null if the transport is gRPC, which cannot carry plain records. Final once a message has been received. */
  readonly recordWriter: RecordWriter | null;
  /** True if a TCP connection is known to be established. The server may not have accepted it yet. */
  readonly isEstablished?: boolean;
  /** Returns the kind of data that has arrived since the previous call. */
  pollInbound(): Inbound;
  /** Returns the number of bytes received so far, including keepalives. */
  receivedBytes(): number;
  /** Ends the stream and releases its resources. */
  cancel(): void;
}

function methodOf<Name extends StreamName>(name: Name): Method<Sent<Name>, Received<Name>> {
  return methods[name];
}

function unavailableError(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('UNAVAILABLE', text, 'unknown', { cause });
}

/**
 * gRPC does not expose incomplete messages. If more than this many bytes arrive between two polls without
 * completing a message, they are taken for part of one rather than for HTTP/2 pings and window updates.
 */
const GRPC_CONTROL_BYTES_MAX = 512;

/** Opens a stream on a gRPC channel of its own. @throws RingkeepError INVALID_ARGUMENT for a malformed address */
function openGrpcCall<Name extends StreamName>(options: OpenCallOptions<Name>): Call<Name> {
  const { path, requestStream, requestSerialize, responseDeserialize } = methodOf(options.name);
  const channel = new Channel(options);
  const duplex = requestStream
    ? channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    : null;
  const call =
    duplex ?? channel.makeServerStreamRequest(path, requestSerialize, responseDeserialize, options.first);
  let hasMessage = false;
  let seenBytes = 0;
  // The bytes of HTTP/2 cannot be held back, so a stream ends when it meets an injected fault. Its successor is framed.
  const delay = delayTo(options.address);
  const endOnFault = (): boolean => {
    if (delay === null || delay.isClear) return false;
    options.onEnd(unavailableError('the connection broke'));
    return true;
  };
  call.on('data', (message: Received<Name>) => {
    hasMessage = true;
    if (!endOnFault()) options.onMessage(message);
  });
  // The 'status' event reports the same error as the 'error' event. Without an 'error' listener, Node would
  // throw that error.
  call.on('error', () => {});
  call.on('status', (status: StatusObject) =>
    options.onEnd(
      status.code === Status.OK
        ? unavailableError('the other side ended the stream')
        : channel.errorOf(status),
    ),
  );
  duplex?.write(options.first, () => {});
  return {
    write: (message, onWritten) => {
      if (!endOnFault()) duplex!.write(message, onWritten);
    },
    recordWriter: null,
    pollInbound: () => {
      const hasPart = channel.bytesRead - seenBytes > GRPC_CONTROL_BYTES_MAX;
      const inbound = hasMessage ? 'messages' : hasPart ? 'part' : 'nothing';
      hasMessage = false;
      seenBytes = channel.bytesRead;
      return inbound;
    },
    receivedBytes: () => channel.bytesRead,
    cancel: () => {
      call.cancel();
      channel.close();
    },
  };
}

/**
 * A stream over the framed transport (frames.ts). It falls back to gRPC if the server does not echo the
 * preface, the fixed string that opens a framed connection.
 */
export class FramedCall<Name extends StreamName> implements Call<Name>, RecordWriter {
  readonly #options: OpenCallOptions<Name>;
  readonly #method: Method<Sent<Name>, Received<Name>>;
  readonly #socket: Socket;
  /** Null unless this process can be given faults. */
  readonly #delay: NetworkDelay | null;
  /** This side's end of the connection. It is the socket itself, unless there is a link in between. */
  readonly #near: Socket | DelayedSocket;
  readonly #reader: FrameReader;
  readonly #writer = {
    write: (bytes: Buffer, onWritten: () => void) => this.#writeBytes(bytes, bytes.length, onWritten),
  };
  /** The part of the server's preface (the fixed string that opens a framed connection) received so far. */
  #prefaceReceived = '';
  /** Sends pings and detects a silent server. Null until the server has accepted the framed connection. */
  #keepalive: Keepalive | null = null;
  #grpcFallback: Call<Name> | null = null;
  #isCancelled = false;
  /** True if gRPC would fail too, because nothing listens at the address or the TLS handshake is unfinished. */
  #skipsGrpc = false;
  /** The kind of data that has arrived since the last call of `pollInbound`. */
  #inbound: Inbound = 'nothing';
  #receivedBytes = 0;

  /** @throws RingkeepError INVALID_ARGUMENT for a malformed address */
  constructor(options: OpenCallOptions<Name>) {
    this.#options = options;
    this.#method = methodOf(options.name);
    const onRecords: OnRecords = (bytes, start, end) => this.#passRecords(bytes, start, end);
    this.#reader = new FrameReader((bytes) => this.#decode(bytes), undefined, options.onRecords && onRecords);
    const delay = delayTo(options.address);
    this.#delay = delay;
    // Bun 1.4 passes a buffer of its own instead of filling the given one.
    const callback = (count: number, filled: Uint8Array): boolean => {
      const buffer = filled as Buffer;
      if (delay === null || delay.inbound.isClear) this.#onData(buffer, count);
      else this.#receiveLater(delay, Buffer.from(buffer.subarray(0, count)));
      return true;
    };
    const { address, credentials, expected } = options;
    const connectOptions = {
      ...parseAddress(address),
      lookup: socketLookup,
      noDelay: true,
      // With this offer, the handshakes of nodes and routers go ahead of those of clients (server/handshake-queue.ts).
      ...(credentials?.isMember && { ALPNProtocols: ['h2'] }),
      onread: { buffer: reusedReadBuffer(), callback },
    };
    const first = detached(encodeFrame(this.#method.requestSerialize(options.first)));
    let hasSentPreface = false;
    const sendPreface = (): void => {
      hasSentPreface = true;
      this.#skipsGrpc = false;
      this.#socket.setNoDelay();
      this.#near.write(Buffer.concat([Buffer.from(PREFACES[options.name]), first]));
    };
    this.#socket = credentials
      ? connectTls(address, credentials, expected, connectOptions, sendPreface)
      : connect(connectOptions);
    this.#near = delay === null ? this.#socket : new DelayedSocket(delay, this.#socket);
    const onBroken = (error: RingkeepError): void =>
      delay === null ? this.#fail(error) : void delay.inbound.pass(() => this.#fail(error));
    this.#socket.on('error', (error: NodeJS.ErrnoException) => {
      // Without family selection, only the first IP address of a host name has been tried.
      const isRefused =
        error.syscall === 'connect' && error.code === 'ECONNREFUSED' && getDefaultAutoSelectFamily();
      this.#skipsGrpc ||= isRefused;
      const tlsError = hasSentPreface ? null : handshakeFailure(address, error);
      if (tlsError !== null) options.onEnd(tlsError);
      else
        onBroken(
          unavailableError(isRefused ? error.message : `the connection broke: ${error.message}`, error),
        );
    });
    this.#socket.on('end', () => onBroken(unavailableError('the other side ended the stream')));
    if (credentials === null) sendPreface();
    else
      this.#socket.once('connect', () => {
        this.#skipsGrpc = true;
      });
  }

  write(message: Sent<Name>, onWritten: () => void): void {
    if (this.#grpcFallback !== null) return this.#grpcFallback.write(message, onWritten);
    this.#keepalive?.markSent();
    let bytes: Buffer;
    try {
      bytes = this.#method.requestSerialize(message);
    } catch (cause) {
      return this.#fail(unavailableError('the request could not be encoded', cause));
    }
    // This may call `onWritten`, whose errors must not be taken for those of the stream.
    writeFrame(this.#socket, this.#writer, bytes, onWritten);
  }

  get isEstablished(): boolean {
    return !this.#socket.connecting && !this.#socket.destroyed;
  }

  get recordWriter(): RecordWriter | null {
    return this.#grpcFallback === null ? this : null;
  }

  writeRecords(frames: Buffer, length: number, onWritten: () => void): void {
    this.#keepalive?.markSent();
    this.#writeBytes(frames, length, onWritten);
  }

  #writeBytes(bytes: Buffer, length: number, onWritten: () => void): void {
    if (this.#delay !== null && !this.#delay.outbound.isClear)
      return void this.#near.write(bytes.subarray(0, length), onWritten);
    const written = writeAtOnce(this.#socket, bytes, length);
    if (written === length) onWritten();
    else this.#socket.write(bytes.subarray(written, length), onWritten);
  }

  cork(): void {
    this.#socket.cork();
  }

  uncork(): void {
    this.#socket.uncork();
  }

  pollInbound(): Inbound {
    const inbound = this.#grpcFallback?.pollInbound() ?? this.#inbound;
    this.#inbound = 'nothing';
    return inbound;
  }

  receivedBytes(): number {
    return this.#grpcFallback?.receivedBytes() ?? this.#receivedBytes;
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#near.destroy();
    this.#grpcFallback?.cancel();
  }

  #receiveLater(delay: NetworkDelay, chunk: Buffer): void {
    if (!this.#near.destroyed) delay.inbound.pass(() => this.#onData(chunk, chunk.length));
  }

  #onData(chunk: Buffer, count: number): void {
    const from = this.#keepalive === null ? this.#readPreface(chunk, count) : 0;
    if (this.#keepalive === null) return;
    this.#keepalive.markReceived();
    this.#receivedBytes += count;
    const problem = this.#reader.feed(chunk, from, count);
    if (problem !== null) this.#fail(problem);
    else if (this.#reader.isInMessage) this.#inbound = 'part';
  }

  /**
   * Consumes the server's preface (the fixed string that opens a framed connection) from the start of a
   * chunk, and returns the number of bytes consumed.
   */
  #readPreface(chunk: Buffer, count: number): number {
    if (this.#near.destroyed) return count;
    const preface = PREFACES[this.#options.name];
    const consumed = Math.min(count, PREFACE_BYTES - this.#prefaceReceived.length);
    this.#prefaceReceived += chunk.toString('latin1', 0, consumed);
    if (!preface.startsWith(this.#prefaceReceived))
      this.#fail(unavailableError('the other side does not support framed streams'));
    else if (this.#prefaceReceived === preface) {
      const timeoutMs = KEEPALIVE_MS + KEEPALIVE_TIMEOUT_MS;
      const onTimeout = () => this.#fail(unavailableError(`timeout: nothing received for ${timeoutMs} ms`));
      const shouldPing = (sinceSendMs: number, sinceReceiveMs: number) =>
        sinceReceiveMs > KEEPALIVE_MS || sinceSendMs >= SERVER_KEEPALIVE_MS / 2;
      this.#keepalive = new Keepalive(this.#near, {
        timeoutMs,
        onTimeout,
        shouldPing,
        isIdle: this.#options.isIdle,
      });
    }
    return consumed;
  }

  #decode(bytes: Buffer): void {
    if (this.#near.destroyed) return;
    let message: Received<Name>;
    try {
      message = this.#method.responseDeserialize(bytes);
    } catch (cause) {
      return this.#fail(unavailableError('the reply could not be decoded', cause));
    }
    this.#inbound = 'messages';
    this.#options.onMessage(message);
  }

  #passRecords(bytes: Buffer, start: number, end: number): void {
    if (this.#near.destroyed) return;
    this.#inbound = 'messages';
    this.#options.onRecords!(bytes, start, end);
  }

  #fail(error: RingkeepError): void {
    this.#near.destroy();
    if (this.#keepalive !== null || this.#skipsGrpc) this.#options.onEnd(error);
    else if (!this.#isCancelled) this.#grpcFallback ??= openGrpcCall(this.#options);
  }
}
