/** Limits the number of handlers that one consumer runs at a time, over all its partitions. */

/** A semaphore that serves its callers in the order of their arrival. */
export class HandlerSlots {
  readonly #count: number;
  #free: number;
  readonly #waiting = new Set<() => void>();
  readonly #onIdle: (() => void)[] = [];

  constructor(count: number) {
    this.#count = count;
    this.#free = count;
  }

  /** True while no slot is taken. */
  get isIdle(): boolean {
    return this.#free === this.#count;
  }

  /** Calls `listener` once, as soon as no slot is taken. */
  whenIdle(listener: () => void): void {
    if (this.isIdle) listener();
    else this.#onIdle.push(listener);
  }

  /** Takes a slot without waiting. Returns false if none is free. */
  takeIfFree(): boolean {
    if (this.#free === 0) return false;
    this.#free--;
    return true;
  }

  /** Takes a slot as soon as one is free. Resolves with false, and takes none, if `signal` is aborted first. */
  async take(signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return false;
    if (this.takeIfFree()) return true;
    return new Promise((resolve) => {
      const wake = (abortEvent?: Event): void => {
        this.#waiting.delete(wake);
        signal.removeEventListener('abort', wake);
        resolve(abortEvent === undefined);
      };
      this.#waiting.add(wake);
      signal.addEventListener('abort', wake);
    });
  }

  /** Gives back a slot that `take` has taken. */
  free(): void {
    if (this.#waiting.size === 0) this.#free++;
    else this.#waiting.values().next().value!();
    if (this.#onIdle.length > 0 && this.isIdle) for (const listener of this.#onIdle.splice(0)) listener();
  }

  /** Runs `job` in a slot, and resolves with its result, or with false if `signal` is aborted first. */
  async run(job: () => Promise<boolean>, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted || !(this.takeIfFree() || (await this.take(signal)))) return false;
    try {
      return await job();
    } finally {
      this.free();
    }
  }
}
