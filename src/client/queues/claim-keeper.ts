/** Keeps the claim of a message alive while its handler runs. */

import { RingkeepError } from '../../common/errors.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { isFatal, RETRY_PAUSE_MS } from './background.ts';
import type { Claim } from './claim.ts';

/** The reason of FENCED for a message. */
export const CLAIM_LOST = 'the claim of the message has ended';

/** Extends a claim while its handler runs, and tells the handler when the claim is lost. */
export class ClaimKeeper {
  #controller: AbortController | null = null;
  #cancel = (): void => {};
  #isStopped = false;

  constructor(context: KeyspaceContext, claim: Claim, claimMs: number, report: (error: unknown) => void) {
    const extendAfter = (ms: number): void => {
      if (!this.#isStopped) this.#cancel = context.clock().after(ms, extend);
    };
    const extend = async (): Promise<void> => {
      try {
        if (await claim.extend(claimMs)) extendAfter(claimMs / 3);
        else if (!this.#isStopped) this.abort(new RingkeepError('FENCED', CLAIM_LOST));
      } catch (error) {
        report(error);
        if (!isFatal(error)) extendAfter(RETRY_PAUSE_MS);
      }
    };
    extendAfter(claimMs / 3);
  }

  /** The signal is created on demand, because few handlers use it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    return this.#controller.signal;
  }

  abort(reason: RingkeepError): void {
    this.#controller ??= new AbortController();
    this.#controller.abort(reason);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel();
  }
}
