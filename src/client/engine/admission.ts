/**
 * Decides whether a new call starts, waits in the backlog (backlog.ts) or is refused, and counts the calls in progress.
 * INVARIANT: the number and total size of operations are bounded. An operation beyond the limits is refused
 * before anything is sent (guarantee G9).
 */
import { RingkeepError } from '../../common/errors.ts';
import {
  CLIENT_IN_FLIGHT_BYTES_MAX,
  CLIENT_IN_FLIGHT_MAX,
  OVERLOADED_RETRY_AFTER_MS,
} from '../../common/limits.ts';
import { type Backlog, weightOf } from './backlog.ts';
import type { Operation } from './operation.ts';

/** The limits on the calls of one client. */
export interface AdmissionOptions {
  readonly operationsMax: number;
  readonly operationBytesMax: number;
  /**
   * The maximum estimated memory of the operations that are queued in the client during a burst, in bytes. If
   * 0 or absent, operations are never queued.
   */
  readonly waitingBytesMax?: number;
}

/** Returns the error for a call that the client refuses because too many are pending. */
export function overloadedError(text: string): RingkeepError {
  return new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: OVERLOADED_RETRY_AFTER_MS });
}

/** Enforces the limits on the calls of one client. */
export class Admission {
  /** The number of calls that have begun and not yet ended. */
  activeCount = 0;
  #activeBytes = 0;
  /** How many of the active calls are watch requests. All watches share a few of them for each partition. */
  #pollCount = 0;
  readonly #options: AdmissionOptions;
  readonly #backlog: Backlog;

  constructor(options: AdmissionOptions, backlog: Backlog) {
    this.#options = options;
    this.#backlog = backlog;
  }

  /** True if no call is in progress or waiting. */
  get isIdle(): boolean {
    return this.activeCount === 0 && this.#backlog.size === 0;
  }

  /** Returns whether a new call has to wait in the backlog. */
  mustWait({ spec }: Operation): boolean {
    const isBusy =
      this.#backlog.size > 0 ||
      this.activeCount >= CLIENT_IN_FLIGHT_MAX ||
      this.#activeBytes >= CLIENT_IN_FLIGHT_BYTES_MAX;
    // Watch requests never wait in the backlog queues, because they are few, and may be long polls.
    return isBusy && Boolean(this.#options.waitingBytesMax) && spec.kind !== 'watch';
  }

  /** Returns the error for a new call that exceeds a limit, or null. */
  refusalOf(operation: Operation, mustWait: boolean): RingkeepError | null {
    const { operationsMax, operationBytesMax, waitingBytesMax = 0 } = this.#options;
    if (mustWait) {
      if (this.#backlog.bytes + weightOf(operation) <= waitingBytesMax) return null;
      return overloadedError(
        `${this.#backlog.size} operations are queued in this client, and waitingBytesMax is ${waitingBytesMax}: ` +
          'wait for some of them to finish, or raise the limit',
      );
    }
    if (operation.spec.kind === 'watch') return null;
    const size = this.activeCount - this.#pollCount;
    const bytes = this.#activeBytes;
    if (size === 0 || (size < operationsMax && bytes + operation.bytes <= operationBytesMax)) return null;
    return overloadedError(`${size} operations with ${bytes} bytes are pending in this client`);
  }

  /** Counts a call that has left the backlog, or bypassed it. */
  begin(operation: Operation): void {
    operation.hasBegun = true;
    this.activeCount += 1;
    if (operation.spec.kind === 'watch') this.#pollCount += 1;
    else this.#activeBytes += operation.bytes;
  }

  /** Stops counting an operation that has ended. */
  end(operation: Operation): void {
    if (operation.hasBegun) {
      this.activeCount -= 1;
      if (operation.spec.kind === 'watch') this.#pollCount -= 1;
      else this.#activeBytes -= operation.bytes;
    }
    if (operation.backlogQueue !== null) this.#backlog.remove(operation, operation.backlogQueue);
  }
}
