/**
 * One open stream of a user: its requests are checked and metered, and it ends with what it was opened by.
 * INVARIANT: a stream whose user has lost any right is ended as if the network had broken. Its client comes again, is checked anew and repeats what
 * was open: so a watch, a scan or a request that waits outlives no right.
 */
import type { Rights } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { KEYSPACE_BYTES_MAX } from '../../common/limits.ts';
import {
  callsOf,
  describe,
  heldBytes,
  type Reply,
  type ReplyStream,
  type Request,
  type RequestSink,
  type StreamEnd,
  sizeOfReply,
  toFailure,
} from '../protocol/index.ts';
import type { Actor, Audit } from './audit.ts';
import { type Meter, pass, type Rates } from './rates.ts';
import { missingRight } from './request-rights.ts';
import type { SignedIn } from './sign-in.ts';

/** What the visits of a process share. */
export interface House {
  readonly audit: Audit;
  readonly rates: Rates;
  readonly visits: Set<Visit>;
  /** By the present policy and time; null: the user is signed in no more. */
  rightsOf(user: SignedIn): Rights | null;
}

const ENDED = 'the credentials or rights of this connection have ended';

/** See the head of this file. */
export class Visit {
  readonly user: SignedIn;
  readonly #house: House;
  readonly #actor: Actor;
  readonly #end: StreamEnd;
  #rights: Rights;
  /** The meters that the answers of open requests are paid to. */
  readonly #paying = new Map<number, readonly Meter[]>();

  /** @throws RingkeepError UNAVAILABLE if the user is signed in no more */
  constructor(house: House, user: SignedIn, actor: Actor, end: StreamEnd) {
    const rights = house.rightsOf(user);
    if (rights === null) throw new RingkeepError('UNAVAILABLE', ENDED);
    this.user = user;
    this.#house = house;
    this.#actor = actor;
    this.#end = end;
    this.#rights = rights;
  }

  /** Goes by the policy and the time as they are now. */
  review(): void {
    const rights = this.#house.rightsOf(this.user);
    if (rights?.includes(this.#rights)) this.#rights = rights;
    else {
      this.#house.visits.delete(this);
      this.#end.fail(new RingkeepError('UNAVAILABLE', ENDED, 'unknown'));
    }
  }

  /** Returns the end of a stream's sink: the visit counts from now until then. */
  begin(sink: { onEnd(): void }): () => void {
    this.#house.visits.add(this);
    return () => {
      this.#house.visits.delete(this);
      sink.onEnd();
    };
  }

  /** Stands between a stream of requests and its handler. */
  serve(stream: ReplyStream, open: (stream: ReplyStream) => RequestSink): RequestSink {
    const sink = open({
      get bufferedBytes() {
        return stream.bufferedBytes;
      },
      reply: (replies) => {
        if (this.#paying.size > 0) this.#pay(replies);
        stream.reply(replies);
      },
      ...(stream.tellRouters && { tellRouters: stream.tellRouters.bind(stream) }),
      goaway: () => stream.goaway(),
      fail: (error) => stream.fail(error),
      close: () => stream.close(),
    });
    return {
      onRequests: (requests) => {
        const allowed = requests.filter((request) => this.#passes(request, stream));
        if (allowed.length > 0) sink.onRequests(allowed);
      },
      onCancels: (ids) => sink.onCancels(ids),
      onCredits: (credits) => sink.onCredits(credits),
      onEnd: this.begin(sink),
    };
  }

  #passes(request: Request, stream: ReplyStream): boolean {
    // Of routers alone.
    request.sharedReads = 0;
    const error = this.#denial(request) ?? this.#excess(request);
    if (error === null && !request.salt) return true;
    const keyspace = request.keyspace.slice(0, KEYSPACE_BYTES_MAX);
    if (error === null) {
      this.#house.audit.salted(this.#actor, keyspace);
      return true;
    }
    this.#house.audit.refused({ ...this.#actor, code: error.code, reason: describe(error), keyspace });
    stream.reply([{ id: request.id, end: true, result: 'failure', failure: toFailure(error) }]);
    return false;
  }

  #denial(request: Request): RingkeepError | null {
    const right = this.#rights.isEverything ? null : missingRight(this.#rights, request);
    if (right === null) return null;
    const text = `no role of user ${this.user.name} gives the right ${right} that this ${request.operation ?? 'request'} needs`;
    return new RingkeepError('PERMISSION_DENIED', text);
  }

  #excess(request: Request): RingkeepError | null {
    const { rates } = this.#house;
    if (rates.isEmpty) return null;
    const now = performance.now();
    const meters = rates.metersOf(this.user.name, request.keyspace, now);
    if (meters.length === 0) return null;
    const cost = { calls: request.batch?.items.length || callsOf(request) || 1, bytes: heldBytes(request) };
    const refusal = pass(meters, { ...cost, isBack: request.attempt > 1 }, now);
    if (refusal === null && meters.some(({ countsBytes }) => countsBytes))
      this.#paying.set(request.id, meters);
    return refusal;
  }

  /** How long a read is shows only now. */
  #pay(replies: readonly Reply[]): void {
    const now = performance.now();
    for (const reply of replies) {
      const meters = this.#paying.get(reply.id) ?? [];
      if (reply.end) this.#paying.delete(reply.id);
      if (reply.receipt ?? reply.failure) continue;
      for (const meter of meters) if (meter.countsBytes) meter.take(sizeOfReply(reply), now);
    }
  }
}
