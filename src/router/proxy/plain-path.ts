/**
 * The router's byte path. It forwards a plain request (wire/protocol/plain-requests.ts) to its partition's leader as it
 * arrives, and the plain reply to the client, and changes only their headers. Meanwhile the request is a slot
 * (plain-slots.ts). This file knows only that usual course. It declines a request that cannot be sent at once, and *hands
 * over* one to which anything else happens: the slot becomes the `ForwardedRequest` that the general code would have had.
 * INVARIANT: a slot's request has been sent once, to a connection that is still open, and its client still waits for it.
 * INVARIANT: a get gets a slot only while `SingleFlight` knows no get of its key, and at most KEY_IN_FLIGHT_MAX gets of a
 * key have slots. They are handed over before any other get of the key joins, so none of them ever has to wait.
 */

import { ByteBuffer } from '../../common/bytes/byte-buffer.ts';
import { detachFields } from '../../common/bytes/bytes.ts';
import { partitionBetween } from '../../common/cluster/hash.ts';
import { isModulus } from '../../common/cluster/partition-map.ts';
import { assert } from '../../common/errors.ts';
import { ROUTER_REQUESTS_MAX } from '../../common/limits.ts';
import {
  isPlainReceipt,
  PLAIN_GET,
  PLAIN_VALUES,
  PlainReplies,
  type PlainRequests,
  plainMemoryBytes,
  type Reply,
  writePlainReceipt,
} from '../../wire/protocol/index.ts';
import type { ClientStream } from './client-stream.ts';
import { createForward, PROGRESS_NOTICE_MS, REQUEST_BYTES, timeoutOf } from './forwarded-request.ts';
import { bucketOf, KEY_BUCKETS } from './key-buckets.ts';
import type { ProxySettings } from './options.ts';
import { NO_SLOT, PlainSlots } from './plain-slots.ts';
import type { RequestCounters } from './request-counters.ts';
import type { PlainEvents, RequestPipeline } from './request-pipeline.ts';
import type { RouterLoad } from './router-load.ts';
import type { Route, Routing } from './routing.ts';
import type { SaltedReads } from './salted-reads.ts';
import { KEY_IN_FLIGHT_MAX, type SingleFlight, sharedKey } from './single-flight.ts';

/** A larger record is declined. Its objects cost little beside its bytes, and it might not fit into a message. */
const RECORD_BYTES_MAX = 512 * 1024;

/** The router's state that the byte path shares with the general code. */
export interface PlainPathOptions {
  readonly settings: ProxySettings;
  readonly counters: RequestCounters;
  readonly load: RouterLoad;
  readonly routing: Routing;
  readonly leaderRoute: (partition: number) => Route | null;
  readonly pipelines: ReadonlyMap<string, RequestPipeline>;
  readonly singleFlight: SingleFlight;
  readonly saltedReads: SaltedReads;
}

/** Forwards plain requests and their replies without building objects. */
export class PlainPath implements PlainEvents {
  readonly #options: PlainPathOptions;
  readonly #slots: PlainSlots<ClientStream, RequestPipeline>;
  /** The slots of single gets: KEY_IN_FLIGHT_MAX places for each bucket of keys. */
  readonly #gets = new Int32Array(KEY_BUCKETS * KEY_IN_FLIGHT_MAX);
  /** Consecutive replies to one client, which are passed on together. Null outside `RequestPipeline`'s handler. */
  #runClient: ClientStream | null = null;
  #runStart = 0;
  #runEnd = 0;
  readonly #receipt = new ByteBuffer();
  readonly #receiptCursor = new PlainReplies();

  constructor(options: PlainPathOptions) {
    this.#options = options;
    this.#slots = new PlainSlots(Math.min(options.settings.limits.requestsMax, ROUTER_REQUESTS_MAX));
  }

  // ------------------------------------------------------------ requests

