/**
 * Runs the handlers of a queue's messages: it fills free slots from the receiver, extends the claims of running
 * handlers, and ends each claim according to the handler's result.
 */

import { RingkeepError } from '../../common/errors.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { acknowledgeStep, RowEditor, shardClocksOf } from '../messages/index.ts';
import type { Attempt } from '../transactions/index.ts';
import { isFatal, RETRY_PAUSE_MS } from './background.ts';
import type { Claim, Delivery } from './claim.ts';
import { type Completable, Completion, commitWith } from './completion.ts';
import type { Receiver } from './receiver.ts';
import { receiverOf } from './registry.ts';
import { errorText, type RetryPolicy } from './retry-policy.ts';

const LOST = 'the claim of the message has ended';

/** Describes a worker whose handler receives an `Item`. */
export interface WorkerSettings<Item> extends RetryPolicy {
  /** The context of the queue's keyspace. */
  readonly context: KeyspaceContext;
  /** The context in which the transaction of `complete` begins. */
  readonly transactionContext: KeyspaceContext;
  readonly shards: number;
  readonly concurrency: number;
  readonly claimMs: number;
  /** Returns the fields of an item besides those of `Completable`. */
  describe(delivery: Delivery): Omit<Item, keyof Completable>;
  handler(item: Item): unknown;
  onError(error: unknown, item?: Item): void;
}

/** Extends a claim while its handler runs, and tells the handler when the claim is lost. */
class ClaimKeeper {
  #controller: AbortController | null = null;
  #cancel = (): void => {};
  #isStopped = false;

