/**
 * Keeps the window of one shard up to date, with scans that extend it and one long poll that follows it.
 * The first scans begin at the shard's head, because the rows of finished messages leave tombstones that a scan from
 * the beginning would have to cross. The head is only a hint, so a sweep later checks that nothing lies before it.
 * INVARIANT: scans add rows to the window only between long polls, and never from before the watch's position.
 * Replaying changes that a scan has already seen therefore ends in the same window.
 */

import { asBuffer } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { managedIn } from '../../common/keyspaces/managed-keyspaces.ts';
import { isCount, isListOf } from '../../common/text/json-shape.ts';
import type { Change } from '../../wire/protocol/index.ts';
import { allowManyListeners, decodeOrBytes, type ScanRow } from '../calls/index.ts';
import type { KeyspaceContext } from '../context/index.ts';
import { type Head, keysOf, type ShardKeys, shardClocksOf, unpackRow } from '../messages/index.ts';
import { askOwner, type Range, rangeOf, unlessSplit } from '../ranges/index.ts';
import { scanQuery, scanRows } from '../scans/index.ts';
import { SCHEDULE_SHARD, Scheduler } from '../schedules/index.ts';
import { getStored } from '../stored-values/index.ts';
import { type FeedOptions, WatchFeed } from '../watches/index.ts';
import { isFatal, pause, RETRY_PAUSE_MS } from './background.ts';
import type { Crowding } from './crowding.ts';
import { PAGE_ROWS, ShardWindow } from './shard-window.ts';

/** The listener hears from an idle feed at this interval. */
const WAIT_MS = 15_000;
/** A pause between long polls is a multiple of this step, up to the maximum. */
const PAUSE_STEP_MS = 10;
const PAUSE_MS_MAX = 100;
/** The head of a shard that has none stored, from which all rows are read. */
const BEGINNING: Head = [0, 0];

/** Receives the events of a feed. */
export interface FeedListener {
  readonly crowding: Crowding;
  /** The window or the feed's state has changed. */
  onChange(): void;
  /** A request has failed, and the feed starts again. */
  onError(error: unknown): void;
  /** Returns how long the feed may wait between two long polls, in ms. */
  pollPauseMs(): number;
}

/** The feed of one shard. */
export class ShardFeed {
  readonly shard: number;
  /** Null until the first scan has ended. */
  window: ShardWindow | null = null;
  /** True if the shard is known to have a head. */
  hasHead = false;
  /** The error that has ended the last start, until another start succeeds. */
  failure: { readonly error: unknown } | null = null;
  /** When a long poll has last updated the window, on the process's monotonic clock. */
  polledAt = 0;
  readonly #context: KeyspaceContext;
  readonly #keys: ShardKeys;
  readonly #signal: AbortSignal;
  readonly #listener: FeedListener;
  /** Null unless the shard holds the schedules of a queue. The watch then also covers their timers. */
  readonly #scheduler: Scheduler | null;
  /** The head at which the window began, until a sweep has looked before it. */
  #unswept: Head | null = null;
  /** True if a sweep has found a row, so that the next window must ignore the head. */
  #ignoresHead = false;
  /** Ends the requests for the current window. */
  #controller = new AbortController();

