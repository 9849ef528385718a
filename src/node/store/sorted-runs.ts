/**
 * Merges the sorted runs of recent writes and tables, key by key, and builds pages from them. The merge yields to the event
 * loop during long work. Versions are offsets into buffers: only a row that a page returns becomes an object.
 * INVARIANT: a key's visible version is the one that a get finds: the newest in the first run that has the key. Sequence
 * numbers are not compared between runs, so scans and scrubs see a misplaced version exactly as clients do.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareAt } from '../../common/bytes/bytes.ts';
import { LONG_KEY_BYTES } from '../../disk/tables/index.ts';
import type { Page, PageRange, RowRange, StoreRow } from './contract.ts';
import { type DeletedRows, SKIPS_PER_REPORT } from './deleted-rows.ts';
import { pointedBytes } from './values/index.ts';

/** The number of elements that each version occupies in `Versions.fields`. */
const FIELDS_PER_VERSION = 5;
/** The value offset that marks a version as a deletion. */
export const DELETED = -1;

/**
 * A batch of row versions in key order. Each version is the result of one write, and has that write's LevelDB
 * sequence number.
 */
export class Versions {
  keys: Buffer;
  readonly values: Buffer;
  /**
   * Five numbers per version: the start and end offsets of its key, the start and end offsets of its value,
   * and its sequence number.
   */
  readonly fields: number[] = [];

  constructor(keys: Buffer, values: Buffer) {
    this.keys = keys;
    this.values = values;
  }

  add(keyFrom: number, keyTo: number, valueFrom: number, valueTo: number, sequence: number): void {
    this.fields.push(keyFrom, keyTo, valueFrom, valueTo, sequence);
  }
}

/** One version of a key. The merge reuses these objects, so a visitor must copy what it keeps. */
export class Version {
  versions = new Versions(Buffer.alloc(0), Buffer.alloc(0));
  /** The offset of this version in `versions.fields`. */
  at = 0;
  /**
   * The position of this version's sorted run among the merged runs. For the same key, a run at a lower
   * position shadows one at a higher position.
   */
  layer = 0;
  sequence = 0;

  get isDeletion(): boolean {
    return this.versions.fields[this.at + 2] === DELETED;
  }

  /** Returns the combined length of the key and the value, also one in the value log. Must not be called for a deletion. */
  bytes(headerBytes: number): number {
    const { at, versions } = this;
    const { fields } = versions;
    const pointed = pointedBytes(versions.values, fields[at + 2], fields[at + 3]);
    return (
      fields[at + 1]! -
      fields[at]! +
      (pointed >= 0 ? pointed : fields[at + 3]! - fields[at + 2]! - headerBytes)
    );
  }

  hasKey(key: Uint8Array): boolean {
    const { keys, fields } = this.versions;
    return compareAt(keys, fields[this.at]!, fields[this.at + 1]! - fields[this.at]!, key) === 0;
  }

  key(): Buffer {
    const { keys, fields } = this.versions;
    return sliceOrCopy(keys, fields[this.at]!, fields[this.at + 1]!);
  }

  /** Returns the version's value. Must not be called for a deletion. */
  value(): Buffer {
    const { values, fields } = this.versions;
    return sliceOrCopy(values, fields[this.at + 2]!, fields[this.at + 3]!);
  }

  set({ versions, at, layer }: Pick<Version, 'versions' | 'at' | 'layer'>): void {
    this.versions = versions;
    this.at = at;
    this.layer = layer;
    this.sequence = versions.fields[at + 4]!;
  }
}

/** The key range to read, and whether to read it in descending order. */
export interface SortedRunRange extends RowRange {
  readonly reverse: boolean;
}

/**
 * Yields row versions in key order, in batches that may be empty. With `reverse`, the batches with the
 * highest keys come first. A key may occur more than once.
 */
export type SortedRun = AsyncIterator<Versions> | Iterator<Versions>;

/** The time in milliseconds after which a merge yields to the event loop. */
const YIELD_INTERVAL_MS = 2;
/**
 * A row in a buffer up to this size is returned as a subarray of that buffer. A row in a larger buffer is
 * copied, so that keeping the row does not keep the large buffer in memory.
 */
const SLAB_PART_BYTES_MAX = 16 * 1024;

/** A cursor that points at the next version of a sorted run. */
interface SortedRunCursor {
  readonly run: SortedRun;
  readonly layer: number;
  readonly versions: Versions;
  at: number;
}

function compareKeys(
  { keys: a, fields: fieldsA }: Versions,
  atA: number,
  { versions, at: atB }: SortedRunCursor,
): number {
  const { keys: b, fields: fieldsB } = versions;
  const endA = fieldsA[atA + 1]! | 0;
  const endB = fieldsB[atB + 1]! | 0;
  let i = fieldsA[atA]! | 0;
  let k = fieldsB[atB]! | 0;
  if (endA - i > LONG_KEY_BYTES) return a.compare(b, k, endB, i, endA);
  for (; i < endA && k < endB; i++, k++) if (a[i] !== b[k]) return a[i]! - b[k]!;
  return endA - i - (endB - k);
}

