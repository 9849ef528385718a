/**
 * Writes the rows of a restore to a cluster, with a bounded amount in flight. Keys keep their expiry times, and those
 * that have expired are skipped. A salted counter is unsalted before it is replaced or deleted.
 */

import { BulkLoader, clearPrefix, WriteWindow } from '../../client/bulk/index.ts';
import { putSpec } from '../../client/calls/index.ts';
import type { KeyspaceContext } from '../../client/context/index.ts';
import type { Key, Receipt, RingkeepClient, WriteOptions } from '../../client/index.ts';
import { rangeOf } from '../../client/ranges/index.ts';
import { detached, fromLatin1 } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { TTL_MS_MAX } from '../../common/limits.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { checkSignal, type Throttle } from '../pacing/index.ts';
import type { Destination, Selection } from './selection.ts';

/** The most bytes and rows in flight. More would only queue at the nodes. */
const IN_FLIGHT_BYTES_MAX = 8 * 1024 * 1024;
const IN_FLIGHT_ROWS_MAX = 8_192;
/** Conditional writes are not coalesced, so each is a request of its own. */
const IN_FLIGHT_CONDITIONAL_MAX = 512;
/** A throttled restore pauses at least this often a second. */
const PAUSES_PER_SECOND_MIN = 16;

/** The number of keys that a restore has dealt with. */
export interface LoadCounts {
  restored: number;
  /** Not written because their time to live has passed. */
  expired: number;
  /** Not written because the cluster has the key already. */
  kept: number;
}

function isSalted(error: unknown): boolean {
  return error instanceof RingkeepError && error.code === 'COUNTER_SALTED';
}

/** Writes rows to a cluster. Several callers may `write` at once. */
export class Loader {
  readonly #client: RingkeepClient;
  readonly #context: KeyspaceContext;
  readonly #selection: Selection;
  readonly #throttle: Throttle;
  readonly #keepsExisting: boolean;
  readonly #window = new WriteWindow(IN_FLIGHT_BYTES_MAX);
  /** The loaders of the keyspaces that have writes in flight, with their number. */
  readonly #loaders = new Map<string, { readonly loader: BulkLoader; inFlight: number }>();
  #inFlight = 0;
  #failure: unknown;
  #waiters: (() => void)[] = [];
  readonly counts: LoadCounts = { restored: 0, expired: 0, kept: 0 };

  constructor(client: RingkeepClient, selection: Selection, throttle: Throttle, keepsExisting: boolean) {
    this.#client = client;
    this.#context = client.context;
    this.#selection = selection;
    this.#throttle = throttle;
    this.#keepsExisting = keepsExisting;
  }

  get #isFull(): boolean {
    return (
      this.#window.isFull ||
      this.#inFlight >= (this.#keepsExisting ? IN_FLIGHT_CONDITIONAL_MAX : IN_FLIGHT_ROWS_MAX)
    );
  }

  #nextCompletion(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Starts writing rows, and resolves once the last has been started. Rejects if any write has failed. */
  async write(rows: readonly BackupRow[], signal: AbortSignal): Promise<void> {
    let bytes = 0;
    for (const row of rows) {
      while (this.#isFull) await this.#nextCompletion();
      if (this.#failure !== undefined) throw this.#failure;
      checkSignal(signal);
      bytes += this.#start(row);
      if (bytes < this.#throttle.bytesPerSecond / PAUSES_PER_SECOND_MIN) continue;
      await this.#throttle.spend(bytes, signal);
      bytes = 0;
    }
    await this.#throttle.spend(bytes, signal);
  }

  /** Starts the write of a row, and returns its size. */
  #start(row: BackupRow): number {
    const { name, codec, expiresAt } = row;
    const ttlMs = expiresAt === 0 ? 0 : Math.min(expiresAt - Date.now(), TTL_MS_MAX);
    if (expiresAt !== 0 && ttlMs <= 0) {
      this.counts.expired++;
      return 0;
    }
    const keyspace = this.#selection.keyspaceOf(name);
    const key = fromLatin1(this.#selection.keyOf(name));
    // The row may be the only one of its chunk that is restored, and the window does not count the chunk.
    const value = detached(row.value);
    const bytes = key.length + value.length;
    const startedAt = performance.now();
    this.#inFlight++;
    this.#window.start(bytes);
    const done = (error?: unknown, count: keyof LoadCounts = 'restored'): void => {
      if (error === undefined) this.counts[count]++;
      this.#failure ??= error;
      this.#inFlight--;
      this.#window.end(bytes, performance.now() - startedAt);
      if (this.#waiters.length > 0) for (const wake of this.#waiters.splice(0)) wake();
    };
    const putAlone = (ifAbsent: boolean): Promise<Receipt> => {
      const options = { ack: 'quorum', ifAbsent, ...(ttlMs > 0 && { ttlMs }) } as const;
      return this.#context.runner.submit(
        putSpec({ ...this.#context, name: keyspace }, key, value, codec, options),
      );
    };
    if (this.#keepsExisting) {
      putAlone(true).then(
        ({ applied }) => done(undefined, applied ? 'restored' : 'kept'),
        (error: unknown) => done(isSalted(error) ? undefined : error, 'kept'),
      );
      return bytes;
    }
    const bulk = this.#loaders.get(keyspace) ?? {
      loader: new BulkLoader({ ...this.#context, name: keyspace }, 'quorum'),
      inFlight: 0,
    };
    if (bulk.inFlight++ === 0) this.#loaders.set(keyspace, bulk);
    bulk.loader.put(key, { value, codec, ttlMs }, (error) => {
      if (--bulk.inFlight === 0) this.#loaders.delete(keyspace);
      if (!isSalted(error)) return done(error);
      this.#unsalt(keyspace, key)
        .then(() => putAlone(false))
        .then(() => done(), done);
    });
    return bytes;
  }

  #unsalt(keyspace: string, key: Key): Promise<unknown> {
    return this.#client.admin.unsalt(key, keyspace === '' ? {} : { keyspace });
  }

  /** Deletes the keys of a destination. */
  async clear({ keyspace, prefix }: Destination, signal: AbortSignal | undefined): Promise<void> {
    const keys = keyspace === '' ? this.#client : this.#client.keyspace(keyspace);
    const remove = (key: Key, options: WriteOptions): Promise<Receipt> =>
      keys.delete(key, options).catch(async (error: unknown) => {
        if (!isSalted(error)) throw error;
        await this.#unsalt(keyspace, key);
        return keys.delete(key, options);
      });
    // The backup has its own locks and markers of transactions, so the internal keys are deleted too.
    await clearPrefix(keys.context, prefix, { ack: 'quorum', signal }, remove, rangeOf);
  }

  /** Resolves when no write is in flight, with the error of the first one that has failed, if any. */
  async settle(): Promise<unknown> {
    while (this.#inFlight > 0) await this.#nextCompletion();
    return this.#failure;
  }
}
