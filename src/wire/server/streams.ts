/**
 * Defines `ServerStream`, the server-side code that all four streaming methods share: the handshake, the send
 * queue, the final message and the end of the stream. request-stream.ts and push-streams.ts build on it. The
 * client side is in dial/connections.ts.
 * INVARIANT: `onEnd` runs exactly once, in its own turn of the event loop, whichever side ended the stream.
 * Nothing is written after the final message.
 * INVARIANT: a stream counts against the server's limit until the transport has finished with it, not just
 * until the server has ended it, so a client that does not read cannot accumulate ended streams. The
 * exception is a stream that was evicted (slots.ts), whose connection is destroyed if it does not finish.
 */

import type { EventEmitter } from 'node:events';
import { detachFields } from '../../common/bytes/bytes.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { Outbox, type OutboxOptions, type RecordWriter } from '../dial/index.ts';
import {
  answerHello,
  type Caller,
  type EndSink,
  type Hello,
  type Peer,
  type StreamHandle,
  toFailure,
  type Welcome,
} from '../protocol/index.ts';
import { type CallOrigin, runOrRefuse, type ServerContext, whenAdmitted } from './context.ts';
import { slotOwnerOf } from './guard.ts';
import type { Slot } from './slots.ts';

/** The subset of a gRPC server call that streams use. framed-server-call.ts implements it too. */
export interface Call<Message> extends EventEmitter, CallOrigin {
  readonly request?: Hello;
  /** Absent from a gRPC call, which cannot carry plain records. */
  readonly recordWriter?: RecordWriter;
  write(message: Message, onWritten: () => void): void;
  end(): void;
}

/** Pauses and resumes the reading of a call's incoming messages. */
export interface Valve {
  resumeReading(): void;
  pauseReading(): void;
}

interface StreamOptions<Item, Message> extends Omit<OutboxOptions<Item>, 'write'> {
  /** The name of the call, as `Service/Method`. */
  readonly name: string;
  /**
   * Used to pause reading while the caller is being authenticated. If absent, a message that arrives during
   * authentication fails the stream.
   */
  readonly valve?: Valve;
  /**
   * Builds one outgoing message from queued items, such as replies. With no items, it returns an empty
   * message.
   */
  compose(items: Item[]): Message;
  /**
   * Called when the stream has ended, even if the transport is still sending. It is called before the `onEnd`
   * of the service's handler.
   */
  onEnd(): void;
}

/**
 * The server side of one stream. It counts against the server's limit on concurrent streams, performs the
 * handshake, queues outgoing messages, and ends exactly once.
 */
export class ServerStream<Item, Message, Sink extends EndSink = EndSink> implements StreamHandle {
  /** The queue of outgoing items, which is closed when the stream ends. */
  readonly outbox: Outbox<Item>;
  readonly #call: Call<Message>;
  readonly #context: ServerContext;
  readonly #options: StreamOptions<Item, Message>;
  #slot: Slot | undefined;
  #sink: Sink | undefined;
  #helloTimer: NodeJS.Timeout | undefined;
  /**
   * Callbacks that replay the events received while the caller is being authenticated. Null at all other
   * times.
   */
  #deferredEvents: (() => void)[] | null = null;
  #ended = false;