  /** Admits the cursor's current request and sends it to its leader. Returns false, and does neither, if it declines. */
  forward(client: ClientStream, request: PlainRequests, now: number): boolean {
    const { load, routing, leaderRoute, pipelines, settings } = this.#options;
    const { items, kind, id, isTimed, userId: user } = request;
    const length = request.end - request.start;
    if (length > RECORD_BYTES_MAX || !this.#slots.hasRoom(length)) return false;
    const keyStart = items.keyStart(0);
    const keyEnd = items.keyEnd(0);
    const bucket = kind === PLAIN_GET ? bucketOf(request.bytes, keyStart, keyEnd) : 0;
    if (kind === PLAIN_GET && !this.#isQuietKey(bucket, now)) return false;
    const { modulus } = request;
    if (modulus > 0 && !isModulus(modulus, routing.basePartitions)) return false;
    const route = leaderRoute(
      partitionBetween(request.bytes, keyStart, keyEnd, modulus || routing.basePartitions),
    );
    const pipeline = route === null ? undefined : pipelines.get(route.node);
    if (route === null || pipeline === undefined || !pipeline.acceptsPlain(user)) return false;
    const memoryBytes = plainMemoryBytes(request);
    const bytes = REQUEST_BYTES + memoryBytes;
    if (load.exceededBound(user, bytes) !== null) return false;

    load.charge(user, bytes);
    const mayQueue =
      load.mayQueue(user, pipeline.load) && !(pipeline.isStuck && load.isHalfFull(bytes, client.openCount));
    request.timeLeftMs = timeoutOf(request.timeLeftMs);
    request.isTimed = isTimed || settings.latency !== undefined;
    // Only routers may set `sharedReads`.
    if (!request.isWrite) request.sharedReads = 0;
    if (!mayQueue || !pipeline.sendPlain(request, memoryBytes)) {
      load.release(user, bytes);
      request.id = id;
      request.isTimed = isTimed;
      return false;
    }

    const slots = this.#slots;
    const slot = slots.add(request, client, pipeline);
    slots.clientRequestId[slot] = id;
    slots.nodeRequestId[slot] = request.id;
    slots.user[slot] = user;
    slots.bytes[slot] = bytes;
    slots.epoch[slot] = route.epoch;
    slots.sentAt[slot] = now;
    slots.quietMs[slot] = Math.min(request.timeLeftMs, PROGRESS_NOTICE_MS);
    slots.kind[slot] = kind;
    slots.calls[slot] = items.count;
    slots.deletes[slot] = request.isWrite ? items.deletes : 0;
    slots.isTimed[slot] = isTimed ? 1 : 0;
    slots.bucket[slot] = bucket;
    if (kind === PLAIN_GET) this.#gets[this.#placeOfGet(bucket, NO_SLOT)] = slot;
    pipeline.trackPlain(request.id, slot, user);
    client.slotCount += 1;
    return true;
  }

  /** Returns whether a get of a key in this bucket would neither wait for other gets nor be sent to a copy. */
  #isQuietKey(bucket: number, now: number): boolean {
    const { singleFlight, saltedReads } = this.#options;
    if (singleFlight.hasKeyIn(bucket) || saltedReads.mayHaveKeyIn(bucket, now)) return false;
    return this.#placeOfGet(bucket, NO_SLOT) >= 0;
  }

  /** Returns the bucket's place in `#gets` that holds `slot`, or -1. */
  #placeOfGet(bucket: number, slot: number): number {
    for (let place = bucket * KEY_IN_FLIGHT_MAX; place < (bucket + 1) * KEY_IN_FLIGHT_MAX; place++)
      if (this.#gets[place] === slot) return place;
    return -1;
  }

  // ------------------------------------------------------------ replies

  answer(slot: number, reply: PlainReplies, now: number): boolean {
    const { counters, load, saltedReads, settings } = this.#options;
    const slots = this.#slots;
    const kind = slots.kind[slot]!;
    // The reply says that the key is not salted, which may be news.
    if (kind === PLAIN_GET && saltedReads.mayHaveKeyIn(slots.bucket[slot]!, now)) return false;
    const isSlow = settings.latency?.isSlow(slots.sentAt[slot]!, now) === true;
    if (isSlow && settings.latency!.wouldExplain(slots.pipeline[slot]!.node, slots.sentAt[slot]!, now))
      return false;
    // A record has no room for the router's stages, so a timed request gets an ordinary reply.
    const timed = slots.isTimed[slot] === 1 ? reply.toReply() : null;
    if (timed !== null && !settings.latency?.completeTiming(timed, slots.sentAt[slot]!, now)) return false;
    const operation = kind < PLAIN_GET ? 'put' : 'get';
    const calls = reply.kind === PLAIN_VALUES ? reply.valueCount : slots.calls[slot]!;
    const deletes = slots.deletes[slot]!;
    if (operation === 'put') counters.succeeded.put += calls - deletes;
    else counters.succeeded.get += calls;
    counters.succeeded.delete += deletes;
    settings.latency?.requests.record(operation, calls, deletes, now - slots.sentAt[slot]!);
    if (isSlow) settings.latency!.countSlow('OK', calls, now);

    if (timed === null) this.#passOn(slot, reply);
    else {
      timed.id = slots.clientRequestId[slot]!;
      slots.client[slot]!.queue(timed);
    }
    load.release(slots.user[slot]!, slots.bytes[slot]!);
    slots.pipeline[slot]!.endPlain(slots.nodeRequestId[slot]!, slots.user[slot]!);
    this.#release(slot);
    return true;
  }

  /** Adds the cursor's current record to the replies that go to the slot's client. */
  #passOn(slot: number, reply: PlainReplies): void {
    reply.id = this.#slots.clientRequestId[slot]!;
    reply.hasStages = false;
    const client = this.#slots.client[slot]!;
    if (client !== this.#runClient || reply.start !== this.#runEnd) {
      this.flushAnswers(reply);
      this.#runClient = client;
      this.#runStart = reply.start;
    }
    this.#runEnd = reply.end;
  }

