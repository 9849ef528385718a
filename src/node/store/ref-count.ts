/** Counts the users of a set of open files, which are closed when the last one has finished. */

/** A reference count. Its creator holds the first reference. */
export class RefCount {
  readonly #onUnused: () => void;
  #count = 1;

  /** `onUnused` is called when the last reference is released. */
  constructor(onUnused: () => void) {
    this.#onUnused = onUnused;
  }

  /** Takes a reference until the matching `release`. */
  retain(): void {
    this.#count++;
  }

  /** Takes a reference until a read has ended. */
  retainDuring<T>(read: Promise<T>): Promise<T> {
    this.retain();
    return read.finally(() => this.release());
  }

  release(): void {
    if (--this.#count === 0) this.#onUnused();
  }
}
