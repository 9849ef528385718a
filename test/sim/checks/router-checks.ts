/**
 * Checks how one router process handles the requests of its clients, from both sides of its proxy: every
 * incoming request, every send to a node, and every answer. The proxy's own statistics are compared with
 * these, and never trusted.
 * INVARIANT: it changes only `traceParent`, which identifies a request on both sides. A plain record has no such field. It
 * is identified by its offset while it arrives, and gets the field as soon as the router converts it into an object.
 */
import { ByteBuffer } from '../../../src/common/bytes/byte-buffer.ts';
import { type ForwardedRequest, PROGRESS_NOTICE_MS } from '../../../src/router/proxy/forwarded-request.ts';
import type {
  Connector,
  KeyValueHandler,
  ReplyStream,
  RequestStreamHandlers,
} from '../../../src/wire/protocol/contract.ts';
import type { Reply, Request } from '../../../src/wire/protocol/messages.ts';
import {
  deliverPlainReplies,
  deliverPlainRequests,
  replyPlainTo,
} from '../../../src/wire/protocol/plain-delivery.ts';
import { PlainReplies, writePlainReply } from '../../../src/wire/protocol/plain-replies.ts';
import { PlainRequests } from '../../../src/wire/protocol/plain-requests.ts';
import type { World } from '../world.ts';

/** One time that a request was sent to a node. */
interface Send {
  readonly node: string;
  /** The node's last reply, and when it came. */
  nodeReply: Reply | null;
  repliedAt: number;
}

/** A get that went for several clients. */
interface SharedSend extends Send {
  readonly shareKey: string;
  readonly sentAt: number;
}

/** A request that the proxy has been given. */
interface TrackedRequest {
  readonly name: string;
  readonly write: boolean;
  /** True if it has arrived as a plain record. */
  readonly isPlain: boolean;
  readonly at: number;
  /** Gets of the same key and level have this in common. */
  readonly shareKey: string;
  /** Virtual time at which the time that it was given is over. */
  readonly timeLeftMs: number;
  deadline: number;
  readonly sends: Send[];
}

type OpenRequests = Map<number, TrackedRequest>;

/**
 * A router answers an unsent request at its deadline, and a sent one after a grace period. It checks every
 * SWEEP_MS (proxy.ts).
 */
const SWEEP_MS = 20;
const GRACE_MS = 100;

/** Operations that change no data, however often they are sent. */
const READS: ReadonlySet<Request['operation']> = new Set([
  'get',
  'gets',
  'scan',
  'watch',
  'validate',
  'reserve',
  'snapshot',
]);

/** Longer than any request of a simulated client takes, ms. */
const SHARED_MS = 10_000;

function shareKeyOf({ get, keyspace, key }: Request): string {
  return `${get?.level} ${keyspace} ${Buffer.from(key).toString('latin1')}`;
}

/** A cursor over arriving records, which knows the name of each and gives it to those that are converted. */
class NamedRequests extends PlainRequests {
  /** By the offset of the record. */
  readonly names = new Map<number, string>();

  override toRequest(): Request {
    return Object.assign(super.toRequest(), { traceParent: this.names.get(this.start)! });
  }
}

const seenRequests = new PlainRequests();
const seenReplies = new PlainReplies();

function unanswered(node: string): Send {
  return { node, nodeReply: null, repliedAt: Number.POSITIVE_INFINITY };
}

/** Whether a send can have had no effect. */
function isNotApplied({ nodeReply }: Send): boolean {
  return nodeReply?.failure?.outcome === 'not_applied';
}

export class RouterChecks {
  private readonly world: World;
  private readonly router: string;
  /** By mark. */
  private readonly tracked = new Map<string, TrackedRequest>();
  /** The names of the requests that have been sent as plain records, by their node and their id there. */
  private readonly slots = new Map<string, string>();
  private readonly arriving = new NamedRequests();
  private marks = 0;
  private shared: SharedSend[] = [];

  constructor(world: World, router: string) {
    this.world = world;
    this.router = router;
  }

  /** Requests that need their last reply. */
  get open(): number {
    return this.tracked.size;
  }

