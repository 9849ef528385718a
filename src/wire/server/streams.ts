/**
 * `ServerStream`, the part that the server's ends of all four streams share: the handshake, the outbox, the
 * final message and the end of the stream. request-stream.ts and push-streams.ts build on it;
 * dial/connections.ts has the callers' ends.
 * INVARIANT: `onEnd` runs once, in a turn of its own, whoever ended the stream; nothing is written after the last word.
 * INVARIANT: a stream keeps its slot of SERVER_STREAMS_MAX until the transport is done with it, not only until we are:
 * a client that does not read cannot pile up ended streams.
 */
import type { EventEmitter } from 'node:events';
import { assert, RingkeepError } from '../../common/errors.ts';
import { Outbox, type OutboxOptions } from '../dial/index.ts';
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

/** What is used of a gRPC server call; framed-server-call.ts has the same. */
export interface Call<Message> extends EventEmitter, CallOrigin {
  readonly request?: Hello;
  write(message: Message, onWritten: () => void): void;
  end(): void;
}

/** Stops and continues the reading of a call. */
export interface Gate {
  open(): void;
  close(): void;
}

interface StreamOptions<Item, Message> extends Omit<OutboxOptions<Item>, 'write'> {
  /** `Service/Method`. */
  readonly name: string;
  /** Closed while the caller signs in; without one, the caller has to be silent meanwhile. */
  readonly gate?: Gate;
  /** Of no items: an empty message. */
  compose(items: Item[]): Message;
  /** The stream is over for us, if not yet for the transport; told before the sink is. */
  onEnd(): void;
}

/** What all four share: the slot, the handshake, the outbox, the last word and the one end. */
export class ServerStream<Item, Message, Sink extends EndSink = EndSink> implements StreamHandle {
  /** Closed when the stream ends. */
  readonly outbox: Outbox<Item>;
  readonly #call: Call<Message>;
  readonly #context: ServerContext;
  readonly #options: StreamOptions<Item, Message>;
  #sink: Sink | undefined;
  #helloTimer: NodeJS.Timeout | undefined;
  /** What has come while the caller signs in; null at all other times. */
  #held: (() => void)[] | null = null;
  #ended = false;

  /** Takes a slot before the first message is read, or fails the stream. */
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
    // grpc-js turns it into the call's status; 'cancelled' follows.
    call.on('error', () => {});
    this.#runOrFail(() => call.once('cancelled', context.takeSlot('streams', call)));
  }

  get bufferedBytes(): number {
    return this.outbox.bytes;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** The handler's end, once the caller is accepted. */
  get sink(): Sink | undefined {
    return this.#sink;
  }

  /** Reads a stream that the caller writes to. It fails unless the caller is accepted in time, and before it is done writing. */
  read<Received>(onMessage: (message: Received) => void, onHalfClose: () => void): void {
    if (this.#ended) return;
    this.#helloTimer = setTimeout(() => {
      this.fail(new RingkeepError('DEADLINE_EXCEEDED', 'timeout while waiting for the hello message'));
    }, this.#context.limits.helloTimeoutMs);
    const onData = (message: Received): void => {
      if (this.#ended) return;
      if (this.#held === null) onMessage(message);
      else if (this.#options.gate !== undefined) this.#held.push(() => onData(message));
      else
        this.fail(
          new RingkeepError('INVALID_ARGUMENT', 'a message arrived before the handshake was complete'),
        );
    };
    const onEnd = (): void => {
      if (this.#held !== null) this.#held.push(onEnd);
      else if (this.#sink !== undefined) onHalfClose();
      // Also the way in which the transport shows a first message that was cut off.
      else this.fail(new RingkeepError('INVALID_ARGUMENT', 'the stream ended before its hello'));
    };
    this.#call.on('data', onData).on('end', onEnd);
  }

  /** Accepts a caller that says nothing but its hello: gRPC has that with the call, frames bring it next. */
  acceptReader(open: (peer: Peer, welcome: Welcome) => Sink): void {
    const { request } = this.#call;
    if (request !== undefined) return this.accept(request, open);
    const onHello = (hello: Hello): void => {
      if (this.#sink === undefined) this.accept(hello, open);
      else this.fail(new RingkeepError('INVALID_ARGUMENT', 'a second hello'));
    };
    this.read(onHello, () => this.close());
  }

  /** Checks a caller and its hello, and has `open` make the sink; a RingkeepError of any fails the stream. Then `accepted` runs. */
  accept(
    hello: Hello | null,
    open: (peer: Peer, welcome: Welcome) => Sink,
    onAccepted?: (sink: Sink) => void,
  ): void {
    if (this.#ended) return;
    clearTimeout(this.#helloTimer);
    const { name, gate } = this.#options;
    const serve = (caller: Caller | undefined): void => {
      if (this.#ended) return;
      const held = this.#held ?? [];
      this.#held = null;
      const welcome = answerHello(hello, this.#context.identity(), this.#context.limits.inFlightMax);
      assert(hello !== null, 'a hello that is answered exists');
      const peer = {
        hello,
        protocol: welcome.protocol,
        remote: this.#call.getPeer(),
        ...(caller && { caller }),
      };
      this.#sink = open(peer, welcome);
      onAccepted?.(this.#sink);
      for (const replay of held) replay();
    };
    if (!whenAdmitted(this.#context, [name, this.#call, hello], serve, (error) => this.fail(error))) return;
    this.#held = [];
    gate?.close();
  }

  /** Writes past the outbox, before anything else. */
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
