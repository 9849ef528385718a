/** Takes messages from a queue for a caller that is no worker, such as an HTTP request. */

import { RingkeepError } from '../../common/errors.ts';
import { type KeyspaceContext, processLeaseClock } from '../features/index.ts';
import type { Delivery } from './claim.ts';
import type { ClaimPolicy, Receiver } from './receiver.ts';
import { receiverOf } from './registry.ts';

/** The receiver keeps running for this long after a call, so that the next call need not start another. */
const LINGER_MS = 30_000;

/** Options of `receive`, which its caller has validated. */
export interface ReceiveOptions extends ClaimPolicy {
  /** The most messages to take. */
  readonly count: number;
  /** How long to wait for the first message, in ms. */
  readonly waitMs: number;
  /** Ends the wait, so that the call resolves without messages. */
  readonly signal: AbortSignal;
}

/** Keeps a receiver running until it has not been used for `LINGER_MS`, or until the client closes. */
class Linger {
  static readonly #byReceiver = new WeakMap<Receiver, Linger>();
  readonly #end: () => void;
  #cancel = (): void => {};

  private constructor(receiver: Receiver, { closeSignal }: KeyspaceContext) {
    const unsubscribe = receiver.subscribe({ onChange() {}, onError() {}, onFatal() {} });
    this.#end = () => {
      Linger.#byReceiver.delete(receiver);
      closeSignal.removeEventListener('abort', this.#end);
      this.#cancel();
      unsubscribe();
    };
    closeSignal.addEventListener('abort', this.#end);
  }

  static renew(receiver: Receiver, context: KeyspaceContext): void {
    const linger = Linger.#byReceiver.get(receiver) ?? new Linger(receiver, context);
    Linger.#byReceiver.set(receiver, linger);
    linger.#cancel();
    linger.#cancel = processLeaseClock.after(LINGER_MS, linger.#end);
  }
}

/**
 * Resolves with up to `count` claimed messages, as soon as there is one. Resolves with none only after the wait,
 * and after every shard has been read or has failed. Rejects if all of them have failed.
 */
export async function receive(context: KeyspaceContext, options: ReceiveOptions): Promise<Delivery[]> {
  const { count, waitMs, signal } = options;
  const { closeSignal } = context;
  const receiver = receiverOf(context);
  const state = { fatal: null as { error: unknown } | null, hasWaited: waitMs === 0, wake: (): void => {} };
  const wake = (): void => state.wake();
  const onFatal = (error: unknown): void => {
    state.fatal = { error };
    wake();
  };
  const unsubscribe = receiver.subscribe({ onChange: wake, onError() {}, onFatal });
  const cancelWait = processLeaseClock.after(waitMs, () => {
    state.hasWaited = true;
    wake();
  });
  for (const each of [signal, closeSignal]) each.addEventListener('abort', wake);
  try {
    while (!signal.aborted) {
      if (closeSignal.aborted) throw new RingkeepError('CLOSED', 'the client is closed');
      if (state.fatal !== null) throw state.fatal.error;
      const claiming = receiver.take(count, options, false);
      if (claiming.length > 0) {
        const deliveries = (await Promise.all(claiming)).filter((delivery) => delivery !== null);
        if (deliveries.length > 0) return deliveries;
      } else if (state.hasWaited && receiver.isLoaded) {
        receiver.throwIfUnavailable();
        break;
      } else await new Promise<void>((resolve) => Object.assign(state, { wake: resolve }));
    }
    return [];
  } finally {
    cancelWait();
    for (const each of [signal, closeSignal]) each.removeEventListener('abort', wake);
    if (!closeSignal.aborted && !receiver.isStopped) Linger.renew(receiver, context);
    unsubscribe();
  }
}
