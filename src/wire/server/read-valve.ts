/**
 * Pauses and resumes the reading of a gRPC stream. It implements the `Valve` interface of streams.ts as a
 * server interceptor.
 * INVARIANT: after reading is paused, at most one more message arrives: the one whose read was already
 * requested.
 */
import {
  type Metadata,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
  type ServerInterceptor,
} from '@grpc/grpc-js';
import { assert } from '../../common/errors.ts';
import { dropReceivedChunks } from './received-chunks.ts';
import type { Valve } from './streams.ts';

/**
 * The object that pauses and resumes reading, for each gRPC call. It is keyed by the call's metadata, which
 * is the only public object that an interceptor and the call's handler share.
 */
const valves = new WeakMap<Metadata, ReadValve>();

/** Returns the object that pauses and resumes reading for a gRPC call with a request stream. */
export function valveOf({ metadata }: { readonly metadata: Metadata }): Valve {
  const valve = valves.get(metadata);
  assert(valve !== undefined, 'the stream was opened without the read-gate interceptor');
  return valve;
}

/**
 * Pauses a server stream without reading ahead. Node's object streams decode up to 16 messages ahead of a
 * paused reader, which is too much at 16 MiB each. This class sits below those streams and withholds
 * individual reads, so that HTTP/2 flow control holds back the sender during a pause.
 */
class ReadValve extends ServerInterceptingCall {
  readonly #call: ServerInterceptingCallInterface;
  #isPaused = false;
  #readWanted = false;

  constructor(call: ServerInterceptingCallInterface) {
    super(call);
    this.#call = call;
  }

  pauseReading(): void {
    this.#isPaused = true;
  }

  resumeReading(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (!this.#readWanted) return;
    this.#readWanted = false;
    // Deferred, so that a waiting message is not handled synchronously inside `resumeReading`.
    queueMicrotask(() => this.startRead());
  }

  override start(listener: Parameters<ServerInterceptingCall['start']>[0]): void {
    super.start({
      onReceiveMetadata: (metadata: Metadata) => {
        valves.set(metadata, this);
        listener.onReceiveMetadata(metadata);
      },
      onReceiveMessage: (message: unknown) => {
        dropReceivedChunks(this.#call);
        listener.onReceiveMessage(message);
      },
      onReceiveHalfClose: () => listener.onReceiveHalfClose(),
      onCancel: () => listener.onCancel(),
    });
  }

  override startRead(): void {
    if (this.#isPaused) this.#readWanted = true;
    else super.startRead();
  }
}

/**
 * The interceptor that lets the server pause the reading of every gRPC call with a request stream. Reading is
 * initially not paused.
 */
export const readValves: ServerInterceptor = (method, call) =>
  method.requestStream ? new ReadValve(call) : new ServerInterceptingCall(call);