  answerWithReceipt(slot: number, reply: Reply, now: number): boolean {
    // After a stall, a node sends receipts as ordinary replies, which name the cause. Only slow and timed requests need it.
    if (
      this.#slots.isTimed[slot] === 1 ||
      this.#options.settings.latency?.isSlow(this.#slots.sentAt[slot]!, now)
    )
      return false;
    const record = this.#receipt;
    record.clear();
    if (!reply.end || !reply.receipt || !isPlainReceipt(reply.receipt)) return false;
    writePlainReceipt(record, reply.id, reply.receipt);
    const cursor = this.#receiptCursor.open(record.bytes, 0, record.length);
    if (!cursor.next() || !this.answer(slot, cursor, now)) return false;
    this.flushAnswers(cursor);
    return true;
  }

  flushAnswers({ bytes }: PlainReplies): void {
    const client = this.#runClient;
    this.#runClient = null;
    client?.answerPlain(bytes, this.#runStart, this.#runEnd);
  }

  #release(slot: number): void {
    const slots = this.#slots;
    if (slots.kind[slot] === PLAIN_GET) this.#gets[this.#placeOfGet(slots.bucket[slot]!, slot)] = NO_SLOT;
    slots.client[slot]!.slotCount -= 1;
    slots.release(slot);
  }

  // ------------------------------------------------------------ handing over

  handOver(slot: number): void {
    const slots = this.#slots;
    const client = slots.client[slot]!;
    const pipeline = slots.pipeline[slot]!;
    const sentAt = slots.sentAt[slot]!;
    const record = slots.read(slot);
    const { bytes, items } = record;
    const { routing, singleFlight } = this.#options;
    const modulus = record.modulus || routing.basePartitions;
    const partition = partitionBetween(bytes, items.keyStart(0), items.keyEnd(0), modulus);
    // The record has the header that the node got, and `createForward` takes that of the client.
    const request = record.toRequest();
    detachFields(request);
    request.id = slots.clientRequestId[slot]!;
    request.timed = slots.isTimed[slot] === 1;
    const forward = createForward(client, request, partition, sentAt);
    assert(forward.bytes === slots.bytes[slot], 'both forms of a request count the same bytes');
    request.id = record.id;
    request.timed = record.isTimed;
    forward.epoch = slots.epoch[slot]!;
    forward.sharedKey = sharedKey(request);
    if (forward.sharedKey !== null) assert(!singleFlight.join(forward), 'a get that was sent does not wait');
    client.open.set(forward.clientRequestId, forward);
    pipeline.adopt(forward, sentAt);
    this.#options.settings.onHandOver?.(forward);
    this.#release(slot);
  }

  handOverSentOn(pipeline: RequestPipeline): void {
    this.#handOverWhere((slot) => this.#slots.pipeline[slot] === pipeline);
  }

  /** Hands over the requests of one client. */
  handOverFrom(client: ClientStream): void {
    if (client.slotCount > 0) this.#handOverWhere((slot) => this.#slots.client[slot] === client);
  }

  /** Hands over the single gets of this key, and of the others in its bucket. */
  handOverGetsOf(key: Uint8Array): void {
    const first = bucketOf(key) * KEY_IN_FLIGHT_MAX;
    for (let place = first; place < first + KEY_IN_FLIGHT_MAX; place++)
      if (this.#gets[place] !== NO_SLOT) this.handOver(this.#gets[place]!);
  }

  handOverAll(): void {
    this.#handOverWhere(() => true);
  }

  /** Hands over the requests that have been open for so long that `Dispatcher.sweep` may have to act on them. */
  sweep(now: number): void {
    const { sentAt, quietMs } = this.#slots;
    this.#handOverWhere((slot) => now - sentAt[slot]! >= quietMs[slot]!);
    this.#slots.trim();
  }

  #handOverWhere(predicate: (slot: number) => boolean): void {
    for (let slot = this.#slots.first; slot !== NO_SLOT;) {
      const next = this.#slots.after(slot);
      if (predicate(slot)) this.handOver(slot);
      slot = next;
    }
  }
}