class Merge {
  /** The cursors of the runs that have versions left, sorted so that the one with the next key is last. */
  readonly cursors: SortedRunCursor[] = [];
  readonly #direction: number;
  #yieldAt = performance.now() + YIELD_INTERVAL_MS;

  constructor(reverse: boolean) {
    this.#direction = reverse ? -1 : 1;
  }

  /** Checks whether the next version in the merge has the same key as the given version. */
  isAt(versions: Versions, at: number): boolean {
    const { cursors } = this;
    return cursors.length > 0 && compareKeys(versions, at, cursors[cursors.length - 1]!) === 0;
  }

  /**
   * Advances a cursor that was popped from `cursors` to its next row version, and inserts it again. Returns
   * false if the cursor's current batch of versions is exhausted. The caller must then call `fill` to load
   * the next batch.
   */
  advance(cursor: SortedRunCursor): boolean {
    cursor.at += FIELDS_PER_VERSION * this.#direction;
    if (cursor.at < 0 || cursor.at >= cursor.versions.fields.length) return false;
    this.#insert(cursor);
    return true;
  }

  #insert(cursor: SortedRunCursor): void {
    const { cursors } = this;
    let at = cursors.length;
    for (; at > 0 && compareKeys(cursor.versions, cursor.at, cursors[at - 1]!) * this.#direction > 0; at--)
      cursors[at] = cursors[at - 1]!;
    cursors[at] = cursor;
  }

  async fill(run: SortedRun, layer: number): Promise<void> {
    for (;;) {
      if (performance.now() > this.#yieldAt) {
        await nextTurn();
        this.#yieldAt = performance.now() + YIELD_INTERVAL_MS;
      }
      const { done, value: versions } = await run.next();
      if (done === true) return;
      const { length } = versions.fields;
      if (length > 0)
        return this.#insert({
          run,
          layer,
          versions,
          at: this.#direction > 0 ? 0 : length - FIELDS_PER_VERSION,
        });
    }
  }
}

function sliceOrCopy(bytes: Buffer, from: number, to: number): Buffer {
  const view = bytes.subarray(from, to);
  return bytes.length <= SLAB_PART_BYTES_MAX ? view : Buffer.from(view);
}

/**
 * Calls `visit` once for each key of the runs, in ascending or (with `reverse`) descending order, until it
 * returns false. Earlier runs shadow later ones. `visible` is the version that reads return, and `newest` is
 * the version with the highest sequence number. In a healthy store they are the same.
 */
export async function visitKeys(
  runs: readonly SortedRun[],
  reverse: boolean,
  visit: (visible: Version, newest: Version) => boolean,
): Promise<void> {
  const merge = new Merge(reverse);
  for (const [layer, run] of runs.entries()) await merge.fill(run, layer);
  const visible = new Version();
  const newest = new Version();
  let isFirst = true;
  for (let cursor = merge.cursors.pop(); cursor !== undefined; cursor = merge.cursors.pop()) {
    const { versions, at, layer } = cursor;
    const sequence = versions.fields[at + 4]!;
    if (isFirst || sequence > newest.sequence) newest.set(cursor);
    if (isFirst || layer < visible.layer || (layer === visible.layer && sequence > visible.sequence))
      visible.set(cursor);
    if (!merge.advance(cursor)) await merge.fill(cursor.run, layer);
    isFirst = !merge.isAt(versions, at);
    if (isFirst && !visit(visible, newest)) return;
  }
}

function rowOf(version: Version): StoreRow {
  return { key: version.key(), value: version.value() };
}

/**
 * Merges sorted runs into one page of rows. For each key it takes the version that a get would return, and
 * skips the key if that version is a deletion. The first `headerBytes` of each value in LevelDB do not count, so that
 * pages end at the same rows with and without encryption. Skipped deletions are reported to `deleted`.
 */
export async function readPage(
  runs: readonly SortedRun[],
  range: PageRange,
  headerBytes: number,
  deleted: DeletedRows,
): Promise<Page> {
  const { bytesMax, rowsMax, reverse = false, lastOnly = false } = range;
  const rows: StoreRow[] = [];
  const last = new Version();
  let [count, bytes, skipped, more] = [0, 0, 0, false];
  await visitKeys(runs, reverse, (visible) => {
    if (visible.isDeletion) {
      if (++skipped % SKIPS_PER_REPORT === 0) deleted.onSkipped(visible.key());
      return true;
    }
    more = count > 0 && (bytes >= bytesMax || count === rowsMax);
    if (more) return false;
    count++;
    bytes += visible.bytes(headerBytes);
    if (lastOnly) last.set(visible);
    else rows.push(rowOf(visible));
    return true;
  });
  return lastOnly ? { rows: count === 0 ? [] : [rowOf(last)], more, count } : { rows, more };
}
