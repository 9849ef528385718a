/**
 * The operations of a client that have not ended: whether a call begins at once, waits for its turn (backlog.ts) or is refused, and which
 * signal ends it. What becomes of one that has begun is the engine's.
 * INVARIANT: operations and their bytes are bounded; what is beyond is refused before anything is sent (G9).
 */
import { RingkeepError } from '../common/errors.ts';
import { CLIENT_AT_ONCE, CLIENT_AT_ONCE_BYTES, OVERLOADED_RETRY_AFTER_MS } from '../common/limits.ts';
import { Backlog, type BacklogHost, weightOf } from './engine/backlog.ts';
import type { EngineOptions } from './engine-options.ts';
import type { Operation } from './engine/operation.ts';

interface AdmissionHost extends BacklogHost {
  /** Its signal was aborted. */
  cancel(operation: Operation): void;
}

function overloaded(text: string): RingkeepError {
  return new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: OVERLOADED_RETRY_AFTER_MS });
}

/** Who is under way, and who waits. */
export class Admission {
  readonly underWay = new Set<Operation>();
  readonly backlog: Backlog;
  readonly #options: EngineOptions;
  readonly #host: AdmissionHost;
  /** One listener for a signal: adding another takes as long as it has listeners. */
  readonly #bySignal = new Map<AbortSignal, Set<Operation>>();
  #bytes = 0;
  /** Came to the backlog since the last sweep. */
  #newcomers: Operation[] = [];
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(options: EngineOptions, host: AdmissionHost) {
    this.#options = options;
    this.#host = host;
    this.backlog = new Backlog({ ...host, begin: (operation, now) => this.#begin(operation, now) });
  }

  get isEmpty(): boolean {
    return this.underWay.size === 0 && this.backlog.size === 0;
  }

  /** Returns why an operation cannot be taken; null: it can. */
  refusal(operation: Operation): RingkeepError | null {
    const { operationsMax, operationBytesMax, waitingBytesMax = 0 } = this.#options;
    if (this.#hasToWait(operation)) {
      if (this.backlog.bytes + weightOf(operation) <= waitingBytesMax) return null;
      return overloaded(
        `${this.backlog.size} operations wait in this client, and waitingBytesMax is ${waitingBytesMax}: await some first, or raise it`,
      );
    }
    const { size } = this.underWay;
    if (size === 0 || (size < operationsMax && this.#bytes + operation.bytes <= operationBytesMax))
      return null;
    return overloaded(`${size} operations with ${this.#bytes} bytes are open in this client`);
  }

  /** Takes an operation that is not refused. */
  add(operation: Operation, now: number): void {
    const { signal } = operation.spec;
    if (signal !== null) this.#endedBy(signal).add(operation);
    if (!this.#hasToWait(operation)) return this.#begin(operation, now);
    this.#newcomers.push(operation);
    this.backlog.add(operation, now);
  }

  /** An operation has ended. */
  remove(operation: Operation): void {
    if (this.underWay.delete(operation)) this.#bytes -= operation.bytes;
    if (operation.lane !== null) this.backlog.remove(operation, operation.lane);
    const { signal } = operation.spec;
    if (signal === null) return;
    const operations = this.#endedBy(signal);
    operations.delete(operation);
    if (operations.size > 0) return;
    this.#bySignal.delete(signal);
    signal.removeEventListener('abort', this.#onAbort);
  }

  /** What has ended an operation was an answer of the cluster. */
  answered(operation: Operation, now: () => number): void {
    if (operation.lane !== null) this.backlog.answered(operation, operation.lane, now());
  }

  /** Serves the time limits of what waits; before those of what is under way. */
  sweep(now: number): void {
    if (this.#newcomers.length > 0) {
      // Nothing is sent while the caller's loop makes a burst, which may take seconds: the time of its calls begins behind it.
      for (const operation of [...this.underWay, ...this.#newcomers]) {
        const { deadline, patienceMs } = operation.spec;
        if (patienceMs && deadline >= this.#sweptAt + patienceMs) operation.deadline = now + patienceMs;
      }
      this.#newcomers = [];
    }
    this.#sweptAt = now;
    this.backlog.sweep(now);
  }

  #hasToWait({ spec }: Operation): boolean {
    const isBusy =
      this.backlog.size > 0 || this.underWay.size >= CLIENT_AT_ONCE || this.#bytes >= CLIENT_AT_ONCE_BYTES;
    // Questions of watches are open for long, and take turns of their own.
    return isBusy && Boolean(this.#options.waitingBytesMax) && spec.kind !== 'watch';
  }

  #begin(operation: Operation, now: number): void {
    this.underWay.add(operation);
    this.#bytes += operation.bytes;
    this.#host.begin(operation, now);
  }

  #endedBy(signal: AbortSignal): Set<Operation> {
    let operations = this.#bySignal.get(signal);
    if (operations === undefined) {
      operations = new Set();
      this.#bySignal.set(signal, operations);
      signal.addEventListener('abort', this.#onAbort);
    }
    return operations;
  }

  readonly #onAbort = ({ target }: Event): void => {
    for (const operation of this.#bySignal.get(target as AbortSignal) ?? []) this.#host.cancel(operation);
  };
}
