/**
 * Queues the requests for one node separately for each user, so that the requests of a user who has used up a
 * share of the node's in-flight limit do not hold up those of other users.
 * INVARIANT: the requests of one user leave the queue in the order in which they entered it.
 */
import type { ForwardedRequest } from './forwarded-request.ts';

interface Queue {
  readonly forwards: ForwardedRequest[];
  /** The index in `forwards` of the next request to send. */
  head: number;
}

/** The requests that wait for one node. A request that is no longer in the state `queued` is skipped. */
export class UserQueues {
  readonly #byUser = new Map<number, Queue>();

  /** The number of requests, including finished ones that have not been removed yet. */
  get length(): number {
    let length = 0;
    for (const { forwards, head } of this.#byUser.values()) length += forwards.length - head;
    return length;
  }

  push(forward: ForwardedRequest): void {
    const queue = this.#byUser.get(forward.user);
    if (queue === undefined) this.#byUser.set(forward.user, { forwards: [forward], head: 0 });
    else queue.forwards.push(forward);
  }

  /** Removes the requests of each user in order, up to the first one for which `trySend` returns false. */
  drain(trySend: (forward: ForwardedRequest) => boolean): void {
    for (const [user, queue] of this.#byUser) {
      for (; queue.head < queue.forwards.length; queue.head += 1) {
        const forward = queue.forwards[queue.head]!;
        if (forward.state === 'queued' && !trySend(forward)) break;
      }
      if (queue.head === queue.forwards.length) this.#byUser.delete(user);
      // Under sustained load a queue never becomes empty, and must not keep the values that it has sent.
      else if (queue.head * 2 >= queue.forwards.length) {
        queue.forwards.splice(0, queue.head);
        queue.head = 0;
      }
    }
  }

  /** Empties all queues, and returns the requests that were still waiting. */
  takeAll(): ForwardedRequest[] {
    const all = [...this.#byUser.values()].flatMap(({ forwards, head }) => forwards.slice(head));
    this.#byUser.clear();
    return all.filter(({ state }) => state === 'queued');
  }
}
