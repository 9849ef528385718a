/**
 * Implements `Gate` for gRPC calls, as a server interceptor that pauses and resumes the reading of a stream.
 * INVARIANT: after the gate closes, at most one more message arrives: the one whose read was already
 * requested.
 */
import { type Metadata, ServerInterceptingCall, type ServerInterceptor } from '@grpc/grpc-js';
import { assert } from '../../common/errors.ts';
import type { Gate } from './streams.ts';

/**
 * The gate of each call, keyed by its metadata, which is the only public object that an interceptor and the
 * call's handler share.
 */
const gates = new WeakMap<Metadata, ReadGate>();

/** Returns the read gate of a gRPC call with a request stream. */
export function gateOf({ metadata }: { readonly metadata: Metadata }): Gate {
  const gate = gates.get(metadata);
  assert(gate !== undefined, 'the stream was opened without the read-gate interceptor');
  return gate;
}

/**
 * Pauses a server stream without reading ahead. Node's object streams decode up to 16 messages ahead of a
 * paused reader, which is too much at 16 MiB each. This gate sits below them and withholds individual reads,
 * so that HTTP/2 flow control holds back the sender while it is closed.
 */
class ReadGate extends ServerInterceptingCall {
  #closed = false;
  #readWanted = false;

  close(): void {
    this.#closed = true;
  }

  open(): void {
    if (!this.#closed) return;
    this.#closed = false;
    if (!this.#readWanted) return;
    this.#readWanted = false;
    // Deferred, so that a waiting message is not handled synchronously inside the call to `open`.
    queueMicrotask(() => this.startRead());
  }

  override start(listener: Parameters<ServerInterceptingCall['start']>[0]): void {
    super.start({
      onReceiveMetadata: (metadata: Metadata) => {
        gates.set(metadata, this);
        listener.onReceiveMetadata(metadata);
      },
      onReceiveMessage: (message: unknown) => listener.onReceiveMessage(message),
      onReceiveHalfClose: () => listener.onReceiveHalfClose(),
      onCancel: () => listener.onCancel(),
    });
  }

  override startRead(): void {
    if (this.#closed) this.#readWanted = true;
    else super.startRead();
  }
}

/** The interceptor that gives every call with a request stream a read gate, which is initially open. */
export const readGates: ServerInterceptor = (method, call) =>
  method.requestStream ? new ReadGate(call) : new ServerInterceptingCall(call);