  /**
   * Takes a slot before the first message is read. The hello decides which limit it counts against (slots.ts), and
   * the stream fails if that limit is reached.
   */
  constructor(call: Call<Message>, context: ServerContext, options: StreamOptions<Item, Message>) {
    this.#call = call;
    this.#context = context;
    this.#options = options;
    this.outbox = new Outbox({
      ...options,
      write: (items, onWritten) => call.write(options.compose(items), onWritten),
    });
    call.on('cancelled', () => {
      this.outbox.close();
      this.#end();
    });
    // grpc-js converts an 'error' event to the call's status, and 'cancelled' follows.
    call.on('error', () => {});
    this.#runOrFail(() => {
      this.#slot = context.takeSlot('streams', call, (error) => this.fail(error));
      call.once('cancelled', this.#slot.release);
    });
  }

  get bufferedBytes(): number {
    return this.outbox.bytes;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /**
   * The callbacks through which the service's handler receives this stream's events. Undefined until the
   * caller has been accepted.
   */
  get sink(): Sink | undefined {
    return this.#sink;
  }

  /**
   * Starts reading the caller's messages. The stream fails if the hello does not arrive in time, or if the
   * caller closes its side before sending one.
   */
  read<Received>(onMessage: (message: Received) => void, onHalfClose: () => void): void {
    if (this.#ended) return;
    this.#helloTimer = setTimeout(() => {
      this.fail(new RingkeepError('DEADLINE_EXCEEDED', 'timeout while waiting for the hello message'));
    }, this.#context.limits.helloTimeoutMs);
    const onData = (message: Received): void => {
      if (this.#ended) return;
      if (this.#deferredEvents === null) onMessage(message);
      else if (this.#options.valve !== undefined) this.#deferredEvents.push(() => onData(message));
      else
        this.fail(
          new RingkeepError('INVALID_ARGUMENT', 'a message arrived before the handshake was complete'),
        );
    };
    const onEnd = (): void => {
      if (this.#deferredEvents !== null) this.#deferredEvents.push(onEnd);
      else if (this.#sink !== undefined) onHalfClose();
      // The transport also reports a truncated first message as the end of the stream.
      else this.fail(new RingkeepError('INVALID_ARGUMENT', 'the stream ended before its hello message'));
    };
    this.#call.on('data', onData).on('end', onEnd);
  }

  /**
   * Accepts a caller that sends only a hello message and then just receives. With gRPC the hello is the
   * call's request, and on a framed connection it is the first message.
   */
  acceptReceiveOnlyCaller(open: (peer: Peer, welcome: Welcome) => Sink): void {
    const { request } = this.#call;
    if (request !== undefined) return this.accept(request, open);
    const onHello = (hello: Hello): void => {
      if (this.#sink === undefined) this.accept(hello, open);
      else this.fail(new RingkeepError('INVALID_ARGUMENT', 'the caller sent a second hello message'));
    };
    this.read(onHello, () => this.close());
  }

  /**
   * Authenticates the caller and validates its hello message. Then calls `open`, which returns the callbacks
   * for the stream's events, and finally `onAccepted`. A RingkeepError in any of these steps fails the
   * stream.
   */
  accept(
    hello: Hello | null,
    open: (peer: Peer, welcome: Welcome) => Sink,
    onAccepted?: (sink: Sink) => void,
  ): void {
    if (this.#ended) return;
    clearTimeout(this.#helloTimer);
    const { name, valve } = this.#options;
    const serve = (caller: Caller | undefined): void => {
      if (this.#ended) return;
      const deferredEvents = this.#deferredEvents ?? [];
      this.#deferredEvents = null;
      const welcome = answerHello(hello, this.#context.identity(), this.#context.limits.inFlightMax);
      assert(hello !== null, 'answerHello accepted a missing hello');
      detachFields(hello);
      this.#slot!.assign(slotOwnerOf(caller, hello));
      const peer = {
        hello,
        protocol: welcome.protocol,
        remote: this.#call.getPeer(),
        ...(caller && { caller }),
      };
      this.#sink = open(peer, welcome);
      onAccepted?.(this.#sink);
      for (const replay of deferredEvents) replay();
    };
    if (!whenAdmitted(this.#context, [name, this.#call, hello], serve, (error) => this.fail(error))) return;
    this.#deferredEvents = [];
    valve?.pauseReading();
  }

  /**
   * Writes the handshake reply (`Welcome`) directly, bypassing the send queue, so that it precedes all other
   * messages.
   */
  writeWelcome(welcome: Welcome): void {
    this.#call.write({ ...this.#options.compose([]), welcome }, () => {});
  }

  fail(error: RingkeepError): void {
    this.#finish(error);
  }

  close(): void {
    this.#finish(null);
  }

  #runOrFail(run: () => void): void {
    runOrRefuse(run, (error) => this.fail(error));
  }

  #finish(error: RingkeepError | null): void {
    if (this.#ended) return;
    this.outbox.flushAll();
    this.outbox.close();
    if (error !== null)
      this.#call.write({ ...this.#options.compose([]), failure: toFailure(error) }, () => {});
    this.#call.end();
    this.#end();
  }

  #end(): void {
    if (this.#ended) return;
    this.#ended = true;
    setImmediate(() => {
      clearTimeout(this.#helloTimer);
      this.#options.onEnd();
      this.#sink?.onEnd();
    });
  }
}
