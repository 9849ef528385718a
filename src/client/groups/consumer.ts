/**
 * Runs one process's part of a consumer group: it keeps its membership, starts and stops a reader for each assigned
 * partition, and runs a worker for the dead letters that are retried.
 * INVARIANT: a process has at most one reader per partition. A new one starts when the previous one has ended.
 */

import { allowManyListeners, decodeOrBytes, type Key } from '../calls/index.ts';
import { closedError, type KeyspaceContext, toChange } from '../features/index.ts';
import {
  type Delivery,
  pause,
  RETRY_PAUSE_MS,
  reportError,
  retryTransient,
  Worker,
  type WorkerSettings,
} from '../queues/index.ts';
import { createGroup, DEAD_LETTER_SHARDS, type Definition } from './group-rows.ts';
import { HandlerSlots } from './handler-slots.ts';
import { Membership } from './membership.ts';
import { type ConsumeArguments, type ConsumerSettings, checkConsumer, type GroupChange } from './options.ts';
import { PartitionReader, type ReaderScope } from './partition-reader.ts';

interface Reading {
  readonly stopController: AbortController;
  /** Never rejects. */
  readonly ended: Promise<void>;
}

/**
 * A running member of a consumer group (docs/develop/consumer-groups.md). It survives failovers and outages, and keeps the
 * process alive until it is closed.
 *
 * @example
 * const consumer = db.consume('order:', (change) => console.log(change.key), { group: 'mailer' });
 * await consumer.ready();
 * await consumer.close();
 */
export class Consumer {
  /**
   * Resolves when the consumer has been closed. Rejects if an error has stopped it, such as TOO_OLD after a gap. If
   * nothing handles that rejection, Node.js ends the process.
   */
  readonly done: Promise<void>;
  readonly #settings: ConsumerSettings;
  readonly #slots: HandlerSlots;
  readonly #crashSlot = new HandlerSlots(1);
  readonly #stopController = new AbortController();
  readonly #readings = new Map<number, Reading>();
  readonly #created: Promise<Definition>;
  /** Resolves before `done` settles, without marking its rejection as handled. */
  readonly #ended: Promise<void>;
  /** Handles the dead letters that are retried. */
  #worker: Worker | null = null;
  #failure: { readonly error: unknown } | null = null;

  /** @internal Use `db.consume`. */
  static start<T>(source: KeyspaceContext, prefix: Key, given: ConsumeArguments<T>): Consumer {
    if (source.closeSignal.aborted) throw closedError();
    return new Consumer(checkConsumer(source, prefix, given));
  }

