/**
 * Requests whose partition has no known leader, or none that is reached, by partition. Whoever holds them bounds and ends them.
 * INVARIANT: `count` is that of the requests in the state `held` that were added here; those that are done stay until the next `compact`.
 */
import { copyBuffers, type ForwardedRequest } from './forwarded-request.ts';

/** The requests that wait for leaders. */
export class HeldRequests {
  readonly #lists = new Map<number, ForwardedRequest[]>();
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Keeps a request, and no message that it came in. */
  add(forward: ForwardedRequest): void {
    copyBuffers(forward);
    forward.state = 'held';
    this.#count += 1;
    const list = this.#lists.get(forward.partition);
    if (list === undefined) this.#lists.set(forward.partition, [forward]);
    else list.push(forward);
  }

  /** Tells that one that was held is done. */
  noteDropped(): void {
    this.#count -= 1;
  }

  /** Takes out those of the partitions that are led. */
  release(isLed: (partition: number) => boolean): ForwardedRequest[] {
    const released: ForwardedRequest[] = [];
    for (const [partition, list] of this.#lists) {
      if (!isLed(partition)) continue;
      this.#lists.delete(partition);
      released.push(...list.filter(({ state }) => state === 'held'));
    }
    this.#count -= released.length;
    return released;
  }

  /** Frees the places of those that are done. */
  compact(): void {
    for (const [partition, list] of this.#lists) {
      const waiting = list.filter(({ state }) => state === 'held');
      if (waiting.length === 0) this.#lists.delete(partition);
      else if (waiting.length < list.length) this.#lists.set(partition, waiting);
    }
  }
}
