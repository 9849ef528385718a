/**
 * Holds what the transactions and updates of one client share while they wait and run (scheduled-call.ts).
 * INVARIANT: the number and the estimated memory of the waiting calls are bounded (guarantee G9).
 */

import { CLIENT_TRANSACTION_BYTES } from '../../common/limits.ts';
import { AbortListeners, type AdmissionOptions, overloadedError } from '../engine/index.ts';
import { KeyTurns } from './key-turns.ts';
import { RunSlots } from './run-slots.ts';

/** The scheduler of one client's transactions and updates. */
export class Scheduler {
  readonly slots = new RunSlots();
  readonly turns = new KeyTurns();
  readonly aborts = new AbortListeners<() => void>((interrupt) => interrupt());
  /** Aborted by `destroy`. During `close`, the waiting calls still run. */
  readonly destroySignal: AbortSignal;
  /** The error of the last call, if the cluster did not answer it. It explains why the waiting calls time out. */
  lastFailure: unknown;
  readonly #limits: AdmissionOptions;
  #waitingCount = 0;
  #waitingBytes = 0;

  constructor(limits: AdmissionOptions, destroySignal: AbortSignal) {
    this.#limits = limits;
    this.destroySignal = destroySignal;
  }

  /** Counts a waiting call that holds `bytes` of keys and values. Throws OVERLOADED if that exceeds a limit. */
  addWaiting(bytes: number): void {
    const limit = this.#exceededLimit(this.#waitingCount + 1, this.#waitingBytes + bytes);
    if (limit !== null)
      throw overloadedError(
        `${this.#waitingCount} transactions and updates are queued in this client, and ${limit} is ` +
          `${this.#limits[limit]}: wait for some of them to finish, or raise the limit`,
      );
    this.#waitingCount++;
    this.#waitingBytes += bytes;
  }

  /** Reverses `addWaiting`. */
  removeWaiting(bytes: number): void {
    this.#waitingCount--;
    this.#waitingBytes -= bytes;
  }

  #exceededLimit(count: number, bytes: number): keyof AdmissionOptions | null {
    const { waitingBytesMax, operationsMax, operationBytesMax } = this.#limits;
    if (waitingBytesMax)
      return bytes + count * CLIENT_TRANSACTION_BYTES > waitingBytesMax ? 'waitingBytesMax' : null;
    if (count > operationsMax) return 'operationsMax';
    return bytes > operationBytesMax ? 'operationBytesMax' : null;
  }
}
