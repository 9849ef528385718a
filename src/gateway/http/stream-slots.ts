/** Limits the number of open event streams, and ends them when the gateway stops. */
import { RingkeepError } from '../../common/errors.ts';

const RETRY_AFTER_MS = 1_000;

/** The open streams of one gateway. */
export class StreamSlots {
  readonly #streamsMax: number;
  /** The user of each open stream, by the controller that ends it. */
  readonly #users = new Map<AbortController, string>();

  constructor(streamsMax: number) {
    this.#streamsMax = streamsMax;
  }

  /**
   * Takes a slot until the returned controller is aborted. `user` is empty in an open cluster. A named user may
   * have half of all slots.
   * @throws RingkeepError OVERLOADED
   */
  take(user: string): AbortController {
    const userMax = user === '' ? this.#streamsMax : Math.ceil(this.#streamsMax / 2);
    const refuse = (text: string) =>
      new RingkeepError('OVERLOADED', `${text}; --streams-max sets this limit`, 'not_applied', {
        retryAfterMs: RETRY_AFTER_MS,
      });
    if (this.#users.size >= this.#streamsMax)
      throw refuse(`the gateway already has ${this.#streamsMax} open streams`);
    if ([...this.#users.values()].filter((other) => other === user).length >= userMax)
      throw refuse(`you already have ${userMax} open streams, half of the gateway's`);
    const controller = new AbortController();
    this.#users.set(controller, user);
    controller.signal.addEventListener('abort', () => this.#users.delete(controller));
    return controller;
  }

  /** Ends all streams. */
  abortAll(): void {
    for (const controller of this.#users.keys()) controller.abort();
  }
}
