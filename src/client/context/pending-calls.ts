/**
 * Counts the calls of one client that take several steps, so that `close` can wait for them. Every public method
 * passes through here once. Its steps then go to the runner directly, which stays open until the last call ends.
 * This file also refuses the calls that the function of a transaction or an update must not make (engine/function-scope.ts).
 * INVARIANT: a call that was made before `close` finds the runner open.
 * INVARIANT: draining ends, because no further call is counted meanwhile, and none waits for other code without a limit.
 * The exception is a handler that has itself closed the client.
 */

import { isUint8Array } from 'node:util/types';
import { asBuffer, ownCopy } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { Key } from '../calls/index.ts';
import {
  appendCallers,
  type ClusterInfo,
  checkOutsideFunction,
  nameCall,
  noteCall,
} from '../engine/index.ts';

/** The operations that neither read nor write keys. The function of a transaction may call them. */
const WITHOUT_DATA: ReadonlySet<string> = new Set(['ready', 'waitFor']);

/**
 * The operations that the function of an update may call, by the last part of their names. Any other counts as a write.
 * `getOrLoad` is among them, because a repeat of it changes nothing.
 */
const READS: ReadonlySet<string> = new Set([
  'conflicts',
  'count',
  'find',
  'findOne',
  'findRange',
  'get',
  'getEntry',
  'getMany',
  'getOrLoad',
  'indexes',
  'keyspaces',
  'list',
  'scan',
  'snapshot',
  'stats',
  'total',
  'view',
]);

import { interruptible } from './iterators.ts';

/** The kind of access that a call makes to the stored keys. */
export type Access = 'none' | 'read' | 'write';

function accessOf(operation = ''): Access {
  if (WITHOUT_DATA.has(operation)) return 'none';
  return READS.has(operation.slice(operation.lastIndexOf('.') + 1)) ? 'read' : 'write';
}

/** Returns the error of a call that a closed client refuses. */
export function closedError(): RingkeepError {
  return new RingkeepError('CLOSED', 'the client is closed');
}

/** A handler of a worker or a consumer that has closed its own client. */
export interface ClosingHandler {
  /** Returns whether the caller is a part of the handler, while that runs. */
  isCaller(): boolean;
  /** Aborts the handler, because the client is destroyed. */
  abort(): void;
}

/** Admits and counts the calls of one client. */
export class PendingCalls {
  #state: 'open' | 'draining' | 'drained' = 'open';
  readonly #holds = new Set<object>();
  readonly #isNested: () => boolean;
  readonly #cluster: ClusterInfo | null;
  #onDrained = (): void => {};
  #closingHandler: ClosingHandler | null = null;

  /**
   * `isNested` tells whether its caller is the function of a pending call, whose own calls are steps of that one.
   * `cluster` identifies the client.
   */
  constructor(isNested = (): boolean => false, cluster: ClusterInfo | null = null) {
    this.#cluster = cluster;
    this.#isNested = isNested;
  }