  constructor(context: KeyspaceContext, shard: number, signal: AbortSignal, listener: FeedListener) {
    this.shard = shard;
    this.#context = context;
    this.#keys = keysOf(shard);
    this.#signal = signal;
    this.#listener = listener;
    const hasSchedules = shard === SCHEDULE_SHARD && managedIn(context.name)?.kind === 'queue';
    this.#scheduler = hasSchedules
      ? new Scheduler(context, signal, (error) => listener.onError(error))
      : null;
    signal.addEventListener('abort', () => this.#controller.abort());
  }

  get needsSweep(): boolean {
    return this.window !== null && this.#unswept !== null;
  }

  /** Runs until the signal is aborted. Rejects with a fatal error. */
  async run(): Promise<void> {
    while (!this.#signal.aborted) {
      this.#controller = new AbortController();
      allowManyListeners(this.#controller.signal);
      try {
        await this.#follow();
      } catch (error) {
        if (this.#controller.signal.aborted) continue;
        this.window = null;
        // The messages are rows, so a watch that has fallen behind the log has lost nothing.
        if (!(error instanceof RingkeepError && error.code === 'TOO_OLD')) this.#recordFailure(error);
        await pause(RETRY_PAUSE_MS, this.#signal);
      }
    }
  }

  #recordFailure(error: unknown): void {
    if (isFatal(error)) throw error;
    this.failure = { error };
    this.#listener.onError(error);
    this.#listener.onChange();
  }

  /** Looks for rows before the head, which a slow write or a restore may have put there, and reads anew if there are any. */
  async sweep(): Promise<void> {
    const head = this.#unswept!;
    const keys = this.#keys;
    const dues = await this.#scan(rangeOf(keys.dues, { lt: keys.due(head[0]) }), 1, this.#signal);
    const claims = await this.#scan(rangeOf(keys.claims, { lt: keys.claim(head[1]) }), 1, this.#signal);
    if (this.#unswept === head) this.#unswept = null;
    if (dues.length + claims.length === 0) return;
    this.#ignoresHead = true;
    this.#controller.abort();
  }

  async #follow(): Promise<void> {
    const { window, start } = await this.#start();
    let end = window.end;
    let watch = this.#watch(start, end);
    try {
      while (!this.#controller.signal.aborted) {
        this.#scheduler?.setEnabled(!window.isPaused);
        this.#listener.onChange();
        if (window.needsPage) {
          await this.#extend(window);
          continue;
        }
        if (end !== window.end) watch = this.#watch(watch, window.end);
        end = window.end;
        await this.#pauseDuringBacklog(window);
        if (this.#listener.crowding.pauseMs > 0) await this.#listener.crowding.pause();
        watch = await this.#applyNext(window, watch);
      }
    } finally {
      watch[Symbol.dispose]();
    }
  }

  /**
   * Applies the next changes, and returns the watch to continue with. The changes are views of a message, which a variable
   * of the calling loop would keep in memory during the next wait.
   */
  async #applyNext(window: ShardWindow, watch: WatchFeed): Promise<WatchFeed> {
    const changes = await unlessSplit(watch.nextChanges(WAIT_MS));
    this.polledAt = performance.now();
    // A shard has one hash tag, so a split leaves it in one of the halves.
    if (changes === null) return watch.fork()[0]!;
    this.#apply(window, changes);
    return watch;
  }

  /** Pauses in steps, so that the next poll follows soon after the backlog has ended. */
  async #pauseDuringBacklog(window: ShardWindow): Promise<void> {
    const { signal } = this.#controller;
    // A window that lacks due rows reads its next page only when it learns that its rows are gone.
    const pauseMsMax = window.end === null ? PAUSE_MS_MAX : PAUSE_STEP_MS;
    for (
      let ms = PAUSE_STEP_MS;
      ms <= Math.min(pauseMsMax, this.#listener.pollPauseMs());
      ms += PAUSE_STEP_MS
    )
      await pause(PAUSE_STEP_MS, signal);
  }

  /** Applies only the last change of each key, because many claims end within the reply in which they begin. */
  #apply(window: ShardWindow, changes: readonly Change[]): void {
    const latest = new Map<string, Change>();
    for (const change of changes) if (!change.touched) latest.set(textOf(change.key), change);
    latest.forEach((change, key) => {
      if (key === this.#keys.paused) window.isPaused = !change.deleted;
      else if (this.#scheduler?.isTimer(key)) this.#scheduler.update(key, change.deleted ? null : change);
      else if (change.deleted) window.delete(key);
      else putRow(window, key, change);
    });
  }

  async #start(): Promise<{ window: ShardWindow; start: WatchFeed }> {
    const context = this.#context;
    const keys = this.#keys;
    if (context.cluster.partitions === 0) await context.runner.ready(context.requestTimeoutMs);
    const [stored, start] = await Promise.all([
      getStored(context, keys.head, { signal: this.#controller.signal }),
      askOwner(context.cluster, Buffer.from(keys.head), (slice) =>
        WatchFeed.fromNow(slice, this.#watchOptions(null)),
      ),
      shardClocksOf(context).refresh(context, this.shard),
    ]);
    const value = stored.found && !this.#ignoresHead ? decodeOrBytes(stored.codec, stored.value) : null;
    const head = isListOf(value, isCount) && value.length === 2 ? (value as unknown as Head) : BEGINNING;
    const window = new ShardWindow(this.shard, keys.due(head[0]));
    const [paused, claims, timers] = await Promise.all([
      getStored(context, keys.paused, { signal: this.#controller.signal }),
      this.#scan(rangeOf(keys.claims, { gte: keys.claim(head[1]) }), Number.POSITIVE_INFINITY),
      this.#scheduler ? this.#scan(rangeOf(this.#scheduler.prefix, {}), Number.POSITIVE_INFINITY) : [],
      this.#extend(window),
    ]);
    window.isPaused = paused.found;
    this.#scheduler?.reset(timers);
    for (const claim of claims) putRow(window, textOf(claim.key), claim);
    this.window = window;
    this.hasHead = head !== BEGINNING;
    this.#unswept = this.hasHead ? head : null;
    if (head === BEGINNING) this.#ignoresHead = false;
    this.failure = null;
    return { window, start };
  }

  #watchOptions(end: string | null): FeedOptions {
    const range = rangeOf(this.#keys.watched, end === null ? {} : { lt: end });
    return {
      context: this.#context,
      range,
      keysOnly: false,
      takesViews: true,
      onRetry: (error) => this.#listener.onError(error),
      signal: this.#controller.signal,
    };
  }

  /** Returns a watch that replaces another one, for the rows before `end`. */
  #watch(previous: WatchFeed, end: string | null): WatchFeed {
    previous[Symbol.dispose]();
    return new WatchFeed(previous.slice, this.#watchOptions(end), previous.position);
  }

  /** Reads the next due rows. */
  async #extend(window: ShardWindow): Promise<void> {
    const rows = await this.#scan(rangeOf(this.#keys.dues, { gte: window.end! }), PAGE_ROWS);
    window.end = rows.length < PAGE_ROWS ? null : `${textOf(rows.at(-1)!.key)}\0`;
    for (const row of rows) putRow(window, textOf(row.key), row);
  }

  async #scan(range: Range, limit: number, signal = this.#controller.signal): Promise<ScanRow[]> {
    const query = scanQuery(this.#context, range, 'SCAN_ROWS', { limit, signal });
    const rows: ScanRow[] = [];
    for await (const row of scanRows(this.#context, query)) rows.push(row);
    return rows;
  }
}

function textOf(key: Uint8Array): string {
  return asBuffer(key).toString();
}

function putRow(
  window: ShardWindow,
  key: string,
  stored: Pick<ScanRow, 'version' | 'codec' | 'value'>,
): void {
  window.put(key, stored.version, unpackRow(key, decodeOrBytes(stored.codec, stored.value)));
}
