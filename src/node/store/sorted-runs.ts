/**
 * Merges the sorted runs of recent writes and tables, key by key, and builds pages from them. The merge yields to the event
 * loop during long work. Versions are offsets into buffers: only a row that a page returns becomes an object.
 * INVARIANT: a key's visible version is the one that a get finds: the newest in the first run that has the key. Sequence
 * numbers are not compared between runs, so scans and scrubs see a misplaced version exactly as clients do.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { compareAt } from '../../common/bytes.ts';
import type { Page, PageRange, RowRange, StoreRow } from './contract.ts';

/** Numbers of one version in `Versions.places`. */
const FIELDS_PER_VERSION = 5;
/** Stands for the place of the value of a deletion. */
export const DELETED = -1;

/** Rows as single writes have left them, in the order of their keys. Writes are numbered as LevelDB does, one sequence each. */
export class Versions {
  keys: Buffer;
  readonly values: Buffer;
  /** Of each: where its key begins and ends, the same of its value, and its sequence. */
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
  /** Its offset in `versions.places`. */
  at = 0;
  /** The position of its run among the merged runs. */
  layer = 0;
  sequence = 0;

  get isDeletion(): boolean {
    return this.versions.fields[this.at + 2] === DELETED;
  }

  /** The length of the key and the value. Not for a deletion. */
  get bytes(): number {
    const { at, versions } = this;
    const { fields } = versions;
    return fields[at + 1]! - fields[at]! + fields[at + 3]! - fields[at + 2]!;
  }

  hasKey(key: Uint8Array): boolean {
    const { keys, fields } = this.versions;
    return compareAt(keys, fields[this.at]!, fields[this.at + 1]! - fields[this.at]!, key) === 0;
  }

  key(): Buffer {
    const { keys, fields } = this.versions;
    return sliceOrCopy(keys, fields[this.at]!, fields[this.at + 1]!);
  }

  /** Not for a deletion. */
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

/** The keys to read, and their direction. */
export interface RunRange extends RowRange {
  readonly reverse: boolean;
}

/** Versions, some at a time, or none; with `reverse`, those with the last keys come first. A key may come more than once. */
export type SortedRun = AsyncIterator<Versions> | Iterator<Versions>;

/** Work without a turn of the event loop, ms. */
const YIELD_INTERVAL_MS = 2;
/** Bytes up to this length are shared with the rows in them. Whoever keeps a row must not keep much that lies around it. */
const SHARED_BYTES_MAX = 16 * 1024;

/** A run at its next version. */
interface RunCursor {
  readonly run: SortedRun;
  readonly layer: number;
  readonly versions: Versions;
  at: number;
}

function compareKeys(
  { keys: a, fields: fieldsA }: Versions,
  atA: number,
  { versions, at: atB }: RunCursor,
): number {
  const { keys: b, fields: fieldsB } = versions;
  const endA = fieldsA[atA + 1]! | 0;
  const endB = fieldsB[atB + 1]! | 0;
  let i = fieldsA[atA]! | 0;
  let k = fieldsB[atB]! | 0;
  for (; i < endA && k < endB; i++, k++) if (a[i] !== b[k]) return a[i]! - b[k]!;
  return endA - i - (endB - k);
}

class Merge {
  /** Runs that have more, the one with the next key last. */
  readonly cursors: RunCursor[] = [];
  readonly #direction: number;
  #yieldAt = performance.now() + YIELD_INTERVAL_MS;

  constructor(reverse: boolean) {
    this.#direction = reverse ? -1 : 1;
  }

  /** Whether the next version is one of the same key as this one. */
  isAt(versions: Versions, at: number): boolean {
    const { cursors } = this;
    return cursors.length > 0 && compareKeys(versions, at, cursors[cursors.length - 1]!) === 0;
  }

  /** Moves a head that was taken to its next version; false: it has to be filled. */
  advance(cursor: RunCursor): boolean {
    cursor.at += FIELDS_PER_VERSION * this.#direction;
    if (cursor.at < 0 || cursor.at >= cursor.versions.fields.length) return false;
    this.#insert(cursor);
    return true;
  }

  #insert(cursor: RunCursor): void {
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
  return bytes.length <= SHARED_BYTES_MAX ? view : Buffer.from(view);
}

/**
 * Calls `visit` once for each key of the runs, in their direction, until it returns false. Earlier runs shadow later ones.
 * `visible` is the version that reads return. `newest` has the highest sequence number; in a sound store it is the same.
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

/** Merges runs into a page of the visible versions that are not deletions. */
export async function readPage(runs: readonly SortedRun[], range: PageRange): Promise<Page> {
  const { bytesMax, rowsMax, reverse = false, lastOnly = false } = range;
  const rows: StoreRow[] = [];
  const last = new Version();
  let [count, bytes, more] = [0, 0, false];
  await visitKeys(runs, reverse, (visible) => {
    if (visible.isDeletion) return true;
    more = count > 0 && (bytes >= bytesMax || count === rowsMax);
    if (more) return false;
    count++;
    bytes += visible.bytes;
    if (lastOnly) last.set(visible);
    else rows.push(rowOf(visible));
    return true;
  });
  return lastOnly ? { rows: count === 0 ? [] : [rowOf(last)], more, count } : { rows, more };
}
