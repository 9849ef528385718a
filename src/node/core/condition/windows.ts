/** Provides the two kinds of moving figure from which a node's condition is built. Both advance once per sample. */

/** The number of samples that a `Window` spans, which is about one second. */
const WINDOW_SAMPLES = 4;
/** The time after which a change of a `Rate` shows to about two thirds. */
const RATE_MEMORY_MS = 2_000;

/** The mean of the values that were added during the last few samples, each with its weight. */
export class Window {
  readonly #closed: { sum: number; weight: number }[] = [];
  #sum = 0;
  #weight = 0;
  #mean = 0;

  add(value: number, weight: number): void {
    this.#sum += value * weight;
    this.#weight += weight;
  }

  /** Ends the current sample and returns the mean. While the window is empty, that is the last mean that it had. */
  advance(): number {
    if (this.#closed.push({ sum: this.#sum, weight: this.#weight }) > WINDOW_SAMPLES) this.#closed.shift();
    this.#sum = 0;
    this.#weight = 0;
    const weight = this.#closed.reduce((total, sample) => total + sample.weight, 0);
    if (weight > 0) this.#mean = this.#closed.reduce((total, { sum }) => total + sum, 0) / weight;
    return this.#mean;
  }
}

/** The smoothed rate at which a counter grows. */
export class Rate {
  #total: number | null = null;
  #perSecond = 0;

  /** Takes the counter's value `elapsedMs` after the previous call, and returns its growth per second. */
  advance(total: number, elapsedMs: number): number {
    if (this.#total !== null && elapsedMs > 0) {
      const latest = (1_000 * (total - this.#total)) / elapsedMs;
      this.#perSecond += (latest - this.#perSecond) * (1 - Math.exp(-elapsedMs / RATE_MEMORY_MS));
    }
    this.#total = total;
    return Math.max(0, Math.round(this.#perSecond));
  }
}
