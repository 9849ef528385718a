/**
 * Tells a slow link from a server that does not answer, for one request stream. Clients and routers count the
 * timeout of an attempt from the last time that data moved on its stream, because a retry would only queue
 * behind that data (docs/internals/protocol.md, "Slow links"). This file does no I/O and reads no clock.
 * Incoming bytes are observed directly. Outgoing bytes are not, because the send buffers of the kernel and of
 * proxies accept megabytes at once. They count as moving until a reply proves that they have arrived. That is
 * safe because the stream's keepalive ends the stream when the server stops receiving.
 */
import type { RequestStream } from './contract.ts';
import type { Request } from './messages.ts';
import { requestMemoryBytes, sizeOfRequest } from './sizes.ts';

/**
 * From this many bytes of requests whose arrival no reply has confirmed, a stream counts as uploading, and its
 * attempts do not time out. Fewer bytes cross a link of 256 kbit/s well within the shortest attempt.
 */
const UPLOAD_BYTES_MIN = 8 * 1024;

/** A partly received message counts as still arriving for this many ms after its latest bytes. */
const ARRIVAL_GAP_MS_MAX = 500;
/** A stream counts as congested for this many ms after a message was last seen to be still arriving. */
const CONGESTION_MS = 100;

/** Observes the transfers on one request stream. All times are monotonic ms. */
export class TransferMonitor {
  /** The last time at which requests or replies were crossing the link. */
  movedAt = Number.NEGATIVE_INFINITY;
  readonly #stream: Pick<RequestStream, 'pollInbound'>;
  /** The time at which the latest part of an incomplete message arrived, or -Infinity if there is none. */
  #partAt = Number.NEGATIVE_INFINITY;
  #congestedAt = Number.NEGATIVE_INFINITY;
  #lastSentId = 0;
  /** The highest request id with a reply. A stream is ordered, so all earlier requests have arrived too. */
  #arrivedId = 0;
  /** An upload is in progress until the request with this id has arrived. */
  #uploadEndId = 0;
  /** The bytes of the requests after `#uploadEndId` that may not have arrived. */
  #laterBytes = 0;
  /** The first `#markedBytes` of those have arrived once the request `#markId` has. */
  #markId = 0;
  #markedBytes = 0;

  constructor(stream: Pick<RequestStream, 'pollInbound'>) {
    this.#stream = stream;
  }

  /** Records a request that the stream has accepted. Request ids must increase. */
  recordRequest(request: Request): void {
    // A subscription takes many times more memory than bytes on the link, and its reply may not come for a long time.
    const bytes = request.watch?.subscription ? sizeOfRequest(request) : requestMemoryBytes(request);
    this.recordSent(request.id, bytes);
  }

  /** Like `recordRequest`, given the request's id and its `requestMemoryBytes`. */
  recordSent(id: number, bytes: number): void {
    if (this.#arrivedId === this.#lastSentId) this.#laterBytes = 0;
    else if (this.#arrivedId >= this.#markId) this.#laterBytes -= this.#markedBytes;
    this.#lastSentId = id;
    this.#laterBytes += bytes;
    const isUpload = this.#laterBytes >= UPLOAD_BYTES_MIN;
    if (isUpload) {
      this.#uploadEndId = id;
      this.#laterBytes = 0;
    }
    if (!isUpload && this.#arrivedId < this.#markId) return;
    this.#markId = id;
    this.#markedBytes = this.#laterBytes;
  }

  /** Records a reply to the request `id`. */
  recordReply(id: number): void {
    if (id > this.#arrivedId) this.#arrivedId = id;
  }

  /** Updates `movedAt` and the congestion state. Call it before each check for timeouts. */
  poll(now: number): void {
    const inbound = this.#stream.pollInbound?.();
    if (inbound === undefined) return;
    if (inbound !== 'nothing' || this.#arrivedId < this.#uploadEndId) this.movedAt = now;
    if (inbound !== 'nothing') this.#partAt = inbound === 'part' ? now : Number.NEGATIVE_INFINITY;
    if (now - this.#partAt < ARRIVAL_GAP_MS_MAX) this.#congestedAt = now;
  }

  /** Returns whether replies are waiting for the link, so that a late reply says nothing about the server. */
  isCongested(now: number): boolean {
    return now - this.#congestedAt < CONGESTION_MS;
  }
}