  /** Throws INVALID_ARGUMENT if the caller is the function of a transaction, or unless `isRead`, that of an update. */
  checkCaller(isRead: boolean): void {
    if (this.#cluster !== null) checkOutsideFunction(this.#cluster, isRead);
  }

  /** True once `close` or `destroy` has been called. */
  get isClosed(): boolean {
    return this.#state !== 'open';
  }

  /** True while the runner stays open for the pending calls, so that it cannot refuse a new call by itself. */
  get isDraining(): boolean {
    return this.#state === 'draining';
  }

  /** True if a call that is made here and now may begin. */
  get admitsCall(): boolean {
    return !this.isClosed || (this.isDraining && this.isNested);
  }

  /** True if the caller is a part of something that `close` waits for. */
  get isNested(): boolean {
    return this.#isNested() || this.#closingHandler?.isCaller() === true;
  }

  /** Treats `handler` like the function of a pending call. Its worker or consumer must `hold` the client. */
  admitHandler(handler: ClosingHandler): void {
    this.#closingHandler = handler;
  }

  /**
   * Runs the `steps` of a new call, or rejects with CLOSED or like `checkCaller`. A call that runs a function of the
   * application must end even if that function does not. With an `operation`, its error names the call instead of the
   * failed request.
   */
  run<R>(steps: () => R | Promise<R>, operation?: string, keyspace?: string, key?: Key): Promise<R> {
    return this.#run(accessOf(operation), steps, operation, keyspace, key);
  }

  /** Runs a call like `run`, with an `access` that no operation name implies. Its errors name the failed request. */
  runAs<R>(access: Access, steps: () => R | Promise<R>): Promise<R> {
    return this.#run(access, steps);
  }

  async #run<R>(
    access: Access,
    steps: () => R | Promise<R>,
    operation?: string,
    keyspace?: string,
    key?: Key,
  ): Promise<R> {
    const givenKey = isUint8Array(key) ? ownCopy(asBuffer(key)) : key;
    // A nested call must not prolong the wait for its function.
    const release = this.isClosed ? null : this.hold();
    try {
      if (!this.admitsCall) throw closedError();
      if (access !== 'none') this.checkCaller(access === 'read');
      return await noteCall(Promise.resolve(steps()));
    } catch (error) {
      appendCallers(error);
      throw operation === undefined ? error : nameCall(error, operation, keyspace, givenKey);
    } finally {
      release?.();
    }
  }

  /** Makes `close` wait for `work` that continues an earlier call, and settles like it. */
  track<R>(work: Promise<R>): Promise<R> {
    return work.finally(this.hold());
  }

  /**
   * Treats the first `next()` of `items` as a new call, and the others as its continuation. Between two of them
   * nothing is pending, because the loop may have been abandoned.
   */
  iterate<G extends AsyncGenerator<unknown, void, undefined>>(
    items: G,
    operation = 'scan',
    keyspace?: string,
    key?: Key,
  ): G {
    const givenKey = isUint8Array(key) ? ownCopy(asBuffer(key)) : key;
    const name = (error: unknown): unknown => nameCall(error, operation, keyspace, givenKey);
    const next = interruptible(items).next.bind(items);
    let isCounted: boolean | undefined;
    items.next = () => {
      if (isCounted === undefined && !this.admitsCall) return items.throw(name(closedError()));
      try {
        this.checkCaller(true);
      } catch (error) {
        return items.throw(name(error));
      }
      isCounted ??= !this.isClosed;
      const release = isCounted ? this.hold() : null;
      return noteCall(
        next().then(
          (item) => {
            release?.();
            return item;
          },
          (error) => {
            release?.();
            throw name(error);
          },
        ),
      );
    };
    return items;
  }

  /** Makes `close` wait until the returned function is called. */
  hold(): () => void {
    const hold = {};
    this.#holds.add(hold);
    return () => {
      if (this.#holds.delete(hold) && this.isDraining) this.#finishIfIdle();
    };
  }

  /** Refuses new calls, and calls `onDrained` once none is pending. Only the first call has an effect. */
  drain(onDrained: () => void): void {
    if (this.isClosed) return;
    this.#state = 'draining';
    this.#onDrained = onDrained;
    this.#finishIfIdle();
  }

  /** Refuses new calls, and stops waiting for the pending ones. */
  abandon(): void {
    this.#state = 'drained';
    this.#closingHandler?.abort();
  }

  #finishIfIdle(): void {
    if (this.#holds.size > 0) return;
    // The promise callbacks of this turn may continue a call, as when a handler that has returned is acknowledged.
    queueMicrotask(() =>
      process.nextTick(() => {
        if (this.#holds.size > 0 || !this.isDraining) return;
        this.#state = 'drained';
        this.#onDrained();
      }),
    );
  }
}

const NEVER_CLOSED = new PendingCalls();

/** Returns a context for work that `close` already waits for. Its calls are neither refused nor counted. */
export function admitted<C extends { readonly calls: PendingCalls }>(context: C): C {
  return { ...context, calls: NEVER_CLOSED };
}
