/**
 * Holds the position of one watch in one partition's log, and the changes that have arrived for it. The log's reader
 * (log-reader.ts) decides which request serves it.
 * INVARIANT: every change of the range up to `index` has been added to the watcher exactly once, in the order of the log.
 * INVARIANT: a watcher holds at most one page of changes, plus one entry.
 */

import { NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import type { RingkeepError } from '../../common/errors.ts';
import { type Change, type Changes, pageBytesOfChange } from '../../wire/protocol/index.ts';
import { copyError } from '../engine/index.ts';
import { isSplit } from '../ranges/index.ts';
import type { Interest } from './interest.ts';

/**
 * What serves a watcher.
 * - `behind`: nothing, until its feed waits again.
 * - `queued`: it waits for a read of the log, or for the end of a pause.
 * - `joining`: it has caught up, and the next poll of the node's subscription will include it.
 * - `polled`: the poll in flight is the first to include it.
 * - `current`: its position is that of the log's reader.
 * - `ended`: it has failed or was closed.
 */
export type WatcherState = 'behind' | 'queued' | 'joining' | 'polled' | 'current' | 'ended';

/** The reader of a log, as its watchers see it. */
export interface FollowedLog {
  /** The position of the watchers that are current. */
  readonly index: number;
  /** Is called when a watcher begins or ceases to wait. */
  onWaiting(watcher: Watcher, isWaiting: boolean): void;
  /** Is called when a watcher must get no more changes. */
  remove(watcher: Watcher): void;
}

/** One watch in one log. */
export class Watcher {
  readonly interest: Interest;
  /** As in the `Bounds` of its interest. */
  readonly name: string;
  readonly log: FollowedLog;
  state: WatcherState = 'behind';
  /** True until the first read, if the position comes from a token or a stored offset. */
  isResumed: boolean;
  /** The name under which a subscription has the watcher's range. */
  subscribedAs = '';
  #index: number;
  #changes: Change[] | null = null;
  #bytes = 0;
  #error: RingkeepError | null = null;
  #wake: (() => void) | null = null;

  constructor(interest: Interest, name: string, log: FollowedLog, index: number, isResumed: boolean) {
    this.name = name;
    this.interest = interest;
    this.log = log;
    this.#index = index;
    this.isResumed = isResumed;
  }

  /** All changes up to this log index have been added. */
  get index(): number {
    return this.state === 'current' ? Math.max(this.#index, this.log.index) : this.#index;
  }

  /** True while the feed waits. It has then taken all changes up to `index`. */
  get isWaiting(): boolean {
    return this.#wake !== null;
  }

  /**
   * Calls `wake` when `take` has changes or an error, or after `endWait`. Returns false, and does not call it, if that is
   * already so. A client may have hundreds of thousands of waiting watchers, which is too many for a promise each.
   */
  waitThen(wake: () => void): boolean {
    if (this.#changes !== null || this.state === 'ended') return false;
    this.#wake = wake;
    this.log.onWaiting(this, true);
    return true;
  }

  /** Ends the wait, if there is one. */
  endWait(): void {
    const wake = this.#wake;
    if (wake === null) return;
    this.#wake = null;
    this.log.onWaiting(this, false);
    wake();
  }

  /** True if the log has been split at `index`, and all changes have been taken. */
  get isAtSplit(): boolean {
    return this.#changes === null && isSplit(this.#error);
  }

  /** Removes and returns the changes that have arrived. If there are none and the watcher has failed, throws its error. */
  take(): Changes {
    const changes = this.#changes;
    // The watchers of one request get the same error, and a watch adds its name to it.
    if (changes === null && this.#error !== null)
      throw isSplit(this.#error) ? this.#error : copyError(this.#error);
    this.#changes = null;
    this.#bytes = 0;
    return { changes: changes ?? [], index: this.index };
  }

  /**
   * Adds changes that follow `index`, until the watcher has `bytesMax`. Returns false if it has left some out. The changes
   * of one entry stay together.
   */
  add(changes: readonly Change[], bytesMax: number): boolean {
    let version = 0;
    let count = 0;
    for (const change of changes) {
      if (this.#bytes >= bytesMax && change.version !== version) break;
      const own = this.interest.takesViews && this.isWaiting ? change : copyFor(this.interest, change);
      this.#changes ??= [];
      this.#changes.push(own);
      this.#bytes += pageBytesOfChange(own);
      version = change.version;
      count += 1;
    }
    this.advance(version);
    this.endWait();
    return count === changes.length;
  }

  /** Records that no further change precedes or is at a log index. */
  advance(index: number): void {
    this.#index = Math.max(this.index, index);
  }

  /** Records that the feed has read the changes up to a log index by itself. */
  skipTo(index: number): void {
    const rest = this.#changes?.filter(({ version }) => version > index) ?? [];
    this.#changes = rest.length === 0 ? null : rest;
    this.#bytes = rest.reduce((sum, change) => sum + pageBytesOfChange(change), 0);
    this.advance(index);
  }

  /** Ends the watcher. `take` throws the error after the changes that have arrived. */
  fail(error: RingkeepError): void {
    this.#error ??= error;
    this.close();
  }

  /** Ends the watcher, so that no request includes its range any more. */
  close(): void {
    if (this.state === 'ended') return;
    this.log.remove(this);
    this.state = 'ended';
    this.endWait();
  }
}

/** Returns a change of a reply as one watch gets it. Another range of the request may have needed its value. */
export function copyFor({ keysOnly }: Interest, change: Change): Change {
  return { ...change, key: ownCopy(change.key), value: keysOnly ? NO_BYTES : ownCopy(change.value) };
}
