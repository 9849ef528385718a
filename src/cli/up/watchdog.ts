/**
 * The watch of a running `up` over its directory: for the request of `down`, and for what is deleted under it. Processes can go on
 * writing to files that have no name any more, and would acknowledge writes that no later start finds.
 * INVARIANT: a loss is acted on when two looks in a row have seen the same: an `rm -r` that is under way is not taken for a small loss.
 */
import { RingkeepError } from '../../common/errors.ts';
import { emptiedOf, emptiedText, lossOf, startAnew } from './deleted.ts';
import type { Layout } from './layout.ts';

const LOOK_MS = 200;

/** What a watchdog does about a loss that the cluster survives. */
export interface Remedies {
  warn(text: string): void;
  restart(name: string): void;
}

/** See the head of this file. */
export class Watchdog {
  /** Whether the processes have had their time to make their directories. */
  started = false;
  readonly #layout: Layout;
  readonly #remedies: Remedies;
  #seen = '';
  #told: readonly string[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(layout: Layout, remedies: Remedies) {
    this.#layout = layout;
    this.#remedies = remedies;
  }

  /** Looks again and again. Resolves when `down` asks; rejects with what `look` throws. */
  keep(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#timer = setInterval(() => {
        try {
          if (this.#layout.isAskedToStop()) resolve();
          else this.look();
        } catch (error) {
          reject(error);
        }
      }, LOOK_MS);
    });
  }

  /** Looks no more. */
  end(): void {
    clearInterval(this.#timer);
  }

  /** Looks once for what was deleted. Throws RingkeepError DAMAGED if the cluster must not go on. */
  look(): void {
    const layout = this.#layout;
    const { directory } = layout;
    const names = this.started ? layout.withData() : [];
    const [held, emptied, files] = [layout.isHeld(), emptiedOf(directory, names), layout.missingFiles()];
    const before = this.#seen;
    this.#seen = JSON.stringify([held, emptied, files]);
    if (this.#seen !== before) return;
    if (!held) {
      const text = `${directory}, or its lock, was deleted or moved while the cluster ran, so it has stopped`;
      const again = 'If the data still exists, `ringkeep up --data DIR` starts it again';
      throw new RingkeepError('DAMAGED', `${text}. ${again}. ${startAnew(directory)}`);
    }
    if (files.length > 0 && layout.restoreFiles())
      this.#remedies.warn(`deleted from ${directory}, and made again: ${files.join(', ')}`);
    const fresh = emptied.filter((name) => !this.#told.includes(name));
    this.#told = emptied;
    const loss = fresh.length > 0 ? lossOf(directory, names, emptied) : null;
    if (loss?.isTotal) throw loss.error;
    if (loss !== null)
      this.#remedies.warn(`${loss.error.message}. The other partitions are served until it stops`);
    for (const name of fresh) {
      if (loss === null) this.#remedies.warn(emptiedText(directory, name));
      this.#remedies.restart(name);
    }
  }
}
