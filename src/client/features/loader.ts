/**
 * Writes many values for less than single puts cost: those of a partition go as one run, which is one operation here, where the runs of
 * engine/runs.ts are made of an operation for each call. It waits for runs to fill, so it is for who has many values at hand.
 * The caller never has two writes of one key open.
 * INVARIANT: no value fails because of another: those of a run that is refused go alone.
 */
import { RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import { RUN_BYTES_TARGET, RUN_OPERATIONS_MAX } from '../../common/limits.ts';
import { type BatchItem, describe, type PutOperation } from '../../wire/protocol/index.ts';
import { type Ack, NO_OPTIONS, type OperationSpec, putSpec, runSpec } from '../calls/index.ts';
import { isLostForGood, retryClass } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';

/** While other runs are under way, one that is not full waits so long for more, ms. */
const FILL_MS = 50;

/** Told once, after the call, when a write has ended: with the error if it has failed. */
type Ended = (error?: unknown) => void;

/** Values of one partition that wait. */
interface Run {
  readonly items: BatchItem[];
  readonly callers: Ended[];
  bytes: number;
}

/** See the head of this file. The client is connected. */
export class Loader {
  readonly #context: KeyspaceContext;
  readonly #options: { readonly ack?: Ack };
  readonly #waiting = new Map<number, Run>();
  #underWay = 0;
  #timer: NodeJS.Timeout | undefined;
  #willLook = false;
  /** False once a server has turned out to speak an earlier protocol. */
  #takesRuns = true;

  constructor(context: KeyspaceContext, ack?: Ack) {
    this.#context = context;
    this.#options = ack === undefined ? NO_OPTIONS : { ack };
  }

  /** Writes bytes under the tag of their codec; they must not change meanwhile. Fails as a put does. */
  put(key: Uint8Array, put: PutOperation, ended: Ended): void {
    const item: BatchItem = { key, operation: 'put', put };
    if (!this.#takesRuns || put.value.length >= RUN_BYTES_TARGET) return void this.#writeAlone(item, ended);
    const partition = partitionOf(key, this.#context.cluster.partitions);
    let run = this.#waiting.get(partition);
    if (run === undefined) {
      run = { items: [], callers: [], bytes: 0 };
      this.#waiting.set(partition, run);
      this.#lookSoon();
    }
    run.callers.push(ended);
    run.bytes += key.length + put.value.length;
    if (run.items.push(item) === RUN_OPERATIONS_MAX || run.bytes >= RUN_BYTES_TARGET)
      void this.#send(partition, run);
  }

  /** At the end of the turn, when the caller has given all that it has. */
  #lookSoon(): void {
    if (this.#willLook) return;
    this.#willLook = true;
    setImmediate(() => {
      this.#willLook = false;
      if (this.#underWay === 0) this.#sendAll();
      else if (this.#waiting.size > 0) this.#timer ??= setTimeout(() => this.#sendAll(), FILL_MS);
    });
  }

  #sendAll(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    for (const [partition, run] of this.#waiting) void this.#send(partition, run);
  }

  async #send(partition: number, { items, callers }: Run): Promise<void> {
    this.#waiting.delete(partition);
    this.#underWay++;
    const error = await this.#submit(() => runSpec(this.#context, items, this.#options));
    this.#underWay--;
    this.#lookSoon();
    const isRefusal =
      error instanceof RingkeepError && (retryClass(error.code) === 'never' || isLostForGood(error));
    if (isRefusal && error.outcome === 'not_applied') {
      if (error.code === 'VERSION_MISMATCH') this.#takesRuns = false;
      for (const [at, item] of items.entries()) void this.#writeAlone(item, callers[at]!);
      return;
    }
    // An earlier attempt of a refused run may still take effect, behind what is written next; and which value it is refused for is not known.
    const failure = isRefusal
      ? new RingkeepError('UNAVAILABLE', describe(error), error.outcome, { cause: error })
      : error;
    for (const ended of callers) ended(failure);
  }

  async #writeAlone({ key, put }: BatchItem, ended: Ended): Promise<void> {
    const { value, codec, ttlMs } = put!;
    const options = ttlMs ? { ...this.#options, ttlMs } : this.#options;
    ended(await this.#submit(() => putSpec(this.#context, key, value, codec, options)));
  }

  /** Resolves with the error, if there is one. */
  async #submit(specOf: () => OperationSpec): Promise<unknown> {
    try {
      await this.#context.runner.submit(specOf());
      return undefined;
    } catch (error) {
      return error;
    }
  }
}