  /** Stands in front of the proxy, on the side of the clients. `taken` is called after requests. */
  handler(proxy: KeyValueHandler, afterRequests: () => void): KeyValueHandler {
    return {
      onStream: (peer, connection) => {
        const open: OpenRequests = new Map();
        const sink = proxy.onStream(peer, this.wrapReplyStream(connection, open));
        return {
          onRequests: (requests) => {
            for (const request of requests)
              request.traceParent = this.track(open, peer.remote, request, false);
            sink.onRequests(requests);
            afterRequests();
          },
          onPlainRequests: ({ bytes, end, limit }) => {
            const { arriving } = this;
            seenRequests.open(bytes, end, limit);
            while (seenRequests.next())
              arriving.names.set(
                seenRequests.start,
                this.track(open, peer.remote, seenRequests.toRequest(), true),
              );
            deliverPlainRequests(sink, arriving.open(bytes, end, limit));
            arriving.names.clear();
            afterRequests();
          },
          onCancels: (ids) => sink.onCancels(ids),
          onCredits: (credits) => sink.onCredits(credits),
          onEnd: () => {
            for (const name of open.values()) this.tracked.delete(name.name);
            open.clear();
            sink.onEnd();
          },
        };
      },
    };
  }

  /** Stands behind the proxy, on the side of the nodes. */
  connector(inner: Pick<Connector, 'openStream'>): Pick<Connector, 'openStream'> {
    return {
      openStream: (node, hello, handlers, options) => {
        const sent = new Map<number, Send>();
        const session = inner.openStream(node, hello, this.wrapHandlers(handlers, sent), options);
        return {
          get ready() {
            return session.ready;
          },
          get bufferedBytes() {
            return session.bufferedBytes;
          },
          get pollInbound() {
            return session.pollInbound;
          },
          get receivedBytes() {
            return session.receivedBytes;
          },
          send: (request) => {
            const name = request.traceParent;
            // Without its mark, a request that was plain may reach the node as a record again.
            if (!session.send(this.tracked.get(name)?.isPlain ? { ...request, traceParent: '' } : request))
              return false;
            const isShared = (request.sharedReads ?? 0) > 0;
            sent.set(request.id, isShared ? this.sendShared(node, request) : this.send(node, name));
            return true;
          },
          sendPlain: (bytes, start, end) => {
            if (!session.sendPlain!(bytes, start, end)) return false;
            const { id } = seenRequests.open(bytes, start, end).toRequests()[0]!;
            sent.set(id, this.sendPlain(node, id, bytes, start));
            return true;
          },
          cancel: (id) => session.cancel(id),
          credit: (id, replies) => session.credit(id, replies),
          close: () => session.close(),
        };
      },
    };
  }

  private wrapHandlers(
    handlers: RequestStreamHandlers,
    sent: ReadonlyMap<number, Send>,
  ): RequestStreamHandlers {
    return {
      onWelcome: (welcome) => handlers.onWelcome(welcome),
      onReplies: (replies) => {
        for (const reply of replies) if (reply.end) this.onNodeReply(sent.get(reply.id)!, reply);
        handlers.onReplies(replies);
      },
      onPlainReplies: (replies) => {
        for (const reply of seenReplies.open(replies.bytes, replies.end, replies.limit).toReplies())
          this.onNodeReply(sent.get(reply.id)!, reply);
        deliverPlainReplies(handlers, replies);
      },
      onGoaway: () => {
        this.world.count('router heard goaway');
        handlers.onGoaway();
      },
      onEnd: (error) => handlers.onEnd(error),
    };
  }

  private wrapReplyStream(connection: ReplyStream, open: OpenRequests): ReplyStream {
    return {
      get bufferedBytes() {
        return connection.bufferedBytes;
      },
      reply: (replies) => {
        for (const reply of replies) this.onClientReply(open, reply);
        connection.reply(replies);
      },
      replyPlain: (bytes, start, end) => {
        for (const reply of seenReplies.open(bytes, start, end).toReplies()) this.onClientReply(open, reply);
        this.world.count('router passed an answer on as bytes');
        replyPlainTo(connection, bytes, start, end);
      },
      sendProgress: () => {
        // The router may restart the timeouts of a client's requests only if it tells that client.
        for (const tracked of open.values())
          tracked.deadline = this.world.now + PROGRESS_NOTICE_MS + tracked.timeLeftMs;
        connection.sendProgress?.();
      },
      goaway: () => connection.goaway(),
      fail: (error) => connection.fail(error),
      close: () => connection.close(),
    };
  }

  /** Returns the request's name. */
  private track(open: OpenRequests, client: string, request: Request, isPlain: boolean): string {
    this.marks += 1;
    const name = `${client}'s ${request.operation} ${this.marks}`;
    const deadline = this.world.now + request.timeLeftMs;
    const { now } = this.world;
    const write = !READS.has(request.operation);
    const tracked: TrackedRequest = {
      name,
      write,
      isPlain,
      at: now,
      shareKey: shareKeyOf(request),
      timeLeftMs: request.timeLeftMs,
      deadline,
      sends: [],
    };
    this.tracked.set(name, tracked);
    open.set(request.id, tracked);
    return name;
  }

