/** Times the grace period of a worker or consumer that is closing. */

import { RingkeepError } from '../../common/errors.ts';
import { GIVE_BACK_MS, HANDLER_WAIT_MS_MAX } from '../../common/limits.ts';
import { checkNumber, checkOptionNames } from '../calls/index.ts';
import { type WarningSource, warnOnce } from '../engine/index.ts';

/** Options for closing a worker or a consumer. */
export interface CloseOptions {
  /**
   * How long the running handlers may continue, in ms. Their signals are then aborted, and their work is given back
   * without counting the attempt. By default, there is no limit.
   */
  readonly graceMs?: number | undefined;
}

const CLOSE_NAMES: ReadonlySet<string> = new Set(['graceMs']);

/**
 * Returns the option `graceMs`, which is Infinity by default. As a listener or a callback, `close` receives other values,
 * which must not keep it from closing. Those that look like a mistaken option cause a warning.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkGraceMs(client: WarningSource, options: CloseOptions): number {
  if (options?.graceMs === undefined) {
    const isPlain = options?.constructor === Object;
    const isMistake = isPlain
      ? Object.keys(options).some((name) => !CLOSE_NAMES.has(name))
      : ['number', 'boolean'].includes(typeof options) && Boolean(options);
    if (isMistake)
      warnOnce(
        client,
        'close has ignored its argument, and waits for the handlers; to limit that, pass { graceMs }',
      );
    return Number.POSITIVE_INFINITY;
  }
  checkOptionNames('close', options, CLOSE_NAMES);
  if (options.graceMs === Number.POSITIVE_INFINITY) return options.graceMs;
  return checkNumber('graceMs', options.graceMs, Number.POSITIVE_INFINITY, 0, HANDLER_WAIT_MS_MAX);
}

/** A period that has no end at first, and can only become shorter. */
export class GracePeriod {
  /** True once the handlers have been interrupted. No further one may start. */
  isOver = false;
  readonly #interrupt: (reason: RingkeepError) => void;
  readonly #abandon: () => void;
  #endsAt = Number.POSITIVE_INFINITY;
  #timer: NodeJS.Timeout | undefined;

  /** `interrupt` is called when the period ends, and `abandon` if `dispose` has not followed within `GIVE_BACK_MS`. */
  constructor(interrupt: (reason: RingkeepError) => void, abandon: () => void) {
    this.#interrupt = interrupt;
    this.#abandon = abandon;
  }

  /** True if the period has an end. */
  get isLimited(): boolean {
    return this.#endsAt < Number.POSITIVE_INFINITY;
  }

  /** Makes the period end after `graceMs`, unless it ends sooner. */
  limit(graceMs: number): void {
    const endsAt = performance.now() + graceMs;
    if (this.isOver || endsAt >= this.#endsAt) return;
    this.#endsAt = endsAt;
    clearTimeout(this.#timer);
    const text = `the handler did not end within the grace period of ${graceMs} ms`;
    this.#timer = setTimeout(() => this.end(new RingkeepError('CLOSED', text)), graceMs);
  }

  /** Ends the period now. */
  end(reason: RingkeepError): void {
    if (this.isOver) return;
    this.dispose();
    this.#timer = setTimeout(this.#abandon, GIVE_BACK_MS);
    this.#interrupt(reason);
  }

  /** Cancels the timers, once the worker or consumer has ended. */
  dispose(): void {
    this.isOver = true;
    clearTimeout(this.#timer);
  }
}
