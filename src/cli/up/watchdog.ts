/**
 * The watch of a running `up` over its directory: for the request of `down`, and for what is deleted under it. Processes can go on
 * writing to files that have no name any more, and would acknowledge writes that no later start finds.
 * INVARIANT: a loss is acted on when two looks in a row have seen the same: an `rm -r` that is under way is not taken for a small loss.
 */
import { RingkeepError } from '../../common/errors.ts';
import { assessLoss, findWiped, formatWiped, recreateAdvice } from './data-loss.ts';
import type { Layout } from './layout.ts';

const CHECK_INTERVAL_MS = 200;

/** What a watchdog does about a loss that the cluster survives. */
export interface WatchdogActions {
  warn(text: string): void;
  restart(name: string): void;
}

/** See the head of this file. */
export class Watchdog {
  /** Whether the processes have had their time to make their directories. */
  started = false;
  readonly #layout: Layout;
  readonly #actions: WatchdogActions;
  #lastObserved = '';
  #reported: readonly string[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(layout: Layout, actions: WatchdogActions) {
    this.#layout = layout;
    this.#actions = actions;
  }

  /** Looks again and again. Resolves when `down` asks; rejects with what `look` throws. */
  run(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#timer = setInterval(() => {
        try {
          if (this.#layout.isStopRequested()) resolve();
          else this.check();
        } catch (error) {
          reject(error);
        }
      }, CHECK_INTERVAL_MS);
    });
  }

  /** Looks no more. */
  stop(): void {
    clearInterval(this.#timer);
  }

  /** Looks once for what was deleted. Throws RingkeepError DAMAGED if the cluster must not go on. */
  check(): void {
    const layout = this.#layout;
    const { directory } = layout;
    const names = this.started ? layout.processesWithData() : [];
    const [held, wiped, files] = [layout.isLockHeld(), findWiped(directory, names), layout.missingFiles()];
    const before = this.#lastObserved;
    this.#lastObserved = JSON.stringify([held, wiped, files]);
    if (this.#lastObserved !== before) return;
    if (!held) {
      const text = `${directory}, or its lock, was deleted or moved while the cluster ran, so it has stopped`;
      const again = 'If the data still exists, `ringkeep up --data DIR` starts it again';
      throw new RingkeepError('DAMAGED', `${text}. ${again}. ${recreateAdvice(directory)}`);
    }
    if (files.length > 0 && layout.restoreFiles())
      this.#actions.warn(`deleted from ${directory}, and recreated: ${files.join(', ')}`);
    const newlyWiped = wiped.filter((name) => !this.#reported.includes(name));
    this.#reported = wiped;
    const loss = newlyWiped.length > 0 ? assessLoss(directory, names, wiped) : null;
    if (loss?.isTotal) throw loss.error;
    if (loss !== null)
      this.#actions.warn(`${loss.error.message}. The other partitions are served until it stops`);
    for (const name of newlyWiped) {
      if (loss === null) this.#actions.warn(formatWiped(directory, name));
      this.#actions.restart(name);
    }
  }
}
