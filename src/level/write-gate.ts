/**
 * The order of a database's reads and writes. abstract-level's reads show the database as it was when they were called, while here their requests may
 * still be on their way when a later write is called. So a write waits for the reads before it that it could change: until a get has its
 * answer, or an iterator or a snapshot the moment that it shows.
 * INVARIANT: reads wait for nothing, so that nothing waits for ever.
 */
import { toLatin1 } from '../common/bytes.ts';

/** Holds the writes of one database back until the reads before them are certain of what they show. */
export class WriteGate {
  /** Reads of more than single keys. */
  readonly #reads = new Set<Promise<unknown>>();
  readonly #readsByKey = new Map<string, Set<Promise<unknown>>>();

  /** Notes a read, of one stored key or of any, which is certain of what it shows when `read` is settled. Returns `read`. */
  trackRead<R>(read: Promise<R>, key?: Uint8Array): Promise<R> {
    const name = key === undefined ? null : toLatin1(key);
    const reads = name === null ? this.#reads : (this.#readsByKey.get(name) ?? new Set());
    if (name !== null) this.#readsByKey.set(name, reads);
    reads.add(read);
    const settled = (): void => {
      reads.delete(read);
      if (name !== null && reads.size === 0) this.#readsByKey.delete(name);
    };
    read.then(settled, settled);
    return read;
  }

  /** Returns what a write of these stored keys, or of any, has to wait for; null: nothing. */
  pendingReads(keys?: readonly Uint8Array[]): Promise<unknown> | null {
    const reads = [...this.#reads];
    if (this.#readsByKey.size > 0) {
      if (keys === undefined) for (const keyReads of this.#readsByKey.values()) reads.push(...keyReads);
      else for (const key of keys) reads.push(...(this.#readsByKey.get(toLatin1(key)) ?? []));
    }
    return reads.length === 0 ? null : Promise.allSettled(reads);
  }
}
