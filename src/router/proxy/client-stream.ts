/** Holds the open requests of one client of a router, and sends that client its replies. */
import { type Reply, type ReplyStream, replyPlainTo } from '../../wire/protocol/index.ts';
import { type ForwardedRequest, type ForwardOwner, PROGRESS_NOTICE_MS } from './forwarded-request.ts';

/** The router's state for one client stream. A unary call is treated as a stream with one request. */
export class ClientStream implements ForwardOwner {
  /** The requests that still need their final reply (`end` set), keyed by the client's request id. */
  readonly open = new Map<number, ForwardedRequest>();
  /** The number of further open requests, which are slots of the byte path (plain-path.ts). */
  slotCount = 0;
  readonly #connection: ReplyStream;
  readonly #scheduleFlush: () => void;
  /** Replies to this client that have not been sent yet. The next call of `flush` sends them together. */
  #replies: Reply[] = [];
  /**
   * The time at which this client was last sent a progress notice, in monotonic ms. The notice is an empty
   * message. It tells the client that a late request or its reply is still crossing the link to a node.
   */
  #progressSentAt = Number.NEGATIVE_INFINITY;

  constructor(connection: ReplyStream, scheduleFlush: () => void) {
    this.#connection = connection;
    this.#scheduleFlush = scheduleFlush;
  }

  /** The number of open requests of both forms. */
  get openCount(): number {
    return this.open.size + this.slotCount;
  }

  /** Sends the plain replies in `[start, end)`, which must already carry the client's request ids. */
  answerPlain(bytes: Buffer, start: number, end: number): void {
    replyPlainTo(this.#connection, bytes, start, end);
  }

  answer(forward: ForwardedRequest, reply: Reply): void {
    reply.id = forward.clientRequestId;
    if (reply.end) this.open.delete(forward.clientRequestId);
    this.queue(reply);
  }

  onReplaced(replacement: ForwardedRequest): void {
    this.open.set(replacement.clientRequestId, replacement);
  }

  reportProgress(now: number): boolean {
    if (this.#connection.sendProgress === undefined) return false;
    if (now - this.#progressSentAt >= PROGRESS_NOTICE_MS) {
      this.#progressSentAt = now;
      this.#connection.sendProgress();
    }
    return true;
  }

  /** Queues a reply until the next call of `flush`. The reply must already carry the client's request id. */
  queue(reply: Reply): void {
    if (this.#replies.length === 0) this.#scheduleFlush();
    this.#replies.push(reply);
  }

  flush(): void {
    const replies = this.#replies;
    this.#replies = [];
    this.#connection.reply(replies);
  }
}
