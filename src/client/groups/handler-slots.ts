/** Limits the number of handlers that one consumer runs at a time, over all its partitions. */

/** A semaphore that serves its callers in the order of their arrival. */
export class HandlerSlots {
  readonly #count: number;
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#count = count;
    this.#free = count;
  }

  /** True while no job is running. */
  get isIdle(): boolean {
    return this.#free === this.#count;
  }

  /** Runs `job` as soon as a slot is free, and resolves with its result. */
  async run<R>(job: () => R | Promise<R>): Promise<R> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => void this.#waiting.push(resolve));
    try {
      return await job();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}
