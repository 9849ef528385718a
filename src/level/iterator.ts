/**
 * Iterators of a level database: abstract-level's methods on pages of rows. With one hash tag an iterator shows the moment at which it was made, whatever
 * is sought; it takes it at once, not when it is first read, and knows by then whether `seek()` or `all()` was called in the same turn.
 * INVARIANT: a failure is told by every read from there on, until `seek()`, and never looks like the end.
 */
import { AbstractIterator, type AbstractIteratorOptions } from 'abstract-level';
import type { ScanRow } from '../client/calls/index.ts';
import type { PageQuery, Range } from '../client/features/index.ts';
import { asBuffer } from '../common/bytes.ts';
import { levelError } from './errors.ts';
import { type Layout, rangeAfterSeek, userKeyOf } from './layout.ts';
import type { AccessPattern, RowSource } from './row-source.ts';

/** What an iterator is told of what it reads. */
export interface IteratorPlan {
  readonly layout: Layout;
  readonly query: PageQuery;
  readonly keys: boolean;
  readonly values: boolean;
  /** Opens the rows, of which it will read as much as `use` says. */
  readonly open: (query: PageQuery, access: AccessPattern) => Promise<RowSource>;
  /** Others read the same rows, and go on. */
  readonly isShared: boolean;
}

/** An entry as abstract-level decodes it. */
type EncodedEntry = [Buffer | undefined, Buffer | undefined];

const NO_ROWS: RowSource = { async *pages() {}, close() {} };

/** Iterates over entries; `db.keys()` and `db.values()` are made of it. */
export class RingkeepIterator<D extends object, K, V> extends AbstractIterator<D, K, V> {
  readonly #plan: IteratorPlan;
  readonly #range: Range;
  readonly #source: Promise<RowSource>;
  #query: PageQuery;
  #access: AccessPattern = 'range';
  #pages: AsyncGenerator<readonly ScanRow[], void, undefined> | null = null;
  #rows: readonly ScanRow[] = [];
  #index = 0;
  #failure: unknown = null;
  #isClosed = false;

  constructor(db: D, options: AbstractIteratorOptions<K, V>, plan: IteratorPlan) {
    super(db, options);
    this.#plan = plan;
    this.#query = plan.query;
    this.#range = plan.query.range;
    this.#source = Promise.resolve().then(() =>
      this.#isClosed ? NO_ROWS : plan.open(this.#query, this.#access),
    );
    // Told by the first read, if there is one.
    this.#source.catch(() => undefined);
  }

  /** Settled when it is certain which moment it shows. */
  get opened(): Promise<unknown> {
    return this.#source;
  }

  /** @internal */
  async _next(): Promise<EncodedEntry | undefined> {
    const [entry] = await this._nextv(1);
    return entry;
  }

  /** @internal */
  async _nextv(size: number): Promise<EncodedEntry[]> {
    const entries: EncodedEntry[] = [];
    while (entries.length < size) {
      if (this.#index === this.#rows.length && !(await this.#load(entries.length > 0))) break;
      entries.push(this.#entryOf(this.#rows[this.#index]!));
      this.#index += 1;
    }
    return entries;
  }

  /** @internal */
  async _all(): Promise<EncodedEntry[]> {
    if (this.#access === 'range') this.#access = 'single-pass';
    const size = this.limit - this.count;
    const entries = await this._nextv(size);
    // What comes behind the first ones may have failed.
    while (entries.length > 0 && entries.length < size) {
      const more = await this._nextv(size - entries.length);
      if (more.length === 0) break;
      for (const entry of more) entries.push(entry);
    }
    return entries;
  }

  /** @internal */
  _seek(target: Buffer): void {
    const { layout, query } = this.#plan;
    this.#access = 'random';
    this.#query = { ...query, range: rangeAfterSeek(layout, this.#range, target, query.reverse) };
    void this.#pages?.return();
    this.#pages = null;
    this.#rows = [];
    this.#index = 0;
    this.#failure = null;
  }

  /** @internal */
  async _close(): Promise<void> {
    this.#isClosed = true;
    void this.#pages?.return();
    const source = await this.#source.catch(() => null);
    if (!this.#plan.isShared) source?.close();
  }

  #entryOf({ key, value }: ScanRow): EncodedEntry {
    const { layout, keys, values } = this.#plan;
    return [keys ? userKeyOf(layout, asBuffer(key)) : undefined, values ? asBuffer(value) : undefined];
  }

  /** Resolves with whether there are further rows at hand; a failure waits for the next read if this one has something to tell. */
  async #load(hasEntries: boolean): Promise<boolean> {
    if (this.#failure === null) {
      try {
        this.#pages ??= (await this.#source).pages(this.#query);
        const { done, value } = await this.#pages.next();
        this.#rows = value ?? [];
        this.#index = 0;
        return done !== true && (this.#rows.length > 0 || (await this.#load(hasEntries)));
      } catch (error) {
        this.#failure = levelError(error);
      }
    }
    if (hasEntries) return false;
    throw this.#failure;
  }
}
