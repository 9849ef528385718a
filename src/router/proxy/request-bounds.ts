/** How many requests a router holds, and of how many bytes; what is beyond its bounds is refused before anything is done with it (G9). */
import { OVERLOADED_RETRY_AFTER_MS } from '../../common/limits.ts';
import type { Reply } from '../../wire/protocol/index.ts';
import { type Forward, failureReply } from './forward.ts';
import type { ProxyLimits } from './options.ts';
import type { Bound, RequestCounters } from './request-counters.ts';

/** What all requests of a router take together. */
export class RequestBounds {
  readonly #limits: ProxyLimits;
  readonly #counters: RequestCounters;
  requests = 0;
  bytes = 0;

  constructor(limits: ProxyLimits, counters: RequestCounters) {
    this.#limits = limits;
    this.#counters = counters;
  }

  /** Returns the answer to a request that does not fit; null: it does. */
  refusal({ bytes }: Forward): Reply | null {
    const { requestsMax, requestBytesMax } = this.#limits;
    if (this.requests >= requestsMax) return this.overloaded('requests', 'the router');
    return this.bytes + bytes > requestBytesMax ? this.overloaded('bytes', 'the router') : null;
  }

  /** Counts a refusal, and returns it. */
  overloaded(bound: Bound, who: string): Reply {
    this.#counters.refused(bound);
    const details = { retryAfterMs: OVERLOADED_RETRY_AFTER_MS };
    return failureReply('OVERLOADED', 'not_applied', `${who} holds as much as it takes`, details);
  }

  /** A request is held from now on. */
  take({ bytes }: Forward): void {
    this.requests += 1;
    this.bytes += bytes;
  }

  /** No node can answer it any more, and nobody waits for it. */
  release({ bytes }: Forward): void {
    this.requests -= 1;
    this.bytes -= bytes;
  }
}
