/**
 * Keeps the window of one shard up to date, with scans that extend it and one long poll that follows it.
 * The first scan begins at the shard's head, because the rows of finished messages leave tombstones that a scan from
 * the beginning would have to cross. The head is only a hint, so one sweep later reads what lies before it.
 * INVARIANT: the watch's position is never ahead of a scan, and no scan runs during a long poll. Replaying changes
 * that a scan has already seen ends in the same window.
 */

import { asBuffer } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { decodeOrBytes, type ScanRow } from '../calls/index.ts';
import {
  getStored,
  type KeyspaceContext,
  type Position,
  type Range,
  rangeOf,
  scanQuery,
  scanRows,
  WatchFeed,
} from '../features/index.ts';
import { keysOf, partitionOfShard, type ShardKeys, shardClocksOf, unpackRow } from '../messages/index.ts';
import { isFatal, pause, RETRY_PAUSE_MS } from './background.ts';
import { PAGE_ROWS, ShardWindow } from './shard-window.ts';

/** The duration of a long poll. */
const WAIT_MS = 15_000;
/** The sweep begins this long after the first scan, so that it does not delay the first messages. */
const SWEEP_AFTER_MS = 250;

/** Receives the news of a feed. */
export interface FeedListener {
  /** The window or the feed's state has changed. */
  onChange(): void;
  /** A request has failed, and the feed starts again. */
  onError(error: unknown): void;
}

/** The feed of one shard. */
export class ShardFeed {
  readonly shard: number;
  /** Null until the first scan has ended. */
  window: ShardWindow | null = null;
  /** True once the window has the claims, and the due rows before the head. */
  isSwept = false;
  /** True if the shard is known to have a head. */
  hasHead = false;
  /** The error that has ended the last start, until another start succeeds. */
  failure: { readonly error: unknown } | null = null;
  readonly #context: KeyspaceContext;
  readonly #keys: ShardKeys;
  readonly #signal: AbortSignal;
  readonly #listener: FeedListener;

  constructor(context: KeyspaceContext, shard: number, signal: AbortSignal, listener: FeedListener) {
    this.shard = shard;
    this.#context = context;
    this.#keys = keysOf(shard);
    this.#signal = signal;
    this.#listener = listener;
  }

  /** Runs until the signal is aborted. Rejects with a fatal error. */
  async run(): Promise<void> {
    while (!this.#signal.aborted) {
      try {
        await this.#follow();
      } catch (error) {
        if (this.#signal.aborted) return;
        this.window = null;
        this.isSwept = false;
        // The messages are rows, so a watch that has fallen behind the log has lost nothing.
        if (error instanceof RingkeepError && error.code === 'TOO_OLD') continue;
        if (isFatal(error)) throw error;
        this.failure = { error };
        this.#listener.onError(error);
        this.#listener.onChange();
        await pause(RETRY_PAUSE_MS, this.#signal);
      }
    }
  }

  async #follow(): Promise<void> {
    const { window, head, position: start } = await this.#start();
    const sweepAt = performance.now() + SWEEP_AFTER_MS;
    let position = start;
    let watch: { feed: WatchFeed; end: string | null } | null = null;
    while (!this.#signal.aborted) {
      this.#listener.onChange();
      const untilSweepMs = this.isSwept ? WAIT_MS : Math.ceil(sweepAt - performance.now());
      if (untilSweepMs <= 0) await this.#sweep(window, head);
      else if (window.needsPage) await this.#extend(window);
      else {
        // A feed that stays the same remembers its backoff from a node that has too many long polls.
        const { end } = window;
        const feed: WatchFeed = watch?.end === end ? watch.feed : this.#watch(position, end, untilSweepMs);
        watch = this.isSwept ? { feed, end } : null;
        for (const { change } of await feed.next()) {
          if (change.deleted) window.delete(asBuffer(change.key).toString());
          else if (!change.touched) this.#put(window, change);
        }
        position = feed.position;
      }
    }
  }

  async #start(): Promise<{ window: ShardWindow; head: string; position: Position }> {
    const context = this.#context;
    if (context.cluster.partitions === 0) await context.runner.ready(context.requestTimeoutMs);
    const [stored, position] = await Promise.all([
      getStored(context, this.#keys.head, { signal: this.#signal }),
      WatchFeed.currentPosition(this.#partition, this.#watchOptions(null, 0)),
      shardClocksOf(context).refresh(context, this.shard),
    ]);
    const time = stored.found ? decodeOrBytes(stored.codec, stored.value) : 0;
    const head = this.#keys.due(Number.isSafeInteger(time) ? (time as number) : 0);
    const window = new ShardWindow(this.shard, head);
    await this.#extend(window);
    this.window = window;
    this.hasHead = stored.found;
    this.failure = null;
    return { window, head, position };
  }

  get #partition(): number {
    return partitionOfShard(this.shard, this.#context.cluster.partitions);
  }

  #watchOptions(end: string | null, waitMs: number): ConstructorParameters<typeof WatchFeed>[1] {
    const range = rangeOf(this.#keys.schedule, end === null ? {} : { lt: end });
    return { context: this.#context, range, keysOnly: false, waitMs, signal: this.#signal };
  }

  #watch(position: Position, end: string | null, waitMs: number): WatchFeed {
    return new WatchFeed(this.#partition, this.#watchOptions(end, waitMs), position);
  }

  /** Reads the next due rows. */
  async #extend(window: ShardWindow): Promise<void> {
    const rows = await this.#scan(rangeOf(this.#keys.dues, { gte: window.end! }), PAGE_ROWS);
    window.end = endAfter(rows);
    for (const row of rows) this.#put(window, row);
  }

  /** Reads the claims, and the due rows before the head, which a slow send or a restore may have put there. */
  async #sweep(window: ShardWindow, head: string): Promise<void> {
    const [claims, dues] = await Promise.all([
      this.#scan(rangeOf(this.#keys.claims, {}), Number.POSITIVE_INFINITY),
      this.#scan(rangeOf(this.#keys.dues, { lt: head }), PAGE_ROWS),
    ]);
    const end = endAfter(dues);
    if (end !== null) window.cut(end);
    for (const row of [...claims, ...dues]) this.#put(window, row);
    this.isSwept = true;
  }

  async #scan(range: Range, limit: number): Promise<ScanRow[]> {
    const query = scanQuery(this.#context, range, 'SCAN_ROWS', { limit, signal: this.#signal });
    const rows: ScanRow[] = [];
    for await (const row of scanRows(this.#context, query)) rows.push(row);
    return rows;
  }

  #put(window: ShardWindow, stored: Pick<ScanRow, 'key' | 'version' | 'codec' | 'value'>): void {
    const key = asBuffer(stored.key).toString();
    window.put(key, stored.version, unpackRow(key, decodeOrBytes(stored.codec, stored.value)));
  }
}

/** Returns the key after a full page of due rows, or null if the page has all rows of its range. */
function endAfter(rows: readonly ScanRow[]): string | null {
  return rows.length < PAGE_ROWS ? null : `${asBuffer(rows.at(-1)!.key).toString()}\0`;
}
