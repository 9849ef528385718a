/**
 * What the wire offers to the rest of Ringkeep, without a transport in it: connections that a process opens
 * (`Connector`) and services that it answers (`Services`). Two implementations: gRPC in dial/ and server/, and an in-memory
 * twin for tests.
 * INVARIANT: no handler is called from inside a call of yours; every handler call is its own event.
 * INVARIANT: after `onWelcome`/`onStream`/... exactly one `onEnd` follows, whoever ended it, and nothing after it.
 * Array arguments belong to the callee; decoded bytes are views of the received message (copy what is kept).
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord, Topology } from '../../common/topology.ts';
import type { AdminCaller, AdminHandlerFor } from './admin-calls.ts';
import type {
  ControllerMessage,
  Credit,
  Hello,
  NodeMessage,
  PeerMessage,
  Register,
  ReplicaReport,
  Reply,
  Request,
  Welcome,
} from './messages.ts';

// ------------------------------------------------------------ connections that this process opens

/** Ends of every connection that this process opened. */
export interface EndHandler {
  /**
   * The connection is over; called exactly once, also after `close()` (then CLOSED).
   * Outcome `not_applied`: it ended before it was welcomed, so nothing that was sent has left this process.
   * Outcome `unknown`: whatever was sent and not answered may or may not have been received.
   * Codes: UNAVAILABLE, VERSION_MISMATCH, WRONG_CLUSTER, WRONG_NODE, MESSAGE_TOO_LARGE, CLOSED, or as the other side said.
   */
  onEnd(error: RingkeepError): void;
}

export interface OpenOptions {
  /** Time until the other side must have welcomed us; default CONNECT_TIMEOUT_MS. */
  readonly connectTimeoutMs?: number;
  /** Unsent bytes before `send` refuses; default STREAM_SEND_BYTES_MAX. */
  readonly sendBytesMax?: number;
}

export interface RequestStreamHandlers extends EndHandler {
  onWelcome(welcome: Welcome): void;
  /** Replies of one message, in the order sent. */
  onReplies(replies: Reply[]): void;
  /** A router tells which routers there are; never none. */
  onRouters?(routers: readonly RouterRecord[]): void;
  /** The other side is about to stop: no new requests please, open ones will be answered. Then `close()`. */
  onGoaway(): void;
}

/** A client's stream of requests. What is sent before the welcome is held, in order, within `sendBytesMax`. */
export interface RequestStream {
  /** Welcomed and not ended. */
  readonly ready: boolean;
  /** Bytes that the transport has not taken yet. */
  readonly bufferedBytes: number;
  /**
   * Queues a request; everything queued in one callback of the event loop leaves as one message.
   * @returns false when the bound is reached or the stream has ended: the request was not sent
   * @throws RingkeepError MESSAGE_TOO_LARGE
   */
  send(request: Request): boolean;
  /** Tells that no reply to this request is wanted any more. The end mark still comes. */
  cancel(id: number): void;
  /** Allows that many more replies of a request with many. */
  credit(id: number, replies: number): void;
  /** Ends it at once; unsent requests are dropped. Idempotent. */
  close(): void;
}

export interface WatchHandlers extends EndHandler {
  /** The full topology first (`full`), then the records that changed. */
  onTopology(topology: Topology): void;
}

export interface AttachHandlers extends EndHandler {
  onWelcome(welcome: Welcome): void;
  /** Everything but `welcome` and `failure`, which are handled here. */
  onMessage(message: ControllerMessage): void;
}

/** What a node says first to a controller: all of its replicas. */
export interface AttachOpening {
  readonly register: Register;
  readonly reports: ReplicaReport[];
  /** The last topology the node was pushed, or null. */
  readonly topology: Topology | null;
}

/** Parts of a NodeMessage or ControllerMessage; what is left out is empty. */
export type NodePart = Partial<Pick<NodeMessage, 'heartbeat' | 'sealReplies' | 'reports'>>;
export type ControllerPart = Partial<
  Pick<ControllerMessage, 'topology' | 'seals' | 'prepares' | 'addressCheck' | 'routers'>
>;

export interface Attachment {
  readonly ready: boolean;
  readonly bufferedBytes: number;
  /** Queues one message. @returns false when the bound is reached or the stream has ended */
  send(part: NodePart): boolean;
  close(): void;
}

export interface SubscribeHandlers extends EndHandler {
  onWelcome(welcome: Welcome): void;
  onMessages(messages: PeerMessage[]): void;
}

/** A connection that only receives. */
export interface Subscription {
  readonly ready: boolean;
  close(): void;
}

