/** Defines the reads and writes of a collection within a transaction. */

import { checkOptionNames, decodeEntry, invalid, type Key } from '../calls/index.ts';
import { getMany, type ScannedEntry, type ScanOptions } from '../features/index.ts';
import { TRANSACTION_SCAN_NAMES } from '../transactions/index.ts';
import type { Definition } from './definitions.ts';
import type { IndexValue } from './field-encoding.ts';
import { documentKey, documentRange, encodeId, toDocument } from './layout.ts';
import { findDocument, findDocuments } from './lookup.ts';
import { exactLookupOf, type IndexQuery, lookupOf } from './query.ts';
import type { TransactionStore } from './store.ts';
import { deferWrite, encodePut, flushWrites, refuseTtl } from './writes.ts';

/**
 * A collection within one run of a transaction's function. Its writes commit together with the transaction's other
 * writes, and its reads show them. A write is checked against the indexes at the next read of a collection, or
 * else before the commit. If that check fails, the whole transaction fails, even if the function catches the error.
 *
 * @example
 * const users = db.collection('users', { indexes: { email: { on: 'email', unique: true } } });
 * await db.transaction((tx) => {
 *   users.within(tx).put('grace', { email: 'grace@example.com' });
 *   tx.increment('sign-ups');
 * });
 */
export class CollectionTransaction<T = unknown> {
  readonly #store: TransactionStore;
  readonly #definitions: readonly Definition[];

  /** @internal Use `collection.within(tx)`. */
  constructor(store: TransactionStore, definitions: readonly Definition[]) {
    this.#store = store;
    this.#definitions = definitions;
  }

  /** Reads a document. Resolves with `undefined` if there is none. */
  async get(key: Key): Promise<T | undefined> {
    const stored = documentKey(encodeId(key));
    await flushWrites(this.#store);
    return decodeEntry<T>(await this.#store.get(stored), 'READ_LINEARIZABLE')?.value;
  }

  /** Reads many documents at the same time, and resolves with them in the order of the keys. */
  getMany(keys: Iterable<Key>): Promise<(T | undefined)[]> {
    return getMany(this.#store.context, keys, {}, (key) => this.get(key));
  }

  /**
   * Buffers a write of a document. The value is encoded at once, so later changes to it have no effect.
   *
   * @throws RingkeepError INVALID_ARGUMENT, KEY_TOO_LARGE, VALUE_TOO_LARGE
   */
  put(key: Key, value: T, options: Readonly<Record<string, never>> = {}): void {
    refuseTtl(options);
    checkOptionNames('put in a transaction', options, new Set());
    deferWrite(this.#store, this.#definitions, encodePut(this.#store.context, encodeId(key), value));
  }

  /** Buffers the deletion of a document. */
  delete(key: Key): void {
    deferWrite(this.#store, this.#definitions, { id: encodeId(key), content: null });
  }

  /**
   * Reads a document, and buffers a write of what `compute` returns, unless that is `undefined`. Resolves with the
   * new document, or else with the current one.
   */
  async update(
    key: Key,
    compute: (current: T | undefined) => T | undefined | Promise<T | undefined>,
  ): Promise<T | undefined> {
    if (typeof compute !== 'function') throw invalid('update takes a function that computes the value');
    const current = await this.get(key);
    const value = await compute(current);
    if (value === undefined) return current;
    this.put(key, value);
    return value;
  }

  /** Yields the documents whose keys begin with `prefix`, like `tx.scan`. */
  async *scan(
    prefix: Key = '',
    options: Omit<ScanOptions, 'timeoutMs' | 'signal'> = {},
  ): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    checkOptionNames('scan in a transaction', options, TRANSACTION_SCAN_NAMES);
    const range = documentRange(prefix, options);
    await flushWrites(this.#store);
    for await (const row of this.#store.scan(range, options)) yield toDocument<T>(row);
  }

  /** Finds a document like `Collection.findOne`. The transaction commits only if the result is still the same. */
  async findOne(
    index: string,
    value: IndexValue | readonly IndexValue[],
  ): Promise<ScannedEntry<T> | undefined> {
    const lookup = exactLookupOf(this.#definitions, index, value);
    await flushWrites(this.#store);
    return findDocument<T>(this.#store, lookup);
  }

  /**
   * Finds documents like `Collection.find`. The transaction commits only if the results are still the same. Each
   * document counts as one of its 4,096 reads.
   */
  async *find(index: string, query: IndexQuery): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    const lookup = lookupOf(this.#definitions, index, query);
    await flushWrites(this.#store);
    yield* findDocuments<T>(this.#store, lookup);
  }
}
