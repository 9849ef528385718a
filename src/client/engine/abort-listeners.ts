/**
 * Maps abort signals to the operations that they cancel. Each signal gets a single listener for all of its
 * operations, because the cost of adding a listener grows with the number of existing listeners.
 */

/** Tracks the abort signals of one client's pending operations. */
export class AbortListeners<Call> {
  readonly #bySignal = new Map<AbortSignal, Set<Call>>();
  readonly #onAbort: (event: Event) => void;

  constructor(cancel: (operation: Call) => void) {
    this.#onAbort = ({ target }) => {
      for (const operation of this.#bySignal.get(target as AbortSignal) ?? []) cancel(operation);
    };
  }

  add(signal: AbortSignal, operation: Call): void {
    const operations = this.#bySignal.get(signal) ?? new Set();
    if (operations.size === 0) signal.addEventListener('abort', this.#onAbort);
    this.#bySignal.set(signal, operations.add(operation));
  }

  remove(signal: AbortSignal, operation: Call): void {
    const operations = this.#bySignal.get(signal);
    if (!operations?.delete(operation) || operations.size > 0) return;
    this.#bySignal.delete(signal);
    signal.removeEventListener('abort', this.#onAbort);
  }
}
