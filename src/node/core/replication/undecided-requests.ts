/** Finds the log entry of a request that is not yet decided, so that a retry waits for it instead of adding another. */
import type { PlainRequests } from '../../../wire/protocol/index.ts';
import { type RequestId, readClientId } from '../state/index.ts';

/** The log indexes of a leader's undecided entries, by their request ids. */
export class UndecidedRequests {
  /** By client, then by sequence number. One key made of both would have to be built and hashed for each lookup. */
  readonly #byClient = new Map<string, Map<number, number>>();
  size = 0;

  get({ client, sequence }: RequestId): number | undefined {
    return this.#byClient.get(client)?.get(sequence);
  }

  /** Returns true if `get` would find the request id of a plain write. */
  hasPlain({ bytes, clientIdAt, sequence }: PlainRequests): boolean {
    return this.size > 0 && this.#byClient.get(readClientId(bytes, clientIdAt))?.has(sequence) === true;
  }

  set({ client, sequence }: RequestId, index: number): void {
    let indexes = this.#byClient.get(client);
    if (indexes === undefined) {
      indexes = new Map();
      this.#byClient.set(client, indexes);
    }
    if (!indexes.has(sequence)) this.size++;
    indexes.set(sequence, index);
  }

  delete({ client, sequence }: RequestId): void {
    const indexes = this.#byClient.get(client);
    if (indexes?.delete(sequence) !== true) return;
    this.size--;
    if (indexes.size === 0) this.#byClient.delete(client);
  }
}
