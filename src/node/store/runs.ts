/**
 * Makes a page of the rows that tables and recent writes have of a range: of each key the newest version, unless that is a deletion.
 * Lets the event loop turn while it passes many deletions. Versions are places in bytes: only a row that is kept becomes an object.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Page, PageRange, RowRange, StoreRow } from './contract.ts';

/** Numbers of one version in `Versions.places`. */
const WIDTH = 5;
/** Stands for the place of the value of a deletion. */
export const DELETED = -1;

/** Rows as single writes have left them, in the order of their keys. Writes are numbered as LevelDB does, one sequence each. */
export class Versions {
  keys: Buffer;
  readonly values: Buffer;
  /** Of each: where its key begins and ends, the same of its value, and its sequence. */
  readonly places: number[] = [];

  constructor(keys: Buffer, values: Buffer) {
    this.keys = keys;
    this.values = values;
  }

  add(keyFrom: number, keyTo: number, valueFrom: number, valueTo: number, sequence: number): void {
    this.places.push(keyFrom, keyTo, valueFrom, valueTo, sequence);
  }
}

/** What is read: versions up to `sequence`. */
export interface RunRange extends RowRange {
  readonly reverse: boolean;
  readonly sequence: number;
}

/** Versions, some at a time, or none; with `reverse`, those with the last keys come first. A key may come more than once. */
export type Run = AsyncIterator<Versions> | Iterator<Versions>;

/** Work without a turn of the event loop, ms. */
const TURN_MS = 2;
/** Bytes up to this length are shared with the rows in them. Whoever keeps a row must not keep much that lies around it. */
const SHARED_BYTES_MAX = 16 * 1024;

/** A run at its next version. */
interface Head {
  readonly run: Run;
  readonly versions: Versions;
  at: number;
}

function order({ keys: a, places: ofA }: Versions, atA: number, { versions, at: atB }: Head): number {
  const { keys: b, places: ofB } = versions;
  const endA = ofA[atA + 1]! | 0;
  const endB = ofB[atB + 1]! | 0;
  let i = ofA[atA]! | 0;
  let k = ofB[atB]! | 0;
  for (; i < endA && k < endB; i++, k++) if (a[i] !== b[k]) return a[i]! - b[k]!;
  return endA - i - (endB - k);
}

class Merge {
  /** Runs that have more, the one with the next key last. */
  readonly heads: Head[] = [];
  readonly #direction: number;
  #turnAt = performance.now() + TURN_MS;

  constructor(reverse: boolean) {
    this.#direction = reverse ? -1 : 1;
  }

  /** Whether the next version is one of the same key as this one. */
  isAt(versions: Versions, at: number): boolean {
    const { heads } = this;
    return heads.length > 0 && order(versions, at, heads[heads.length - 1]!) === 0;
  }

  /** Moves a head that was taken to its next version; false: it has to be filled. */
  advance(head: Head): boolean {
    head.at += WIDTH * this.#direction;
    if (head.at < 0 || head.at >= head.versions.places.length) return false;
    this.#place(head);
    return true;
  }

  #place(head: Head): void {
    const { heads } = this;
    let at = heads.length;
    for (; at > 0 && order(head.versions, head.at, heads[at - 1]!) * this.#direction > 0; at--)
      heads[at] = heads[at - 1]!;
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
      const { length } = versions.places;
      if (length > 0) return this.#place({ run, versions, at: this.#direction > 0 ? 0 : length - WIDTH });
    }
  }
}

function part(bytes: Buffer, from: number, to: number): Buffer {
  const view = bytes.subarray(from, to);
  return bytes.length <= SHARED_BYTES_MAX ? view : Buffer.from(view);
}

function rowAt({ keys, values, places }: Versions, at: number): StoreRow {
  return {
    key: part(keys, places[at]!, places[at + 1]!),
    value: part(values, places[at + 2]!, places[at + 3]!),
  };
}

/** Merges runs into a page. */
export async function pageOf(runs: readonly Run[], range: PageRange): Promise<Page> {
  const { bytesMax, rowsMax, reverse = false, lastOnly = false } = range;
  const merge = new Merge(reverse);
  for (const run of runs) await merge.fill(run);
  const rows: StoreRow[] = [];
  let [count, bytes, more] = [0, 0, false];
  let [newest, newestAt]: [Versions | null, number] = [null, 0];
  let [last, lastAt]: [Versions | null, number] = [null, 0];
  for (let head = merge.heads.pop(); head !== undefined; head = merge.heads.pop()) {
    const { versions, at } = head;
    if (newest === null || versions.places[at + 4]! > newest.places[newestAt + 4]!) {
      newest = versions;
      newestAt = at;
    }
    if (!merge.advance(head)) await merge.fill(head.run);
    if (merge.isAt(versions, at)) continue;
    const found: Versions = newest;
    const { places } = found;
    newest = null;
    if (places[newestAt + 2] === DELETED) continue;
    more = count > 0 && (bytes >= bytesMax || count === rowsMax);
    if (more) break;
    count++;
    bytes += places[newestAt + 1]! - places[newestAt]! + places[newestAt + 3]! - places[newestAt + 2]!;
    last = found;
    lastAt = newestAt;
    if (!lastOnly) rows.push(rowAt(found, newestAt));
  }
  return lastOnly ? { rows: last === null ? [] : [rowAt(last, lastAt)], more, count } : { rows, more };
}
