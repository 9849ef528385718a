/**
 * Checks how one router process handles the requests of its clients, from both sides of its proxy: every
 * incoming request, every send to a node, and every answer. The proxy's own statistics are compared with
 * these, and never trusted.
 * INVARIANT: it changes only `traceParent`, which identifies a request on both sides. A plain request has no such field,
 * so it is identified by its content.
 */
import { ByteBuffer } from '../../../src/common/byte-buffer.ts';
import { toLatin1 } from '../../../src/common/bytes.ts';
import { PROGRESS_NOTICE_MS } from '../../../src/router/proxy/forwarded-request.ts';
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
  /** For a request that arrived as a plain record: its `contentOf`. Otherwise empty. */
  readonly content: string;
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

/** Returns the fields of a plain request that a router does not change. Only reads can have the same. */
function contentOf({ operation, keyspace, key, gets, clientId, sequence, attempt }: Request): string {
  const keys = (gets?.keys ?? [key]).map(toLatin1);
  const writeId = READS.has(operation) ? [] : [toLatin1(clientId), sequence];
  return JSON.stringify([operation, keyspace, keys, attempt, ...writeId]);
}

const seenRequests = new PlainRequests();
const seenReplies = new PlainReplies();

/** Whether a send can have had no effect. */
function isNotApplied({ nodeReply }: Send): boolean {
  return nodeReply?.failure?.outcome === 'not_applied';
}

export class RouterChecks {
  private readonly world: World;
  private readonly router: string;
  /** By mark. */
  private readonly tracked = new Map<string, TrackedRequest>();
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
            for (const request of requests) request.traceParent = this.track(open, peer.remote, request, '');
            sink.onRequests(requests);
            afterRequests();
          },
          onPlainRequests: (requests) => {
            for (const request of seenRequests
              .open(requests.bytes, requests.end, requests.limit)
              .toRequests())
              this.track(open, peer.remote, request, contentOf(request));
            deliverPlainRequests(sink, requests);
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
            if (!session.send(request)) return false;
            sent.set(request.id, this.send(node, request));
            return true;
          },
          sendPlain: (bytes, start, end) => {
            if (!session.sendPlain!(bytes, start, end)) return false;
            const request = seenRequests.open(bytes, start, end).toRequests()[0]!;
            sent.set(request.id, this.send(node, request));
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
  private track(open: OpenRequests, client: string, request: Request, content: string): string {
    this.marks += 1;
    const name = `${client}'s ${request.operation} ${this.marks}`;
    const deadline = this.world.now + request.timeLeftMs;
    const { now } = this.world;
    const write = !READS.has(request.operation);
    const tracked: TrackedRequest = {
      name,
      write,
      content,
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

  private send(node: string, request: Request): Send {
    const { router } = this;
    const world: World = this.world;
    const send = { node, nodeReply: null, repliedAt: Number.POSITIVE_INFINITY };
    if ((request.sharedReads ?? 0) > 0) return this.sendShared(send, request);
    const candidates = this.candidatesFor(request);
    const tracked = candidates.find(({ sends }) => sends.every(isNotApplied)) ?? candidates[0];
    world.check(
      tracked !== undefined,
      () => `${router} sends ${request.traceParent || contentOf(request)}, which has ended`,
    );
    for (const earlier of tracked.sends) {
      world.check(
        !tracked.write || isNotApplied(earlier),
        () => `invariant 11: ${router} sends ${node} ${tracked.name}, which ${earlier.node} may have applied`,
      );
    }
    if (tracked.sends.length > 0) world.count('router forwarded again');
    for (const each of tracked.write ? [tracked] : candidates) each.sends.push(send);
    return send;
  }

  /** Returns the open requests for which the router may be sending this one. */
  private candidatesFor(request: Request): TrackedRequest[] {
    const named = this.tracked.get(request.traceParent);
    if (named !== undefined) return [named];
    const content = contentOf(request);
    return request.traceParent === ''
      ? [...this.tracked.values()].filter((each) => each.content === content)
      : [];
  }

  /**
   * Checks a request that is sent for several gets. Some may have ended, but each must have arrived before it
   * was sent.
   */
  private sendShared(send: Send, request: Request): Send {
    const { now } = this.world;
    const shared = Object.assign(send, { shareKey: shareKeyOf(request), sentAt: now });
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

  private checkTime({ name, sends, deadline, write, content }: TrackedRequest): void {
    const world: World = this.world;
    // A plain read also lists the sends of equal reads, so its own last send can be any of them.
    const lastSends = content !== '' && !write ? sends : sends.slice(-1);
    const graceMs = lastSends.some(({ repliedAt }) => repliedAt > deadline) ? GRACE_MS : 0;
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
  if (!writePlainReply(record, { ...reply, id: 0, timing: null, value })) return null;
  return record.bytes.toString('latin1', 0, record.length);
}
