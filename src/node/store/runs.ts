/**
 * Makes a page of the rows that tables and recent writes have of a range: of each key the newest version, unless that is a deletion.
 * Lets the event loop turn while it passes many deletions.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareAt } from '../../common/bytes.ts';
import type { Page, PageRange, RowRange, StoreRow } from './contract.ts';

/** A row as one write has left it; `value` null: deleted. Writes are numbered as LevelDB does, one `sequence` each. */
export interface RowVersion {
  readonly key: Uint8Array;
  readonly sequence: number;
  readonly value: Uint8Array | null;
}

/** What is read: versions up to `sequence`. */
export interface RunRange extends RowRange {
  readonly reverse: boolean;
  readonly sequence: number;
}

/** Versions in the order of their keys, some at a time, or none. A key may come more than once. */
export type Run = AsyncIterator<RowVersion[]> | Iterator<RowVersion[]>;

/** Work without a turn of the event loop, ms. */
const TURN_MS = 2;

interface Head {
  readonly run: Run;
  versions: RowVersion[];
  at: number;
}

class Merge {
  /** Runs that have more, the one with the next key last. */
  readonly heads: Head[] = [];
  readonly #direction: number;
  #turnAt = performance.now() + TURN_MS;

  constructor(reverse: boolean) {
    this.#direction = reverse ? -1 : 1;
  }

  /** Whether the next version is one of this key. */
  isAt(key: Uint8Array): boolean {
    const head = this.heads.at(-1);
    return head !== undefined && orderOf(key, head) === 0;
  }

  place(head: Head): void {
    const { heads } = this;
    const { key } = head.versions[head.at]!;
    let at = heads.length;
    for (; at > 0 && orderOf(key, heads[at - 1]!) * this.#direction > 0; at--) heads[at] = heads[at - 1]!;
    heads[at] = head;
  }

  async fill(run: Run): Promise<void> {
    for (;;) {
      if (performance.now() > this.#turnAt) {
        await nextTurn();
        this.#turnAt = performance.now() + TURN_MS;
      }
      const { done, value: versions } = await run.next();
      if (done === true) return;
      if (versions.length > 0) return this.place({ run, versions, at: 0 });
    }
  }
}

function orderOf(key: Uint8Array, { versions, at }: Head): number {
  return compareAt(key, 0, key.length, versions[at]!.key);
}

/** Merges runs into a page. */
export async function pageOf(runs: readonly Run[], { bytesMax, rowsMax, reverse }: PageRange): Promise<Page> {
  const merge = new Merge(reverse === true);
  for (const run of runs) await merge.fill(run);
  const rows: StoreRow[] = [];
  let bytes = 0;
  let newest: RowVersion | null = null;
  for (let head = merge.heads.pop(); head !== undefined; head = merge.heads.pop()) {
    const version = head.versions[head.at++]!;
    if (newest === null || version.sequence > newest.sequence) newest = version;
    if (head.at < head.versions.length) merge.place(head);
    else await merge.fill(head.run);
    if (merge.isAt(version.key)) continue;
    const { key, value } = newest;
    newest = null;
    if (value === null) continue;
    if (rows.length > 0 && (bytes >= bytesMax || rows.length === rowsMax)) return { rows, more: true };
    // A copy: whoever keeps a row must not keep all that lies around it.
    rows.push({ key, value: Buffer.from(value) });
    bytes += key.length + value.length;
  }
  return { rows, more: false };
}
