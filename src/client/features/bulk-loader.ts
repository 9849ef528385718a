/**
 * Writes many values for less than single puts cost: those of a partition go as one run, which is one operation here, where the runs of
 * engine/coalescer.ts are made of an operation for each call. It waits for runs to fill, so it is for who has many values at hand.
 * The caller never has two writes of one key open.
 * INVARIANT: no value fails because of another: those of a run that is refused go alone.
 */
import { RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import { COALESCED_BYTES_TARGET, COALESCED_OPERATIONS_MAX } from '../../common/limits.ts';
import { type BatchItem, messageWithoutCode, type PutOperation } from '../../wire/protocol/index.ts';
import { type Ack, coalescedSpec, NO_OPTIONS, type OperationSpec, putSpec } from '../calls/index.ts';
import { isPermanentDataLoss, retryClass } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';

/** While other runs are under way, one that is not full waits so long for more, ms. */
const LINGER_MS = 50;

/** Told once, after the call, when a write has ended: with the error if it has failed. */
type DoneCallback = (error?: unknown) => void;

/** Values of one partition that wait. */
interface PendingBatch {
  readonly items: BatchItem[];
  readonly callbacks: DoneCallback[];
  bytes: number;
}

/** See the head of this file. The client is connected. */
export class BulkLoader {
  readonly #context: KeyspaceContext;
  readonly #options: { readonly ack?: Ack };
  readonly #waiting = new Map<number, PendingBatch>();
  #inFlight = 0;
  #timer: NodeJS.Timeout | undefined;
  #isFlushScheduled = false;
  /** False once a server has turned out to speak an earlier protocol. */
  #supportsCoalescing = true;

  constructor(context: KeyspaceContext, ack?: Ack) {
    this.#context = context;
    this.#options = ack === undefined ? NO_OPTIONS : { ack };
  }

  /** Writes bytes under the tag of their codec; they must not change meanwhile. Fails as a put does. */
  put(key: Uint8Array, put: PutOperation, done: DoneCallback): void {
    const item: BatchItem = { key, operation: 'put', put };
    if (!this.#supportsCoalescing || put.value.length >= COALESCED_BYTES_TARGET)
      return void this.#writeAlone(item, done);
    const partition = partitionOf(key, this.#context.cluster.partitions);
    let batch = this.#waiting.get(partition);
    if (batch === undefined) {
      batch = { items: [], callbacks: [], bytes: 0 };
      this.#waiting.set(partition, batch);
      this.#scheduleFlush();
    }
    batch.callbacks.push(done);
    batch.bytes += key.length + put.value.length;
    if (batch.items.push(item) === COALESCED_OPERATIONS_MAX || batch.bytes >= COALESCED_BYTES_TARGET)
      void this.#send(partition, batch);
  }

  /** At the end of the turn, when the caller has given all that it has. */
  #scheduleFlush(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    setImmediate(() => {
      this.#isFlushScheduled = false;
      if (this.#inFlight === 0) this.#sendAll();
      else if (this.#waiting.size > 0) this.#timer ??= setTimeout(() => this.#sendAll(), LINGER_MS);
    });
  }

  #sendAll(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const [partition, batch] of this.#waiting) void this.#send(partition, batch);
  }

  async #send(partition: number, { items, callbacks }: PendingBatch): Promise<void> {
    this.#waiting.delete(partition);
    this.#inFlight++;
    const error = await this.#submit(() => coalescedSpec(this.#context, items, this.#options));
    this.#inFlight--;
    this.#scheduleFlush();
    const isRefusal =
      error instanceof RingkeepError && (retryClass(error.code) === 'never' || isPermanentDataLoss(error));
    if (isRefusal && error.outcome === 'not_applied') {
      if (error.code === 'VERSION_MISMATCH') this.#supportsCoalescing = false;
      for (const [index, item] of items.entries()) void this.#writeAlone(item, callbacks[index]!);
      return;
    }
    // An earlier attempt of a refused run may still take effect, behind what is written next; and which value it is refused for is not known.
    const failure = isRefusal
      ? new RingkeepError('UNAVAILABLE', messageWithoutCode(error), error.outcome, { cause: error })
      : error;
    for (const done of callbacks) done(failure);
  }

  async #writeAlone({ key, put }: BatchItem, done: DoneCallback): Promise<void> {
    const { value, codec, ttlMs } = put!;
    const options = ttlMs ? { ...this.#options, ttlMs } : this.#options;
    done(await this.#submit(() => putSpec(this.#context, key, value, codec, options)));
  }

  /** Resolves with the error, if there is one. */
  async #submit(buildSpec: () => OperationSpec): Promise<unknown> {
    try {
      await this.#context.runner.submit(buildSpec());
      return undefined;
    } catch (error) {
      return error;
    }
  }
}
