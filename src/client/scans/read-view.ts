/**
 * Implements read views in the SDK. A read view is a snapshot of all keys with one hash tag, which stays
 * consistent however long it is read. The node that opened the view retains it, and the client sends that
 * node keep-alive reads while the view is open.
 */

import { detached, NO_BYTES } from '../../common/bytes/bytes.ts';
import { hashTag } from '../../common/cluster/hash.ts';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { READ_VIEW_IDLE_MS } from '../../common/limits.ts';
import { encodeKey, type Key, type ScanPage } from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import {
  checkClosingOptions,
  checkWaitOptions,
  limitWait,
  type WaitOptions,
  whenConnected,
} from '../context/index.ts';
import { askOwner, type Range, rangeOfKey, visibleRangeOf } from '../ranges/index.ts';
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
 * A snapshot of all keys in a keyspace that share one hash tag, taken when the view was opened. Create it
 * with `keyspace.view(key)` and end it with `close`. It also ends when its node stops, or when that node's
 * views retain too much old data, or if its user has more than a fair share of the node's views. Reads then
 * reject with VIEW_GONE.
 */
export class ReadView<T = unknown> {
  readonly #context: KeyspaceContext;
  /** The slice in which the view was opened. The view keeps its keys after a split. */
  readonly #slice: Slice;
  readonly #tag: Uint8Array;
  readonly #id: string;
  readonly #keepAliveTimer: NodeJS.Timeout;
  readonly #stopKeepAlive = (): void => clearInterval(this.#keepAliveTimer);
  /** The index in the partition's log at which the snapshot was taken. */
  readonly index: number;

  /** @internal Use `keyspace.view(key)`. */
  constructor(context: KeyspaceContext, slice: Slice, tag: Uint8Array, firstPage: ScanPage) {
    this.#context = context;
    this.#slice = slice;
    this.#tag = tag;
    this.#id = firstPage.view;
    this.index = firstPage.index;
    // Keep-alive errors are ignored, because the next read reports a lost view.
    const keepAlive = (): void => void this.#read(EMPTY_RANGE).catch(() => undefined);
    this.#keepAliveTimer = setInterval(keepAlive, READ_VIEW_IDLE_MS / 3).unref();
    context.closeSignal.addEventListener('abort', this.#stopKeepAlive, { once: true });
  }

  /**
   * Opens the view of the keys that have the hash tag of `key`.
   *
   * @internal Use `keyspace.view(key)`.
   */
  static async open<T>(context: KeyspaceContext, key: Key, options: WaitOptions = {}): Promise<ReadView<T>> {
    const bytes = encodeKey(key);
    const { cluster } = context;
    const query = scanQuery(context, EMPTY_RANGE, 'SCAN_KEYS', checkWaitOptions('view', options));
    if (cluster.partitions === 0) await whenConnected(context, query.timeoutMs, query.signal);
    return askOwner(cluster, bytes, async (slice) => {
      const firstPage = await readPage(context, slice, query, NO_BYTES, 1, 'VIEW_OPEN');
      return new ReadView<T>(context, slice, detached(hashTag(bytes)), firstPage);
    });
  }

  #read(range: Range, options: WaitOptions = {}): Promise<ScanPage> {
    const query = { ...scanQuery(this.#context, range, 'SCAN_ROWS', options), view: this.#id };
    return readPage(this.#context, this.#slice, query, NO_BYTES, 1);
  }

  /**
   * Reads a key from the snapshot. Resolves with `undefined` if it was absent.
   *
   * Rejects with CROSS_PARTITION for a key with another hash tag, with VIEW_GONE, or with the same errors as
   * `get`.
   */
  async getEntry(key: Key, options: WaitOptions = {}): Promise<ScannedEntry<T> | undefined> {
    const bytes = encodeKey(key);
    if (Buffer.compare(hashTag(bytes), this.#tag) !== 0)
      throw new RingkeepError('CROSS_PARTITION', 'the key and the read view have different hash tags');
    const { rows } = await this.#context.calls.run(
      () => this.#read(rangeOfKey(bytes), checkWaitOptions('get', options)),
      'view.get',
      this.#context.name,
      key,
    );
    return rows[0] === undefined ? undefined : toScannedEntry<T>(rows[0]);
  }

  /** Reads only the value of a key from the snapshot. Otherwise behaves like `getEntry`. */
  async get(key: Key, options: WaitOptions = {}): Promise<T | undefined> {
    return (await this.getEntry(key, options))?.value;
  }

  /**
   * Scans the snapshot in key order. Only keys in the view's partition are returned. Otherwise behaves like
   * `keyspace.scan`.
   */
  scan(prefix: Key = '', options: ScanOptions = {}): AsyncGenerator<ScannedEntry<T>, void, undefined> {
    const range = visibleRangeOf(prefix, options);
    const query = { ...scanQuery(this.#context, range, 'SCAN_ROWS', options), view: this.#id };
    return this.#context.calls.iterate(
      scanMapped(this.#context, query, toScannedEntry<T>, [this.#slice]),
      'view.scan',
      this.#context.name,
      prefix,
    );
  }

  /**
   * Releases the view. Rejects only with INVALID_ARGUMENT: if the node does not answer within the limits in `options`,
   * it discards the view after a minute.
   */
  close(options: WaitOptions | undefined): Promise<void>;
  /** Closes with the client's timeout. This form can serve as any listener or callback. */
  close(): Promise<void>;
  async close(options?: WaitOptions): Promise<void> {
    const limits = checkClosingOptions('close', options);
    this.#stopKeepAlive();
    this.#context.closeSignal.removeEventListener('abort', this.#stopKeepAlive);
    const query = { ...scanQuery(this.#context, EMPTY_RANGE, 'SCAN_KEYS', {}), view: this.#id };
    const closed = readPage(this.#context, this.#slice, query, NO_BYTES, 1, 'VIEW_CLOSE');
    await limitWait(closed, limits).catch(() => undefined);
  }

  /** Calls `close`, to support `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
