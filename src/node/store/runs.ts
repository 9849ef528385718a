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

/** One version of a key. The merge reuses these objects, so a visitor must copy what it keeps. */
export class Version {
  versions = new Versions(Buffer.alloc(0), Buffer.alloc(0));
  /** Its offset in `versions.places`. */
  at = 0;
  /** The position of its run among the merged runs. */
  layer = 0;
  sequence = 0;

  get isDeletion(): boolean {
    return this.versions.places[this.at + 2] === DELETED;
  }

  /** The length of the key and the value. Not for a deletion. */
  get bytes(): number {
    const { at, versions } = this;
    const { places } = versions;
    return places[at + 1]! - places[at]! + places[at + 3]! - places[at + 2]!;
  }

  hasKey(key: Uint8Array): boolean {
    const { keys, places } = this.versions;
    return compareAt(keys, places[this.at]!, places[this.at + 1]! - places[this.at]!, key) === 0;
  }

  key(): Buffer {
    const { keys, places } = this.versions;
    return part(keys, places[this.at]!, places[this.at + 1]!);
  }

  /** Not for a deletion. */
  value(): Buffer {
    const { values, places } = this.versions;
    return part(values, places[this.at + 2]!, places[this.at + 3]!);
  }

  set({ versions, at, layer }: Pick<Version, 'versions' | 'at' | 'layer'>): void {
    this.versions = versions;
    this.at = at;
    this.layer = layer;
    this.sequence = versions.places[at + 4]!;
  }
}

/** The keys to read, and their direction. */
export interface RunRange extends RowRange {
  readonly reverse: boolean;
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
  readonly layer: number;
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

  async fill(run: Run, layer: number): Promise<void> {
    for (;;) {
      if (performance.now() > this.#turnAt) {
        await nextTurn();
        this.#turnAt = performance.now() + TURN_MS;
      }
      const { done, value: versions } = await run.next();
      if (done === true) return;
      const { length } = versions.places;
      if (length > 0)
        return this.#place({ run, layer, versions, at: this.#direction > 0 ? 0 : length - WIDTH });
    }
  }
}

function part(bytes: Buffer, from: number, to: number): Buffer {
  const view = bytes.subarray(from, to);
  return bytes.length <= SHARED_BYTES_MAX ? view : Buffer.from(view);
}

/**
 * Calls `visit` once for each key of the runs, in their direction, until it returns false. Earlier runs shadow later ones.
 * `visible` is the version that reads return. `newest` has the highest sequence number; in a sound store it is the same.
 */
export async function visitKeys(
  runs: readonly Run[],
  reverse: boolean,
  visit: (visible: Version, newest: Version) => boolean,
): Promise<void> {
  const merge = new Merge(reverse);
  for (const [layer, run] of runs.entries()) await merge.fill(run, layer);
  const visible = new Version();
  const newest = new Version();
  let isFirst = true;
  for (let head = merge.heads.pop(); head !== undefined; head = merge.heads.pop()) {
    const { versions, at, layer } = head;
    const sequence = versions.places[at + 4]!;
    if (isFirst || sequence > newest.sequence) newest.set(head);
    if (isFirst || layer < visible.layer || (layer === visible.layer && sequence > visible.sequence))
      visible.set(head);
    if (!merge.advance(head)) await merge.fill(head.run, layer);
    isFirst = !merge.isAt(versions, at);
    if (isFirst && !visit(visible, newest)) return;
  }
}

function rowOf(version: Version): StoreRow {
  return { key: version.key(), value: version.value() };
}

/** Merges runs into a page of the visible versions that are not deletions. */
export async function pageOf(runs: readonly Run[], range: PageRange): Promise<Page> {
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
