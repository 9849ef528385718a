/**
 * The caller's end of a stream on either transport: messages out, messages in, one end. Frames are tried first where both sides may know
 * them; whatever does not answer their preface is asked again by gRPC: an earlier version, a proxy, and also nobody at all.
 * INVARIANT: only the first message is sent before the preface is answered, so nothing else can arrive twice.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import { status as Status, type StatusObject } from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import { KEEPALIVE_MS, KEEPALIVE_TIMEOUT_MS, SERVER_KEEPALIVE_MS } from '../../common/limits.ts';
import { type Method, methods } from '../codecs/index.ts';
import type { Rpcs } from '../protocol/index.ts';
import { parseAddress } from './address.ts';
import { Channel } from './channel.ts';
import { FrameReader, frameOf, Liveness, PREFACE_BYTES, PREFACES, type StreamName } from './frames.ts';
import type { Route } from './route.ts';
import { handshakeFailure, secureOptions } from './tls.ts';

export type Sent<Name extends StreamName> = Rpcs[Name]['request'];
export type Received<Name extends StreamName> = Rpcs[Name]['response'];

/** What a stream is opened with. The handlers may still be called after `cancel`, and `onEnd` more than once. */
export interface Opened<Name extends StreamName> extends Route {
  readonly name: Name;
  readonly first: Sent<Name>;
  onMessage(message: Received<Name>): void;
  onEnd(error: RingkeepError): void;
}

/** An open stream. */
export interface Call<Name extends StreamName> {
  /** Only after a message has come, and where the method takes more than one. */
  write(message: Sent<Name>, taken: () => void): void;
  /** Ends it and gives back all that it holds. */
  cancel(): void;
}

function methodOf<Name extends StreamName>(name: Name): Method<Sent<Name>, Received<Name>> {
  return methods[name];
}

function lost(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('UNAVAILABLE', text, 'unknown', { cause });
}

/** Opens a stream on a gRPC channel of its own. @throws RingkeepError INVALID_ARGUMENT for a malformed address */
export function grpcCall<Name extends StreamName>(opened: Opened<Name>): Call<Name> {
  const { path, requestStream, requestSerialize, responseDeserialize } = methodOf(opened.name);
  const channel = new Channel(opened);
  const both = requestStream
    ? channel.makeBidiStreamRequest(path, requestSerialize, responseDeserialize)
    : null;
  const call =
    both ?? channel.makeServerStreamRequest(path, requestSerialize, responseDeserialize, opened.first);
  call.on('data', opened.onMessage);
  // Told again as 'status'; without a listener it would be thrown.
  call.on('error', () => {});
  call.on('status', (status: StatusObject) =>
    opened.onEnd(
      status.code === Status.OK ? lost('the other side ended the stream') : channel.errorOf(status),
    ),
  );
  both?.write(opened.first, () => {});
  return {
    write: (message, taken) => void both!.write(message, taken),
    cancel: () => {
      call.cancel();
      channel.close();
    },
  };
}

/** What all connections read into: the reader copies out of it before the next read. */
let arrived: Buffer | undefined;
const ARRIVED_BYTES = 256 * 1024;

/** A stream of frames, or of gRPC where the other side does not answer them. */
export class FramedCall<Name extends StreamName> implements Call<Name> {
  readonly #opened: Opened<Name>;
  readonly #method: Method<Sent<Name>, Received<Name>>;
  readonly #socket: Socket;
  readonly #reader = new FrameReader((bytes) => this.#decode(bytes));
  /** What has come of the preface. */
  #answer = '';
  /** Null until the preface is answered. */
  #liveness: Liveness | null = null;
  #instead: Call<Name> | null = null;
  #isCancelled = false;

  /** @throws RingkeepError INVALID_ARGUMENT for a malformed address */
  constructor(opened: Opened<Name>) {
    this.#opened = opened;
    this.#method = methodOf(opened.name);
    arrived ??= Buffer.allocUnsafeSlow(ARRIVED_BYTES);
    const buffer = arrived;
    const callback = (count: number): boolean => {
      this.#take(buffer, count);
      return true;
    };
    const { address, credentials, expected } = opened;
    const way = { ...parseAddress(address), noDelay: true, onread: { buffer, callback } };
    const first = frameOf(this.#method.requestSerialize(opened.first));
    let hasBegun = false;
    const begin = (): void => {
      hasBegun = true;
      this.#socket.setNoDelay().write(Buffer.concat([Buffer.from(PREFACES[opened.name]), first]));
    };
    this.#socket = credentials
      ? connectSecurely({ ...way, ...secureOptions(address, credentials, expected) }, begin)
      : connect(way);
    this.#socket.on('error', (error) => {
      const refusal = hasBegun ? null : handshakeFailure(address, error);
      if (refusal !== null) opened.onEnd(refusal);
      else this.#broken(lost(`the connection broke: ${error.message}`, error));
    });
    this.#socket.on('end', () => this.#broken(lost('the other side ended the stream')));
    if (credentials === null) begin();
  }

  write(message: Sent<Name>, taken: () => void): void {
    if (this.#instead !== null) return this.#instead.write(message, taken);
    this.#liveness?.spoke();
    try {
      this.#socket.write(frameOf(this.#method.requestSerialize(message)), taken);
    } catch (cause) {
      this.#broken(lost('the request cannot be written', cause));
    }
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#socket.destroy();
    this.#instead?.cancel();
  }

  #take(chunk: Buffer, count: number): void {
    const from = this.#liveness === null ? this.#takeAnswer(chunk, count) : 0;
    if (this.#liveness === null) return;
    this.#liveness.heard();
    const problem = this.#reader.take(chunk, from, count);
    if (problem !== null) this.#broken(problem);
  }

  /** Returns how many of the bytes belong to the preface. */
  #takeAnswer(chunk: Buffer, count: number): number {
    const preface = PREFACES[this.#opened.name];
    const taken = Math.min(count, PREFACE_BYTES - this.#answer.length);
    this.#answer += chunk.toString('latin1', 0, taken);
    if (!preface.startsWith(this.#answer)) this.#broken(lost('the other side knows no frames'));
    else if (this.#answer === preface) {
      const silenceMs = KEEPALIVE_MS + KEEPALIVE_TIMEOUT_MS;
      const gone = () => this.#broken(lost(`no sign of life for ${silenceMs} ms`));
      const speaks = (muteMs: number, deafMs: number) =>
        deafMs > KEEPALIVE_MS || muteMs >= SERVER_KEEPALIVE_MS / 2;
      this.#liveness = new Liveness(this.#socket, { silenceMs, gone, speaks });
    }
    return taken;
  }

  #decode(bytes: Buffer): void {
    if (this.#socket.destroyed) return;
    let message: Received<Name>;
    try {
      message = this.#method.responseDeserialize(bytes);
    } catch (cause) {
      return this.#broken(lost('the reply cannot be read', cause));
    }
    this.#opened.onMessage(message);
  }

  #broken(error: RingkeepError): void {
    this.#socket.destroy();
    if (this.#liveness !== null) this.#opened.onEnd(error);
    else if (!this.#isCancelled) this.#instead ??= grpcCall(this.#opened);
  }
}
