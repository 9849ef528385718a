/**
 * Spreads the conversion of values over turns of the event loop, so that other requests are served in between.
 * INVARIANT: between two polls for I/O, each lane converts at most TURN_BYTES and one further value.
 */

/** A value of up to this size takes less time to convert than its request takes anyway. */
const FREE_BYTES = 1_024;
/** This many bytes take about 10 ms at worst. */
const TURN_BYTES = 64 * 1024;

/** A queue of conversions, which are served in the order of their arrival. */
class Lane {
  readonly #waiting: { readonly bytes: number; readonly start: () => void }[] = [];
  /** The bytes that have been admitted since the last turn. A turn is scheduled whenever this is above 0. */
  #spentBytes = 0;

  take(bytes: number): Promise<void> | undefined {
    if (this.#spentBytes >= TURN_BYTES) return new Promise((start) => this.#waiting.push({ bytes, start }));
    this.#spend(bytes);
    return undefined;
  }

  #spend(bytes: number): void {
    if (this.#spentBytes === 0) setImmediate(() => this.#beginTurn());
    this.#spentBytes += bytes;
  }

  #beginTurn(): void {
    this.#spentBytes = 0;
    while (this.#waiting.length > 0 && this.#spentBytes < TURN_BYTES) {
      const { bytes, start } = this.#waiting.shift()!;
      this.#spend(bytes);
      start();
    }
  }
}

/** The conversions of one gateway. Large values have a lane of their own, so that ordinary ones never queue behind them. */
export class ConversionTurns {
  readonly #ordinary = new Lane();
  readonly #large = new Lane();

  /** Resolves when `bytes` may be parsed or converted. Do that at once, without waiting for anything else. */
  async take(bytes: number): Promise<void> {
    if (bytes > FREE_BYTES) await (bytes > TURN_BYTES ? this.#large : this.#ordinary).take(bytes);
  }
}
