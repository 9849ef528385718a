/**
 * Enforces a user's rights and rate limits on one open stream, and ends the stream when the user's
 * credentials expire or are revoked.
 * INVARIANT: if the user loses any right, the stream ends as if the network had failed. The client
 * reconnects, is authorized again and retries its open requests, so no watch, scan or waiting request
 * outlives the right that it needs.
 */
import { createHash, randomUUID } from 'node:crypto';
import type { Rights } from '../../access/policy/index.ts';
import { assert, messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { CLIENT_ID_BYTES, KEYSPACE_BYTES_MAX } from '../../common/limits.ts';
import {
  deliverPlainRequests,
  type Peer,
  PlainReplies,
  PlainRequests,
  type Reply,
  type ReplyStream,
  type Request,
  type RequestSink,
  type StreamHandle,
  toFailure,
} from '../protocol/index.ts';
import { userIdOf } from '../server/index.ts';
import type { Actor, AuditLog } from './audit.ts';
import type { AuthenticatedUser } from './authenticator.ts';
import type { RateLimits } from './rates.ts';
import {
  allowsPlain,
  isReadOnlyBatch,
  missingRight,
  refusalHint,
  restrictKeyspaceListing,
} from './request-rights.ts';
import type { ReservationBudget } from './reservation-budget.ts';
import { StreamMeter } from './stream-meter.ts';

/** The state that all authorized streams of a process share. */
export interface AuthContext {
  readonly audit: AuditLog;
  readonly rates: RateLimits;
  readonly reservations: ReservationBudget;
  readonly streams: Set<AuthorizedStream>;
  /**
   * Returns the user's rights under the current policy, or null if the user's credentials have expired or
   * were revoked.
   */
  rightsOf(user: AuthenticatedUser): Rights | null;
}

const REVOKED_MESSAGE = 'the credentials or rights of this connection expired or were revoked';

/** The cursor over the plain replies that are being charged to rate limiters. */
const chargedReplies = new PlainReplies();

/** Checks each request on one user's stream against that user's rights and rate limits. */
export class AuthorizedStream {
  readonly user: AuthenticatedUser;
  readonly #userId: number;
  readonly #context: AuthContext;
  readonly #actor: Actor;
  readonly #stream: StreamHandle;
  #rights: Rights;
  readonly #meter: StreamMeter;
  /** The cursor over the plain requests that have passed the checks. */
  readonly #allowed = new PlainRequests();
  /**
   * Goes before the ids of this stream's subscriptions. Their ranges are checked only when they are added, so no other
   * stream may continue them, not even the user's next one.
   */
  #subscriptionPrefix: string | null = null;

  /** @throws RingkeepError UNAVAILABLE if the user's credentials have expired or were revoked */
  constructor(context: AuthContext, user: AuthenticatedUser, actor: Actor, stream: StreamHandle) {
    const rights = context.rightsOf(user);
    if (rights === null) throw new RingkeepError('UNAVAILABLE', REVOKED_MESSAGE);
    this.user = user;
    this.#userId = userIdOf(user);
    this.#context = context;
    this.#actor = actor;
    this.#stream = stream;
    this.#rights = rights;
    this.#meter = new StreamMeter(context.rates, user.name);
  }

  /**
   * Checks the user against the current policy and time, and fails the stream if the user has lost any right.
   */
  reauthorize(): void {
    const rights = this.#context.rightsOf(this.user);
    if (rights?.includes(this.#rights)) this.#rights = rights;
    else {
      this.#context.streams.delete(this);
      this.#stream.fail(new RingkeepError('UNAVAILABLE', REVOKED_MESSAGE, 'unknown'));
    }
  }

  /**
   * Adds this stream to the set of streams that are authorized again when the access policy changes or
   * credentials expire. Returns an `onEnd` callback that removes the stream from that set and then calls
   * `sink.onEnd`.
   */
  register(sink: { onEnd(): void }): () => void {
    this.#context.streams.add(this);
    return () => {
      this.#context.streams.delete(this);
      sink.onEnd();
    };
  }

  /**
   * Wraps the handler of a request stream, so that it receives only requests that pass the rights and rate
   * checks.
   */
  intercept(stream: ReplyStream, { hello }: Peer, open: (stream: ReplyStream) => RequestSink): RequestSink {
    const sink = open({
      get bufferedBytes() {
        return stream.bufferedBytes;
      },
      reply: (replies) => stream.reply(this.#meter.awaitsReplies ? this.#meterReplies(replies) : replies),
      ...(stream.replyPlain && {
        replyPlain: (bytes, start, end) => {
          if (this.#meter.awaitsReplies) this.#meterPlainReplies(bytes, start, end, stream);
          else stream.replyPlain!(bytes, start, end);
        },
      }),
      ...(stream.sendRouters && { sendRouters: stream.sendRouters.bind(stream) }),
      ...(stream.sendProgress && { sendProgress: stream.sendProgress.bind(stream) }),
      goaway: () => stream.goaway(),
      fail: (error) => stream.fail(error),
      close: () => stream.close(),
    });
    return {
      onRequests: (requests, queuedMs) => {
        const allowed = requests.filter((request) => this.#admit(request, stream));
        for (const request of allowed) this.#attribute(request, hello.clientId);
        if (allowed.length > 0) sink.onRequests(allowed, queuedMs);
      },
      onPlainRequests: (requests) => this.#admitPlain(requests, stream, sink),
      onCancels: (ids) => sink.onCancels(ids),
      onCredits: (credits) => sink.onCredits(credits),
      onEnd: this.register(sink),
    };
  }

  /**
   * Passes the allowed plain requests to the sink, and refuses the others. Their client ids stay as they are, because
   * a plain batch has only writes (see `#attribute`).
   */
  #admitPlain(requests: PlainRequests, stream: ReplyStream, sink: RequestSink): void {
    // The requests from this offset up to the current one are allowed, and have not been passed on yet.
    let allowedAt = requests.end;
    while (requests.next()) {
      requests.userId = this.#userId;
      if (!requests.isWrite) requests.sharedReads = 0;
      const error =
        this.#checkPlainRights(requests) ?? this.#meter.checkPlainRequest(requests, this.#rights.isAdmin);
      if (error === null) continue;
      this.#passPlain(sink, requests.bytes, allowedAt, requests.start);
      allowedAt = requests.end;
      stream.reply([this.#refuse({ id: requests.id, keyspace: requests.keyspace }, error)]);
    }
    this.#passPlain(sink, requests.bytes, allowedAt, requests.end);
  }

  #passPlain(sink: RequestSink, bytes: Buffer, start: number, end: number): void {
    if (end > start) deliverPlainRequests(sink, this.#allowed.open(bytes, start, end));
    this.#allowed.close();
  }

  #checkPlainRights(request: PlainRequests): RingkeepError | null {
    if (this.#rights.allowsEverything || allowsPlain(this.#rights, request)) return null;
    const error = this.#checkRights(request.toRequest());
    assert(error !== null, 'a request needs the same rights in both of its forms');
    return error;
  }

  /**
   * Marks an allowed request as this user's. A batch of a user who may only read its keys also gets a client
   * id that is specific to the user, so that it cannot use up the sequence numbers of another user's client
   * or see that client's results. Real writes keep their client id, because a retry must be recognized even
   * if it arrives with the credentials of another user.
   */
  #attribute(request: Request, streamClientId: Uint8Array): void {
    request.userId = this.#userId;
    const subscription = request.watch?.subscription;
    if (subscription?.id) {
      this.#subscriptionPrefix ??= randomUUID();
      subscription.id = this.#subscriptionPrefix + subscription.id;
    }
    if (this.#rights.allowsEverything || !isReadOnlyBatch(this.#rights, request)) return;
    const clientId = request.clientId.length > 0 ? request.clientId : streamClientId;
    // An id of the wrong length is passed on, so that the request is refused as invalid.
    if (clientId.length !== CLIENT_ID_BYTES) return;
    const hash = createHash('sha256').update(clientId).update(this.user.name).digest();
    request.clientId = hash.subarray(0, CLIENT_ID_BYTES);
  }

  #admit(request: Request, stream: ReplyStream): boolean {
    // `sharedReads` tells a node that a router has merged several clients' gets into this request. Only
    // routers may set the field, so a user's value is discarded.
    request.sharedReads = 0;
    restrictKeyspaceListing(this.#rights, request);
    const error = this.#checkRights(request) ?? this.#meter.checkRequest(request, this.#rights.isAdmin);
    if (error === null && request.reserve)
      this.#context.reservations.restrict(this.user.name, this.#rights, request.reserve, performance.now());
    if (error !== null) stream.reply([this.#refuse(request, error)]);
    else if (request.salt) {
      const keyspace = request.keyspace.slice(0, KEYSPACE_BYTES_MAX);
      this.#context.audit.recordSalt(this.#actor, keyspace, request.traceParent);
    }
    return error === null;
  }

  /** Records a refusal in the audit log, and returns its reply. */
  #refuse(request: Pick<Request, 'id' | 'keyspace'> & { traceParent?: string }, error: RingkeepError): Reply {
    const keyspace = request.keyspace.slice(0, KEYSPACE_BYTES_MAX);
    const refusal = { ...this.#actor, code: error.code, reason: messageWithoutCode(error), keyspace };
    this.#context.audit.recordRefusal(refusal, request.traceParent);
    return { id: request.id, end: true, result: 'failure', failure: toFailure(error) };
  }

  #checkRights(request: Request): RingkeepError | null {
    const right = this.#rights.allowsEverything ? null : missingRight(this.#rights, request);
    if (right === null) return null;
    const text = `no role of user ${this.user.name} grants the ${right} right that this ${request.operation ?? 'request'} needs`;
    return new RingkeepError('PERMISSION_DENIED', text + refusalHint(this.#rights, request));
  }

  /** Returns the replies, with a failure in place of each that a byte limit refuses. */
  #meterReplies(replies: readonly Reply[]): Reply[] {
    const now = performance.now();
    return replies.map((reply) => {
      const allowed = this.#meter.withholdChanges(reply, now);
      const refused = this.#meter.checkReply(allowed, now);
      return refused === null ? allowed : this.#refuse(refused, refused.error);
    });
  }

  /** Sends plain replies, with a failure in place of each that a byte limit refuses. */
  #meterPlainReplies(bytes: Buffer, start: number, end: number, stream: ReplyStream): void {
    const now = performance.now();
    const allowed: [start: number, end: number][] = [[start, end]];
    const failures: Reply[] = [];
    const reply = chargedReplies.open(bytes, start, end);
    while (reply.next()) {
      const refused = this.#meter.checkPlainReply(reply, now);
      if (refused === null) continue;
      failures.push(this.#refuse(refused, refused.error));
      allowed.at(-1)![1] = reply.start;
      allowed.push([reply.end, end]);
    }
    reply.close();
    for (const [from, to] of allowed) if (to > from) stream.replyPlain!(bytes, from, to);
    if (failures.length > 0) stream.reply(failures);
  }
}