/** Opens connections. Each is one channel of its own; reconnecting is the caller's (see reconnecting.ts). */
export interface Connector extends AdminCaller {
  /** Opens KeyValue.Session on a node or router. Never throws for network reasons: `onEnd` tells. */
  openStream(
    address: string,
    hello: Hello,
    handlers: RequestStreamHandlers,
    options?: OpenOptions,
  ): RequestStream;
  /** Opens TopologyService.Watch on a node or router. */
  watchTopology(address: string, hello: Hello, handlers: WatchHandlers, options?: OpenOptions): Subscription;
  /** Opens Control.Attach on a router, from a node. */
  attachController(
    address: string,
    hello: Hello,
    opening: AttachOpening,
    handlers: AttachHandlers,
    options?: OpenOptions,
  ): Attachment;
  /** Opens Replication.Subscribe on a node, from another node, which then pushes what it has for the caller. */
  subscribePeer(
    address: string,
    hello: Hello,
    handlers: SubscribeHandlers,
    options?: OpenOptions,
  ): Subscription;
}

// ------------------------------------------------------------ services that this process answers

/** Who this process is, asked anew for every handshake. `clusterId` is empty until it is known. */
export interface ServerIdentity {
  readonly clusterId: string;
  readonly role: 'router' | 'node';
  readonly nodeId: string;
  readonly boot: number;
  readonly partitions: number;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  /** Of a router's topology store. */
  readonly storeId?: string;
  /** Of a router: see `Welcome`. */
  readonly term?: number;
  readonly standby?: boolean;
  /** The highest protocol version that it speaks; default: PROTOCOL_MAX. */
  readonly protocolMax?: number;
}

/** Who a caller has proven to be. */
export interface Caller {
  /** `anonymous`: nobody was asked, as in an open cluster. */
  readonly kind: 'anonymous' | 'user' | 'node' | 'router';
  readonly name: string;
}

/** The caller of a stream or call, its hello already checked. */
export interface Peer {
  readonly hello: Hello;
  /** The version that both sides speak. */
  readonly protocol: number;
  /** Network address, for logs. */
  readonly remote: string;
  /** Absent: the server has no guard. */
  readonly caller?: Caller;
}

/** The server's end of any stream. */
export interface StreamHandle {
  /** Bytes that the transport has not taken yet. */
  readonly bufferedBytes: number;
  /** Sends what is queued, then the error, and ends the stream. */
  fail(error: RingkeepError): void;
  /** Sends what is queued and ends the stream. */
  close(): void;
}

export interface ReplyStream extends StreamHandle {
  /**
   * Queues replies. Every request must get one with `end`, cancelled ones too. Replies after the end of the stream,
   * or to ids that are not open, are dropped. When the client does not read, values and rows are replaced by
   * OVERLOADED beyond a bound.
   */
  reply(replies: Reply[]): void;
  /** Tells the client which routers there are, in the place of a list that has not left yet. Absent: the caller has no use for them. */
  sendRouters?(routers: readonly RouterRecord[]): void;
  /** Asks the client to send no new requests. */
  goaway(): void;
}

export interface RequestSink {
  /** New requests with ids that are not open. Fields are decoded, not validated: `operation` may be absent. */
  onRequests(requests: Request[]): void;
  onCancels(ids: number[]): void;
  onCredits(credits: Credit[]): void;
  onEnd(): void;
}

export interface KeyValueHandler {
  /** @throws RingkeepError to refuse the stream */
  onStream(peer: Peer, connection: ReplyStream): RequestSink;
}

export interface TopologyPush extends StreamHandle {
  /** Queues a topology. A watcher that does not read is ended with OVERLOADED; it comes back for the full one. */
  send(topology: Topology): void;
}
export interface EndSink {
  onEnd(): void;
}
export interface TopologyHandler {
  /** @throws RingkeepError to refuse the watcher */
  onWatch(peer: Peer, push: TopologyPush): EndSink;
}

export interface ControlPush extends StreamHandle {
  /** Queues one message. @returns false when the bound is reached or the stream has ended */
  send(part: ControllerPart): boolean;
}
export interface AttachSink {
  onMessage(message: NodeMessage): void;
  onEnd(): void;
}
export interface ControlHandler {
  /** @throws RingkeepError to refuse the node */
  onAttach(peer: Peer, opening: AttachOpening, push: ControlPush): AttachSink;
}

export interface PeerPush extends StreamHandle {
  /** Queues messages, all or none. @returns false when the bound is reached or the stream has ended */
  push(messages: PeerMessage[]): boolean;
}
export interface ReplicationHandler {
  /** @throws RingkeepError to refuse the subscriber */
  onSubscribe(peer: Peer, push: PeerPush): EndSink;
}

/** Answers the calls of admin-calls.ts. */
export type AdminHandler = AdminHandlerFor<Peer>;

/** What a server answers; what is left out is answered as unimplemented. */
export interface Services {
  readonly keyValue?: KeyValueHandler;
  readonly topology?: TopologyHandler;
  readonly control?: ControlHandler;
  readonly replication?: ReplicationHandler;
  readonly admin?: AdminHandler;
}