  constructor(context: KeyspaceContext, claim: Claim, claimMs: number, report: (error: unknown) => void) {
    const extendAfter = (ms: number): void => {
      if (!this.#isStopped) this.#cancel = context.clock().after(ms, extend);
    };
    const extend = async (): Promise<void> => {
      try {
        if (await claim.extend(claimMs)) extendAfter(claimMs / 3);
        else if (!this.#isStopped) this.abort(new RingkeepError('FENCED', LOST));
      } catch (error) {
        report(error);
        if (!isFatal(error)) extendAfter(RETRY_PAUSE_MS);
      }
    };
    extendAfter(claimMs / 3);
  }

  /** The signal is created on demand, because few handlers use it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(reason: RingkeepError): void {
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }
}

/**
 * A running consumer of a queue. It survives failovers and outages, and keeps the process alive until it is closed.
 *
 * @example
 * const worker = db.queue('invoices').consume((message) => console.log(message.value));
 * await worker.close();
 */
export class Worker {
  /**
   * Resolves when the worker has been closed. Rejects if an error has stopped it, such as PERMISSION_DENIED. If
   * nothing handles that rejection, Node.js ends the process.
   */
  readonly done: Promise<void>;
  readonly #settings: WorkerSettings<Completable>;
  readonly #receiver: Receiver;
  readonly #unsubscribe: () => void;
  readonly #keepers = new Set<ClaimKeeper>();
  #finish = (): void => {};
  #freeSlots: number;
  /** The number of messages that are being claimed, handled or acknowledged. */
  #unfinished = 0;
  #isFillScheduled = false;
  #isClosing = false;
  #failure: { readonly error: unknown } | null = null;

  /** @internal Use `queue.consume`. */
  constructor(settings: WorkerSettings<Completable>) {
    const { context, shards } = settings;
    if (context.closeSignal.aborted) throw new RingkeepError('CLOSED', 'the client is closed');
    this.#settings = settings;
    this.#freeSlots = settings.concurrency;
    this.#receiver = receiverOf(context, shards);
    this.#unsubscribe = this.#receiver.subscribe({
      onChange: () => this.#scheduleFill(),
      onError: (error) => this.#report(error),
      onFatal: (error) => this.#fail(error),
    });
    context.closeSignal.addEventListener('abort', this.#onClientClosed);
    this.done = new Promise<void>((resolve, reject) => {
      this.#finish = () => (this.#failure === null ? resolve() : reject(this.#failure.error));
    });
    this.#scheduleFill();
  }

  /**
   * Takes no further message, and resolves when the running handlers have ended and their messages are
   * acknowledged. Never rejects. Do not await it inside a handler, which would then wait for itself.
   */
  close(): Promise<void> {
    this.#stop();
    return this.done.catch(() => undefined);
  }

  /** Calls `close`, to support `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  readonly #onClientClosed = (): void => {
    for (const keeper of this.#keepers) keeper.abort(new RingkeepError('CLOSED', 'the client is closed'));
    this.#stop();
  };

  #stop(): void {
    this.#isClosing = true;
    // The subscription outlasts the handlers, so that the client's other workers know whose claims these are.
    if (this.#unfinished > 0 && !this.#settings.context.closeSignal.aborted) return;
    this.#unsubscribe();
    if (this.#unfinished > 0) return;
    this.#settings.context.closeSignal.removeEventListener('abort', this.#onClientClosed);
    this.#finish();
  }

  #fail(error: unknown): void {
    if (!this.#settings.context.closeSignal.aborted) this.#failure ??= { error };
    this.#stop();
  }

  #report(error: unknown, item?: Completable): void {
    try {
      this.#settings.onError(error, item);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  /** Waits for the end of the turn, so that all slots that it frees are filled with one claim. */
  #scheduleFill(): void {
    if (this.#isFillScheduled || this.#freeSlots === 0) return;
    this.#isFillScheduled = true;
    setImmediate(() => {
      this.#isFillScheduled = false;
      if (this.#isClosing) return;
      for (const delivery of this.#receiver.take(this.#freeSlots, this.#settings, true))
        void this.#process(delivery);
    });
  }

  #freeSlot(): void {
    this.#freeSlots++;
    this.#scheduleFill();
  }

  async #process(claiming: Promise<Delivery | null>): Promise<void> {
    this.#freeSlots--;
    this.#unfinished++;
    const delivery = await claiming;
    if (delivery === null) this.#freeSlot();
    else {
      await this.#handle(delivery).catch((error: unknown) => {
        if (isFatal(error)) this.#fail(error);
        else this.#report(error);
      });
      this.#receiver.release(delivery.claim);
      this.#scheduleFill();
    }
    this.#unfinished--;
    if (this.#isClosing) this.#stop();
  }

  async #handle(delivery: Delivery): Promise<void> {
    const settings = this.#settings;
    const { claim } = delivery;
    const keeper = new ClaimKeeper(settings.context, claim, settings.claimMs, (error) => this.#report(error));
    const completion = new Completion(async (body, options) => {
      const finish = (attempt: Attempt): Promise<void> => this.#acknowledgeIn(attempt, claim);
      const value = await commitWith(settings.transactionContext, body, options, finish, LOST);
      keeper.stop();
      return value;
    });
    const item: Completable = {
      ...settings.describe(delivery),
      attempt: claim.row.attempts,
      complete: completion.complete,
      get signal() {
        return keeper.signal;
      },
    };
    this.#keepers.add(keeper);
    const failure = await completion.run(() => settings.handler(item));
    this.#keepers.delete(keeper);
    keeper.stop();
    this.#freeSlot();
    if (failure !== null) this.#report(failure.error, item);
    if (completion.isCompleted) return;
    if (failure !== null) await claim.fail(errorText(failure.error), settings);
    else if (!(await claim.acknowledge()))
      this.#report(new RingkeepError('FENCED', `${LOST}, so it was not acknowledged`), item);
  }

  async #acknowledgeIn(attempt: Attempt, claim: Claim): Promise<void> {
    const { context } = this.#settings;
    const rows = new RowEditor(attempt, context.name);
    await acknowledgeStep(claim).apply({ rows, shard: claim.shard, clocks: shardClocksOf(context) });
  }
}
