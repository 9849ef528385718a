/** Measures the transfers of a move plan: the bytes copied for each move, and the recent transfer rate. */
import type { VoterMove } from '../state/index.ts';

/**
 * How large a replica is, in tables on disk, and how many bytes of its rows a node has copied so far, 0 again once the copy is
 * installed; 0: not known.
 */
export interface TransferSizes {
  bytesOf(partition: number, node: string): number;
  copiedOf(partition: number, node: string): number;
}

/** What has been copied for the moves of one plan: of each the most that was ever told, since after it a learner only catches up. */
export class TransferProgress {
  #plan = '';
  #copiedMax = new Map<string, number>();

  /** Takes what is told now of the moves of a plan; forgets those of others. */
  sample(plan: string, moves: readonly VoterMove[], copiedOf: TransferSizes['copiedOf']): void {
    const before = plan === this.#plan ? this.#copiedMax : new Map<string, number>();
    this.#plan = plan;
    this.#copiedMax = new Map();
    for (const move of moves) {
      if (move.to === null) continue;
      const key = keyOf(move);
      this.#copiedMax.set(key, Math.max(before.get(key) ?? 0, copiedOf(move.partition, move.to)));
    }
  }

  /** Bytes of rows. */
  copiedBytes(move: VoterMove): number {
    return this.#copiedMax.get(keyOf(move)) ?? 0;
  }

  /** Bytes of rows, of all moves: it only grows while the plan is the same. */
  get totalBytes(): number {
    return [...this.#copiedMax.values()].reduce((sum, bytes) => sum + bytes, 0);
  }
}

function keyOf({ partition, to }: VoterMove): string {
  return `${partition} ${to}`;
}

/** The rate is that of about so long. */
const RATE_WINDOW_MS = 10_000;
const SAMPLE_INTERVAL_MS = 1_000;

/** How fast a number grows, over the last seconds. */
export class RateMeter {
  #samples: { readonly at: number; readonly value: number }[] = [];
  #plan = '';

  /** Takes a sample of a plan, unless the last one is from just now. `read` is called then only. */
  sample(now: number, plan: string, read: () => number): void {
    const last = this.#samples.at(-1);
    if (last !== undefined && now - last.at < SAMPLE_INTERVAL_MS) return;
    const value = read();
    // What belongs to another plan, or moves that are not part of it any more, is nothing that was copied or lost just now.
    if (plan !== this.#plan || (last !== undefined && value < last.value)) this.#samples = [];
    this.#plan = plan;
    this.#samples.push({ at: now, value });
    while (now - this.#samples[0]!.at > RATE_WINDOW_MS) this.#samples.shift();
  }

  /** Per second; 0: it does not grow, or is not known yet. */
  get rate(): number {
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    if (first === undefined || last === undefined || last.at === first.at) return 0;
    return ((last.value - first.value) * 1_000) / (last.at - first.at);
  }
}
