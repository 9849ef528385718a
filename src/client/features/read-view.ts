/**
 * Read views in the SDK: all keys of one hash tag as they were at one moment, however long they are read. The node that has opened the view keeps
 * it; while it is open here, that node is reminded of it.
 */

import { NO_BYTES } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { hashTag, partitionOf } from '../../common/hash.ts';
import { READ_VIEW_IDLE_MS } from '../../common/limits.ts';
import { encodeKey, type Key, type ScanPage } from '../calls/index.ts';
import type { KeyspaceContext } from './context.ts';
import { type Range, rangeOf, rangeOfKey } from './range.ts';
import {
  readPage,
  type ScannedEntry,
  type ScanOptions,
  scanMapped,
  scanQuery,
  toScannedEntry,
} from './scan.ts';

/** A range without keys. */
const EMPTY_RANGE: Range = { from: Uint8Array.of(0), to: Uint8Array.of(0), prefix: NO_BYTES };

/**
 * All keys of a keyspace that have one hash tag, as they were when it was opened. Made by `keyspace.view(key)`. Ends with `close`. It also
 * ends when its node stops, or when that node's views retain too much old data. Reads then reject with VIEW_GONE.
 */
export class ReadView<T = unknown> {
  readonly #context: KeyspaceContext;
  readonly #partition: number;
  readonly #tag: Uint8Array;
  readonly #id: string;
  readonly #keepAliveTimer: NodeJS.Timeout;
  readonly #stopKeepAlive = (): void => clearInterval(this.#keepAliveTimer);
  /** The entry of the partition's log up to which it shows everything. */
  readonly index: number;

  /** @internal Use `keyspace.view(key)`. */
  constructor(context: KeyspaceContext, partition: number, tag: Uint8Array, firstPage: ScanPage) {
    this.#context = context;
    this.#partition = partition;
    this.#tag = tag;
    this.#id = firstPage.view;
    this.index = firstPage.index;
    // What fails here, the next read will tell.
    const keepAlive = (): void => void this.#read(EMPTY_RANGE).catch(() => undefined);
    this.#keepAliveTimer = setInterval(keepAlive, READ_VIEW_IDLE_MS / 3).unref();
    context.closeSignal.addEventListener('abort', this.#stopKeepAlive, { once: true });
  }

  /**
   * Opens the view of the keys that have the hash tag of `key`.
   *
   * @internal Use `keyspace.view(key)`.
   */
  static async open<T>(context: KeyspaceContext, key: Key): Promise<ReadView<T>> {
    const bytes = encodeKey(key);
    const { runner, cluster, requestTimeoutMs } = context;
    if (cluster.partitions === 0) await runner.ready(requestTimeoutMs);
    const partition = partitionOf(bytes, cluster.partitions);
    const query = scanQuery(context, EMPTY_RANGE, 'SCAN_KEYS', {});
    const firstPage = await readPage(context, partition, query, NO_BYTES, 1, 'VIEW_OPEN');
    return new ReadView<T>(context, partition, hashTag(bytes), firstPage);
  }

  #read(range: Range): Promise<ScanPage> {
    const query = { ...scanQuery(this.#context, range, 'SCAN_ROWS', {}), view: this.#id };
    return readPage(this.#context, this.#partition, query, NO_BYTES, 1);
  }

  /**
   * Reads a key as it was. Resolves with `undefined` if it was absent.
   *
   * Rejects with CROSS_PARTITION for a key with another hash tag, VIEW_GONE, or as `get`.
   */
  async getEntry(key: Key): Promise<ScannedEntry<T> | undefined> {
    const bytes = encodeKey(key);
    if (Buffer.compare(hashTag(bytes), this.#tag) !== 0)
      throw new RingkeepError('CROSS_PARTITION', 'the key and the read view have different hash tags');
    const { rows } = await this.#read(rangeOfKey(bytes));
    return rows[0] === undefined ? undefined : toScannedEntry<T>(rows[0]);
  }

  /** Reads the value of a key as it was; otherwise as `getEntry`. */
  async get(key: Key): Promise<T | undefined> {
    return (await this.getEntry(key))?.value;
  }

  /** Scans keys as they were, in their order; only such as lie in the view's partition. Otherwise as `keyspace.scan`. */
  scan(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    const range = rangeOf(prefix, options);
    const query = { ...scanQuery(this.#context, range, 'SCAN_ROWS', options), view: this.#id };
    return scanMapped(this.#context, query, toScannedEntry<T>, [this.#partition]);
  }

  /** Gives the view up. Never rejects: a node that cannot be told forgets it after a minute. */
  async close(): Promise<void> {
    this.#stopKeepAlive();
    this.#context.closeSignal.removeEventListener('abort', this.#stopKeepAlive);
    const query = { ...scanQuery(this.#context, EMPTY_RANGE, 'SCAN_KEYS', {}), view: this.#id };
    await readPage(this.#context, this.#partition, query, NO_BYTES, 1, 'VIEW_CLOSE').catch(() => undefined);
  }

  /** As `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
