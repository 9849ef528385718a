/**
 * Spreads the conversion of values over turns of the event loop, so that other requests are served in between.
 * INVARIANT: between two polls for I/O, each lane converts at most TURN_BYTES and one further value.
 */
import { TurnBudget } from '../../common/time/turn-budget.ts';

/** A value of up to this size takes less time to convert than its request takes anyway. */
const FREE_BYTES = 1_024;
/** This many bytes take about 10 ms at worst. */
const TURN_BYTES = 64 * 1024;

/** The conversions of one gateway. Large values have a lane of their own, so that ordinary ones never queue behind them. */
export class ConversionTurns {
  readonly #ordinary = new TurnBudget(TURN_BYTES);
  readonly #large = new TurnBudget(TURN_BYTES);

  /** Resolves when `bytes` may be parsed or converted. Do that at once, without waiting for anything else. */
  async take(bytes: number): Promise<void> {
    if (bytes > FREE_BYTES) await (bytes > TURN_BYTES ? this.#large : this.#ordinary).take(bytes);
  }
}