  /** Checks the send of the record at `start`. A router sends a record only while it arrives, and from the same memory. */
  private sendPlain(node: string, id: number, bytes: Buffer, start: number): Send {
    const { arriving, router } = this;
    const world: World = this.world;
    const name = bytes === arriving.bytes ? arriving.names.get(start) : undefined;
    world.check(name !== undefined, () => `${router} sends ${node} a plain request that is not arriving`);
    this.slots.set(`${node} ${id}`, name);
    return this.send(node, name);
  }

  /** Gives its name to the object that has replaced the slot of a plain request. */
  readonly onHandOver = ({ node, request }: ForwardedRequest): void => {
    request.traceParent = this.slots.get(`${node} ${request.id}`)!;
    this.world.count('router handed a plain request over');
  };

  private send(node: string, name: string): Send {
    const { router } = this;
    const world: World = this.world;
    const send = unanswered(node);
    const tracked = this.tracked.get(name);
    world.check(tracked !== undefined, () => `${router} sends ${name}, which has ended`);
    for (const earlier of tracked.sends) {
      world.check(
        !tracked.write || isNotApplied(earlier),
        () => `invariant 11: ${router} sends ${node} ${tracked.name}, which ${earlier.node} may have applied`,
      );
    }
    if (tracked.sends.length > 0) world.count('router forwarded again');
    tracked.sends.push(send);
    return send;
  }

  /**
   * Checks a request that is sent for several gets. Some may have ended, but each must have arrived before it
   * was sent.
   */
  private sendShared(node: string, request: Request): Send {
    const { now } = this.world;
    const shared = { ...unanswered(node), shareKey: shareKeyOf(request), sentAt: now };
    this.shared = this.shared.filter(({ repliedAt, sentAt }) => repliedAt >= now && now - sentAt < SHARED_MS);
    this.shared.push(shared);
    this.world.count('router sent gets together');
    return shared;
  }

  private onNodeReply(send: Send, reply: Reply): void {
    send.nodeReply = { ...reply };
    send.repliedAt = this.world.now;
  }

  private onClientReply(open: OpenRequests, reply: Reply): void {
    const { router } = this;
    const world: World = this.world;
    const tracked = open.get(reply.id);
    world.check(tracked !== undefined, () => `${router} answers request ${reply.id}, which is not open`);
    if (!reply.end) return;
    open.delete(reply.id);
    this.tracked.delete(tracked.name);
    const { name } = tracked;
    const sharedSends = this.shared.filter(
      ({ shareKey, sentAt }) => !tracked.write && shareKey === tracked.shareKey && sentAt >= tracked.at,
    );
    const sends = [...tracked.sends, ...sharedSends];
    this.checkTime(tracked);
    const { failure } = reply;
    if (failure == null) {
      const isFromNode = sends.some(
        ({ nodeReply }) => nodeReply?.result === reply.result && isSameResult(nodeReply, reply, reply.result),
      );
      world.check(isFromNode, () => `${router} answers ${name} with what no node has said to it`);
      world.count('router passed an answer on');
      return;
    }
    if (failure.outcome === 'not_applied' && tracked.write) {
      const maybeApplied = sends.find((send) => !isNotApplied(send));
      world.check(
        maybeApplied === undefined,
        () =>
          `invariant 11: ${router} tells ${name} ${failure.code} not_applied, ${maybeApplied?.node} may have applied it`,
      );
    }
    const isRouterError = sends.every(({ nodeReply }) => nodeReply?.failure !== failure);
    if (isRouterError) world.count(`router said ${failure.code} ${failure.outcome}`);
  }

  private checkTime({ name, sends, deadline }: TrackedRequest): void {
    const world: World = this.world;
    const graceMs = (sends.at(-1)?.repliedAt ?? 0) > deadline ? GRACE_MS : 0;
    const lateMs = world.now - deadline;
    // Virtual time adds up with rounding errors.
    world.check(lateMs < graceMs + SWEEP_MS + 1, () => `${this.router} answers ${name} ${lateMs} ms late`);
  }
}

function isSameResult(nodeReply: Reply, reply: Reply, part: Reply['result']): boolean {
  if (part === 'failure') return false;
  if (nodeReply[part] === reply[part]) return true;
  const sent = recordOf(reply);
  return sent !== null && sent === recordOf(nodeReply);
}

const record = new ByteBuffer();

/** Returns the result of a reply as a plain record, or null if it cannot be one. */
function recordOf(reply: Reply): string | null {
  record.clear();
  // A router adds its own hint about key copies to a value.
  const value = reply.value ? { ...reply.value, salts: null } : null;
  if (!writePlainReply(record, { ...reply, id: 0, timing: null, waitedMs: 0, value })) return null;
  return record.bytes.toString('latin1', 0, record.length);
}
