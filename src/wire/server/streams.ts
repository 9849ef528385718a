/**
 * The server's ends of the four streams, as dial/connections.ts has the callers': handshake, then messages to and from a handler,
 * a last word, one end. Which request of a client goes on when is decided in admission.ts.
 * INVARIANT: `onEnd` runs once, in a turn of its own, whoever ended the stream; nothing is written after the last word.
 * INVARIANT: a stream keeps its slot of SERVER_STREAMS_MAX until the transport is done with it, not only until we are:
 * a client that does not read cannot pile up ended streams.
 * INVARIANT: the policy is told to, and believed of, nobody but nodes and routers that have shown their certificates.
 * INVARIANT: a stream whose reader is slow costs at most its bound: replication and control are refused (`push` and
 * `send` return false; the protocols above send again), a watcher is ended and comes back for the full topology.
 */
import type { EventEmitter } from 'node:events';
import { type Metadata, ServerInterceptingCall, type ServerInterceptor } from '@grpc/grpc-js';
import { assert, RingkeepError } from '../../common/errors.ts';
import { PROTOCOL_MAX } from '../../common/limits.ts';
import { type RouterRecord, stripAccess, type Topology } from '../../common/topology.ts';
import { Outbox, type OutboxOptions } from '../dial/index.ts';
import {
  type AttachSink,
  answerHello,
  type Caller,
  type ClientMessage,
  type ControlHandler,
  type ControllerMessage,
  type ControllerPart,
  downgradeMessage,
  type EndSink,
  type Hello,
  type KeyValueHandler,
  makeHello,
  type NodeMessage,
  type Peer,
  type PeerBatch,
  type PeerMessage,
  type ReplicationHandler,
  type Reply,
  type ReplyStream,
  type Request,
  type RequestSink,
  type ServerMessage,
  type StreamHandle,
  sizeOfControllerPart,
  sizeOfPeerMessage,
  sizeOfReply,
  sizeOfRouters,
  sizeOfTopology,
  type TopologyHandler,
  type TopologyMessage,
  toFailure,
  type Welcome,
} from '../protocol/index.ts';
import { StreamAdmission } from './admission.ts';
import { overloaded } from './bounds.ts';
import { type CallOrigin, runOrRefuse, type ServerContext, whenAdmitted } from './context.ts';
import { isMember } from './guard.ts';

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
class ServerStream<Item, Message, Sink extends EndSink = EndSink> implements StreamHandle {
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
      this.fail(new RingkeepError('DEADLINE_EXCEEDED', 'no hello came'));
    }, this.#context.limits.helloTimeoutMs);
    const onData = (message: Received): void => {
      if (this.#ended) return;
      if (this.#held === null) onMessage(message);
      else if (this.#options.gate !== undefined) this.#held.push(() => onData(message));
      else this.fail(new RingkeepError('INVALID_ARGUMENT', 'a message before the welcome'));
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

// ------------------------------------------------------------ requests of clients and routers

/** One client's message must not keep the process from its heartbeats: the rest of it has to wait for the next turn. */
const TURN_REQUESTS_MAX = 512;

/** What is said beside replies: goaway, or else the routers, which are taken out as they leave. */
interface Notice {
  readonly goaway: boolean;
  routers: readonly RouterRecord[];
}

type ReplyItem = Reply | Notice;

function composeReplies(items: ReplyItem[]): ServerMessage {
  const message: ServerMessage = { welcome: null, replies: [], goaway: false, failure: null };
  for (const item of items) {
    if (!('goaway' in item)) message.replies.push(item);
    else if (item.goaway) message.goaway = true;
    else [message.routers, item.routers] = [item.routers, []];
  }
  return message;
}

/** Serves KeyValue.Session: hands requests to the handler as they are admitted, and its replies to the client. */
export class ServerRequestStream implements ReplyStream {
  readonly #gate: Gate;
  readonly #requests: StreamAdmission;
  readonly #stream: ServerStream<ReplyItem, ServerMessage, RequestSink>;
  /** Requests that may be handed on before the event loop has turned, and whether that is awaited. */
  #turnBudget = TURN_REQUESTS_MAX;
  #resuming = false;
  #halfClosed = false;
  #goawaySent = false;
  /** In the outbox while it has routers, so that a client which does not read costs one list. */
  readonly #routersNotice: Notice = { goaway: false, routers: [] };

  /** `onEnd` is told when the stream is over. */
  constructor(
    call: Call<ServerMessage>,
    gate: Gate,
    context: ServerContext,
    handler: KeyValueHandler,
    onEnd: () => void,
  ) {
    this.#gate = gate;
    this.#requests = new StreamAdmission(
      context.limits,
      context.load,
      call.getPeer(),
      () => this.bufferedBytes,
    );
    this.#stream = new ServerStream<ReplyItem, ServerMessage, RequestSink>(call, context, {
      name: 'KeyValue/Session',
      gate,
      sizeOf: (item) => ('goaway' in item ? 4 + sizeOfRouters(item.routers) : sizeOfReply(item)),
      compose: composeReplies,
      bytesMax: Number.POSITIVE_INFINITY,
      onMessageWritten: () => {
        this.#applyBackpressure();
        if (this.#requests.mayResume(performance.now())) this.#resumeSoon();
      },
      onEnd: () => {
        this.#requests.close(performance.now());
        this.#applyBackpressure();
        onEnd();
      },
    });
    this.#stream.read(
      (message: ClientMessage) => this.#receive(message, handler),
      () => {
        this.#halfClosed = true;
        this.#closeWhenDone();
      },
    );
  }

  get bufferedBytes(): number {
    return this.#stream.bufferedBytes;
  }

  /** No request waits for its end mark and every reply has left. */
  get idle(): boolean {
    return this.#requests.size === 0 && this.#stream.bufferedBytes === 0;
  }

  reply(replies: Reply[]): void {
    const now = performance.now();
    for (const reply of replies) {
      if (!this.#requests.isStarted(reply.id)) continue;
      const refusal = this.#requests.checkReply(reply);
      if (refusal !== null || reply.end) this.#requests.end(reply, now);
      if (refusal !== null) this.#end(reply.id, refusal);
      else this.#stream.outbox.pushUnbounded(reply);
    }
    this.#applyBackpressure();
    if (this.#requests.mayResume(now)) this.#resumeSoon();
    this.#closeWhenDone();
  }

  /** Hands on what waited for the stream's share, as far as that goes now. */
  resume(): void {
    const now = performance.now();
    const { sink } = this.#stream;
    if (sink === undefined || this.#stream.ended || !this.#requests.mayResume(now)) return;
    const { requests, credits, expired } = this.#requests.resume(now, this.#turnBudget);
    this.#turnBudget -= requests.length;
    for (const id of expired) this.#end(id, overloaded('the time ran out before its turn'));
    if (requests.length > 0) sink.onRequests(requests);
    if (credits.length > 0 && !this.#stream.ended) sink.onCredits(credits);
    if (this.#turnBudget < TURN_REQUESTS_MAX) this.#resumeSoon();
    this.#applyBackpressure();
    this.#closeWhenDone();
  }

  /** The handler is not called from inside a call of its own. */
  #resumeSoon(): void {
    if (this.#resuming) return;
    this.#resuming = true;
    setImmediate(() => {
      this.#resuming = false;
      this.#turnBudget = TURN_REQUESTS_MAX;
      this.resume();
    });
  }

  #closeWhenDone(): void {
    if (this.#halfClosed && this.#requests.size === 0) this.#stream.close();
  }

  sendRouters(routers: readonly RouterRecord[]): void {
    const isQueued = this.#routersNotice.routers.length > 0;
    this.#routersNotice.routers = routers;
    if (!isQueued) this.#stream.outbox.pushUnbounded(this.#routersNotice);
  }

  goaway(): void {
    if (this.#goawaySent) return;
    this.#goawaySent = true;
    this.#stream.outbox.pushUnbounded({ goaway: true, routers: [] });
  }

  fail(error: RingkeepError): void {
    this.#stream.fail(error);
  }

  close(): void {
    this.#stream.close();
  }

  #receive(message: ClientMessage, handler: KeyValueHandler): void {
    const stream = this.#stream;
    if (stream.sink === undefined) {
      const open = (peer: Peer, welcome: Welcome): RequestSink => {
        stream.writeWelcome(welcome);
        if (peer.hello.role === 'router') this.#requests.widenForRouter(peer.remote);
        return handler.onStream(peer, this);
      };
      stream.accept(message.hello, open, () => this.#receive({ ...message, hello: null }, handler));
    } else if (message.hello !== null) stream.fail(new RingkeepError('INVALID_ARGUMENT', 'a second hello'));
    else {
      this.#dispatch(message, stream.sink);
      this.#applyBackpressure();
    }
  }

  #dispatch(message: ClientMessage, sink: RequestSink): void {
    const accepted: Request[] = [];
    const now = performance.now();
    for (const request of message.requests) {
      if (this.#requests.has(request.id)) {
        this.#stream.fail(new RingkeepError('INVALID_ARGUMENT', `request id ${request.id} is still open`));
        return;
      }
      const refusal = this.#requests.overloadReason(request, now);
      if (refusal !== '') this.#end(request.id, overloaded(refusal));
      else if (this.#turnBudget > 0 && this.#requests.mayStart(request, now)) {
        this.#turnBudget -= 1;
        this.#requests.start(request, now);
        accepted.push(request);
      } else this.#requests.wait(request, now);
    }
    if (accepted.length > 0) sink.onRequests(accepted);
    if (this.#turnBudget < TURN_REQUESTS_MAX) this.#resumeSoon();
    this.#handleCancels(message.cancels, sink);
    if (message.credits.length === 0 || this.#stream.ended) return;
    const credits = message.credits.filter(
      (credit) => !this.#requests.credit(credit) && this.#requests.isStarted(credit.id),
    );
    if (credits.length > 0) sink.onCredits(credits);
  }

  #handleCancels(ids: readonly number[], sink: RequestSink): void {
    if (ids.length === 0 || this.#stream.ended) return;
    const started: number[] = [];
    const now = performance.now();
    for (const id of ids) {
      if (this.#requests.withdraw(id, now))
        this.#end(id, new RingkeepError('CANCELLED', 'cancelled by the client'));
      else if (this.#requests.isStarted(id)) started.push(id);
    }
    if (started.length > 0) sink.onCancels(started);
    this.#closeWhenDone();
  }

  /** Ends a request with an error that is not the handler's. */
  #end(id: number, error: RingkeepError): void {
    this.#stream.outbox.pushUnbounded({ id, end: true, result: 'failure', failure: toFailure(error) });
  }

  /** Counts what is held, and reads on or not; called whenever a reason may have changed. */
  #applyBackpressure(): void {
    if (this.#requests.account()) this.#gate.open();
    else this.#gate.close();
  }
}

/** A call and its handler share nothing public but the metadata object. */
const gates = new WeakMap<Metadata, ReadGate>();

/** Returns the gate of a call of gRPC that its caller writes to. */
export function gateOf({ metadata }: { readonly metadata: Metadata }): Gate {
  const gate = gates.get(metadata);
  assert(gate !== undefined, 'the stream was opened without the read-gate interceptor');
  return gate;
}

/**
 * Stops reading a server stream without reading ahead. Node's object streams decode up to 16 messages ahead of a
 * paused reader, which at 16 MiB each is no bound; this gate sits below them, where single reads are asked for, so
 * that behind a closed gate HTTP/2 flow control holds the sender back.
 * INVARIANT: behind a closed gate at most one message that was already asked for still arrives.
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
    // A message that waits would otherwise be handled inside the call that opened the gate.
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

/** Gives every stream that clients write to a gate, which starts open. */
export const readGates: ServerInterceptor = (method, call) =>
  method.requestStream ? new ReadGate(call) : new ServerInterceptingCall(call);

// ------------------------------------------------------------ pushes to nodes and watchers

/** Serves Replication.Subscribe: a node is pushed what we have for it. `onEnd` is told when the stream is over. */
export function serveSubscribe(
  call: Call<PeerBatch>,
  context: ServerContext,
  handler: ReplicationHandler,
  onEnd: () => void,
): StreamHandle {
  const stream = new ServerStream<PeerMessage, PeerBatch>(call, context, {
    name: 'Replication/Subscribe',
    sizeOf: sizeOfPeerMessage,
    compose: (messages) => ({ welcome: null, failure: null, messages }),
    bytesMax: Number.POSITIVE_INFINITY,
    onEnd,
  });
  stream.acceptReader((peer, welcome) => {
    stream.writeWelcome(welcome);
    const isOlder = peer.protocol < PROTOCOL_MAX;
    const push = (messages: PeerMessage[]): boolean => {
      // The bound is looked at once per call: all or none.
      if (stream.ended || stream.bufferedBytes > context.limits.peerBytesMax) return false;
      for (const message of messages) {
        const downgraded = isOlder ? downgradeMessage(peer.protocol, message) : message;
        if (downgraded !== null) stream.outbox.push(downgraded);
      }
      return true;
    };
    return handler.onSubscribe(peer, Object.assign(stream, { push }));
  });
  return stream;
}

function redactPolicyFor<T extends Topology | null>({ caller }: Peer, topology: T): T {
  return isMember(caller) ? topology : stripAccess(topology);
}

/** Serves TopologyService.Watch. `onEnd` is told when the stream is over. */
export function serveWatch(
  call: Call<TopologyMessage>,
  context: ServerContext,
  handler: TopologyHandler,
  onEnd: () => void,
): StreamHandle {
  const stream = new ServerStream<Topology, TopologyMessage>(call, context, {
    name: 'TopologyService/Watch',
    sizeOf: sizeOfTopology,
    compose: (items) => ({ topology: items[0] ?? null, failure: null }),
    bytesMax: context.limits.pushBytesMax,
    messageItems: 1,
    onEnd,
  });
  const sendTo =
    (peer: Peer) =>
    (topology: Topology): void => {
      if (stream.ended || stream.outbox.push(redactPolicyFor(peer, topology))) return;
      // What is queued would not be read either.
      stream.outbox.close();
      stream.fail(overloaded('the watcher does not read'));
    };
  stream.acceptReader((peer) => handler.onWatch(peer, Object.assign(stream, { send: sendTo(peer) })));
  return stream;
}

const NO_CONTROL: ControllerMessage = {
  welcome: null,
  failure: null,
  topology: null,
  seals: [],
  prepares: [],
  addressCheck: null,
};

/** Serves Control.Attach: a node and its controller. `onEnd` is told when the stream is over. */
export function serveAttach(
  call: Call<ControllerMessage>,
  context: ServerContext,
  handler: ControlHandler,
  onEnd: () => void,
): StreamHandle {
  const stream = new ServerStream<ControllerPart, ControllerMessage, AttachSink>(call, context, {
    name: 'Control/Attach',
    sizeOf: sizeOfControllerPart,
    compose: (items) => ({ ...NO_CONTROL, ...items[0] }),
    bytesMax: context.limits.pushBytesMax,
    messageItems: 1,
    onEnd,
  });
  const receive = (message: NodeMessage): void => {
    if (stream.sink !== undefined) return stream.sink.onMessage(message);
    const { hello, register, reports, topology } = message;
    stream.accept(hello, (peer, welcome) => {
      if (register === null || peer.hello.role !== 'node')
        throw new RingkeepError('INVALID_ARGUMENT', 'a node registers with its first message');
      stream.writeWelcome(welcome);
      const send = (part: ControllerPart): boolean =>
        stream.outbox.push(
          part.topology ? { ...part, topology: redactPolicyFor(peer, part.topology) } : part,
        );
      return handler.onAttach(
        peer,
        { register, reports, topology: redactPolicyFor(peer, topology) },
        Object.assign(stream, { send }),
      );
    });
  };
  // A node's first message may be very large once it is decoded: its certificate is looked at before.
  whenAdmitted(
    context,
    ['Control/Attach', call, makeHello({ role: 'node' })],
    () => {},
    (error) => stream.fail(error),
  );
  stream.read(receive, () => stream.close());
  return stream;
}
