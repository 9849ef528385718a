/**
 * Holds requests, grouped by partition, while their partition has no known leader or the router has no
 * request pipeline to the leader's node. The dispatcher limits the number of these requests and enforces
 * their deadlines.
 * INVARIANT: `count` is the number of added requests that are still in the state `held`. Finished requests
 * stay in the lists until the next call of `compact`.
 */

import { pushAll } from '../../common/structures/arrays.ts';
import type { ForwardedRequest } from './forwarded-request.ts';

/** The requests that are waiting for their partition to get a leader. */
export class HeldRequests {
  readonly #lists = new Map<number, ForwardedRequest[]>();
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Holds a request. */
  add(forward: ForwardedRequest): void {
    forward.state = 'held';
    this.#count += 1;
    const list = this.#lists.get(forward.partition);
    if (list === undefined) this.#lists.set(forward.partition, [forward]);
    else list.push(forward);
  }

  /** Decrements `count` for a request that timed out or was cancelled while it was waiting for a leader. */
  noteDropped(): void {
    this.#count -= 1;
  }

  /** Removes and returns the held requests of all partitions that now have a leader. */
  release(hasLeader: (partition: number) => boolean): ForwardedRequest[] {
    const released: ForwardedRequest[] = [];
    for (const [partition, list] of this.#lists) {
      if (!hasLeader(partition)) continue;
      this.#lists.delete(partition);
      pushAll(
        released,
        list.filter(({ state }) => state === 'held'),
      );
    }
    this.#count -= released.length;
    return released;
  }

  /** Removes finished requests from the lists. */
  compact(): void {
    for (const [partition, list] of this.#lists) {
      const waiting = list.filter(({ state }) => state === 'held');
      if (waiting.length === 0) this.#lists.delete(partition);
      else if (waiting.length < list.length) this.#lists.set(partition, waiting);
    }
  }
}