  private constructor(settings: ConsumerSettings) {
    this.#settings = settings;
    this.#slots = new HandlerSlots(settings.concurrency);
    allowManyListeners(this.#stopController.signal);
    settings.context.closeSignal.addEventListener('abort', this.#onClientClosed);
    this.#created = this.#retry(() => createGroup(settings));
    this.#ended = this.#run();
    this.done = this.#ended.then(() => {
      if (this.#failure !== null) throw this.#failure.error;
    });
  }

  /**
   * Resolves once the group exists, so that it will receive every write that is acknowledged afterwards. Waits while
   * the cluster is unavailable. If the consumer cannot start, this rejects with the error of `done`.
   */
  async ready(): Promise<void> {
    await this.#created.catch(async (error: unknown) => {
      await this.done;
      throw error;
    });
  }

  /**
   * Starts no further handler, and resolves when the running ones have ended, the offsets are stored, and the other
   * members can take the partitions. Never rejects. Do not await it inside a handler, which would then wait for itself.
   */
  close(): Promise<void> {
    this.#stop();
    return this.done.catch(() => undefined);
  }

  /** Calls `close`, to support `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  readonly #stop = (): void => {
    this.#stopController.abort();
    void this.#worker?.close();
    this.#assign([], null);
  };

  /** The client waits for the handover of the partitions, unless that would mean waiting for a handler. */
  readonly #onClientClosed = (): void => {
    const { calls, requestTimeoutMs } = this.#settings.context;
    this.#stop();
    if (this.#slots.isIdle) void this.#ended.then(calls.hold(requestTimeoutMs));
  };

  readonly #fail = (error: unknown): void => {
    if (!this.#stopController.signal.aborted) this.#failure = { error };
    this.#stop();
  };

  readonly #report = (error: unknown, change?: GroupChange): void => {
    void reportError(this.#settings, error, change, this.#fail);
  };

  #retry<R>(call: () => Promise<R>): Promise<R> {
    return retryTransient(call, this.#stopController.signal, this.#report);
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopController;
    try {
      const { partitions } = await this.#created;
      if (!signal.aborted) this.#worker = this.#startWorker();
      this.#worker?.done.catch(this.#fail);
      for (; !signal.aborted; await pause(RETRY_PAUSE_MS, signal))
        await this.#retry(() => this.#takePart(partitions));
    } catch (error) {
      this.#fail(error);
    }
    await Promise.all([this.#worker?.close(), this.#readersEnded()]);
    this.#settings.context.closeSignal.removeEventListener('abort', this.#onClientClosed);
  }

  #readersEnded(): Promise<unknown> {
    return Promise.all([...this.#readings.values()].map(({ ended }) => ended));
  }

  /** Joins the group, and reads the assigned partitions until the consumer stops or the membership is lost. */
  async #takePart(partitions: readonly number[]): Promise<void> {
    const settings = this.#settings;
    const { signal } = this.#stopController;
    const membership = await Membership.join(settings.context, settings.leaseMs);
    const { id: member, lostSignal } = membership;
    const leaving = new AbortController();
    allowManyListeners(leaving.signal);
    const scope = {
      settings,
      slots: this.#slots,
      crashSlot: this.#crashSlot,
      member,
      lostSignal,
      leaveSignal: leaving.signal,
      report: this.#report,
    };
    try {
      for await (const assigned of membership.assignments(partitions, signal))
        if (!signal.aborted) this.#assign(assigned, scope);
    } finally {
      leaving.abort();
      this.#assign([], null);
      // While the lease lasts, no other process takes a partition whose handler is still running.
      if (signal.aborted) await this.#readersEnded();
      await membership.leave();
    }
  }

  /** Stops the readers of all other partitions, and starts those of `partitions` in `scope`. */
  #assign(partitions: readonly number[], scope: ReaderScope | null): void {
    const assigned = new Set(partitions);
    for (const [partition, { stopController }] of this.#readings)
      if (!assigned.has(partition)) stopController.abort();
    for (const partition of partitions) {
      const previous = this.#readings.get(partition);
      if (previous?.stopController.signal.aborted === false) continue;
      const stopController = new AbortController();
      const reader = new PartitionReader(scope!, partition, stopController.signal);
      const ended = (previous?.ended ?? Promise.resolve()).then(() => reader.run()).catch(this.#fail);
      this.#readings.set(partition, { stopController, ended });
    }
  }

  #startWorker(): Worker {
    const settings = this.#settings;
    const worker: WorkerSettings<GroupChange> = {
      ...settings,
      shards: DEAD_LETTER_SHARDS,
      concurrency: 1,
      claimMs: settings.leaseMs,
      describe: describeRetried,
      handler: (change) => this.#slots.run(() => settings.handler(change)),
      onError: this.#report,
    };
    return new Worker(worker);
  }
}

function describeRetried({ claim, body }: Delivery): ReturnType<WorkerSettings<GroupChange>['describe']> {
  const { type, partition, initial, ...fields } = claim.row.change!;
  const { codec, value } = body;
  const change = {
    ...fields,
    codec,
    value,
    keyspace: '',
    deleted: type === 'delete',
    touched: type === 'touch',
  };
  return { ...toChange(change, partition, initial, decodeOrBytes), late: true };
}
