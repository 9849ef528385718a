/**
 * What one partition tells a watch: a page of changes at a time, asked for when the last one is used up. It begins with the state, if that is wanted:
 * between two pages of it, what has changed of the keys that were told already is told first, up to the moment of the next page, so that nothing is
 * missed and no key goes back (a page at index i shows keys from the cursor on as of i; keys before it are brought to i by their changes).
 * INVARIANT: of each key, versions are told in rising order, each once.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { NO_BYTES } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { Changes, Reply, Change as WireChange } from '../../wire/protocol/index.ts';
import {
  type AnsweredOperation,
  createSpec,
  detachBytes,
  type ScanPage,
  type ScanRow,
  throwUnexpectedReply,
} from '../calls/index.ts';
import { isPermanentDataLoss, retryClass } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';
import { keyAfter, type Range } from './range.ts';
import { defaultPageBytes, readPage, scanQuery } from './scan.ts';
import type { Position } from './watch-position.ts';

/** Time for an answer beside what it may wait for news, ms: a failover takes one or two seconds. */
const REPLY_TIMEOUT_MS = 10_000;
/** Pause after an answer without news that came at once, as from a node that has too many to wait for; and after a failure. */
const PAUSE_MS = 200;
const PAUSE_MS_MAX = 3_200;

/** One change of a partition, and how far the watch has come once it is told. */
export interface FeedItem {
  readonly change: WireChange;
  /** It is part of the state that the watch began with. */
  readonly initial: boolean;
  readonly position: Position;
}

/** What all partitions of a watch have in common. */
export interface FeedOptions {
  readonly context: KeyspaceContext;
  readonly range: Range;
  readonly keysOnly: boolean;
  /** How long a question may wait for news, ms. */
  readonly waitMs: number;
  readonly signal: AbortSignal;
}

/** The changes of one partition. */
export class WatchFeed {
  readonly partition: number;
  readonly #options: FeedOptions;
  #position: Position;
  /** Everything that was acknowledged before has been told, on the process's monotonic clock. */
  currentAt = Number.NEGATIVE_INFINITY;
  /** The next page of the state, while what has happened up to it is told. */
  #page: ScanPage | null = null;
  #hasReply = false;
  #pauseMs = PAUSE_MS;

  constructor(partition: number, options: FeedOptions, position: Position) {
    this.partition = partition;
    this.#options = options;
    this.#position = position;
  }

  /** Where the next question begins: what has been handed out is before it. */
  get position(): Position {
    return this.#position;
  }

  /** Resolves with where a watch stands that begins now. Rejects as a get does. */
  static async currentPosition(partition: number, options: FeedOptions): Promise<Position> {
    const feed = new WatchFeed(partition, options, { index: 0, skip: 0, cursor: null });
    const { index } = await feed.#request({ now: true, waitMs: 0 }, options.context.requestTimeoutMs);
    return { index, skip: 0, cursor: null };
  }

  /** Resolves once it is known that a watch can go on at a position. Rejects as a get does, or with TOO_OLD. */
  static async probe(partition: number, options: FeedOptions, position: Position): Promise<void> {
    const feed = new WatchFeed(partition, { ...options, keysOnly: true }, position);
    // Before the first page of the state, nothing of the log is needed.
    await feed.#request({ now: position.cursor?.length === 0, waitMs: 0 }, options.context.requestTimeoutMs);
  }

  /** Resolves with the next changes, none if there was no news for a while. Rejects with what no waiting can cure, or CANCELLED. */
  async next(): Promise<FeedItem[]> {
    return this.#position.cursor === null
      ? this.#nextChanges()
      : this.#nextInitialItems(this.#position.cursor);
  }

  async #nextChanges(): Promise<FeedItem[]> {
    const { index, skip } = this.#position;
    const { watchSlots } = this.#options.context;
    await watchSlots.acquire();
    const waitMs = watchSlots.waitMs(this.#options.waitMs);
    let sentAt = 0;
    let changes: Changes;
    try {
      changes = await this.#withRetries(() => {
        sentAt = performance.now();
        return this.#request({ waitMs });
      });
    } finally {
      watchSlots.release();
    }
    this.currentAt = currentAfter(changes, sentAt, this.currentAt);
    const items = this.#toItems(changes, index, skip, null);
    const isEarly = changes.index === index && performance.now() - sentAt < Math.min(waitMs, PAUSE_MS);
    if (isEarly) await this.#backOff();
    else this.#pauseMs = PAUSE_MS;
    return items;
  }

  /** Pairs changes with positions, and goes on behind them. */
  #toItems(
    { changes, index: end }: Changes,
    index: number,
    skip: number,
    cursor: Uint8Array | null,
  ): FeedItem[] {
    const items: FeedItem[] = [];
    let current: Position = { index, skip, cursor };
    let countInEntry = 0;
    for (const [offset, change] of changes.entries()) {
      countInEntry = change.version === changes[offset - 1]?.version ? countInEntry + 1 : 1;
      // Told before the token was taken.
      if (change.version === index + 1 && countInEntry <= skip) continue;
      const isLast = changes[offset + 1]?.version !== change.version;
      current = isLast
        ? { index: change.version, skip: 0, cursor }
        : { index: change.version - 1, skip: countInEntry, cursor };
      items.push({ change, initial: false, position: current });
    }
    this.#position = { index: Math.max(end, index), skip: 0, cursor };
    return items;
  }

  /** One page of the state; before it, an answer at a time, what has happened up to then to the keys before it. */
  async #nextInitialItems(cursor: Uint8Array): Promise<FeedItem[]> {
    this.#page ??= await this.#nextPage(cursor);
    const page = this.#page;
    if (cursor.length > 0 && this.#position.index < page.index) return this.#catchUp(cursor, page.index);
    this.#page = null;
    const last = page.rows.at(-1);
    const isLastPage = page.cursor.length === 0;
    const items = page.rows.map((row): FeedItem => {
      const isEnd = isLastPage && row === last;
      const position = { index: page.index, skip: 0, cursor: isEnd ? null : keyAfter(row.key) };
      return { change: changeOf(row), initial: true, position };
    });
    const next = isLastPage || last === undefined ? null : keyAfter(last.key);
    this.#position = { index: page.index, skip: 0, cursor: next };
    return items;
  }

  #nextPage(cursor: Uint8Array): Promise<ScanPage> {
    const { context, range, signal, keysOnly } = this.#options;
    // The cursor of a page begins with the keyspace; that of a position is the key alone.
    const rest: Range = { ...range, from: cursor.length === 0 ? range.from : cursor };
    const query = scanQuery(context, rest, keysOnly ? 'SCAN_KEYS' : 'SCAN_ROWS', {
      timeoutMs: REPLY_TIMEOUT_MS,
      signal,
    });
    return this.#withRetries(() =>
      readPage(context, this.partition, query, NO_BYTES, Number.POSITIVE_INFINITY),
    );
  }

  /** What has changed next, up to an index at most, of the keys before the cursor. */
  async #catchUp(cursor: Uint8Array, until: number): Promise<FeedItem[]> {
    const { index, skip } = this.#position;
    const reply = await this.#withRetries(() => this.#request({ waitMs: 0, to: cursor }));
    const changes = reply.changes.filter(({ version }) => version <= until);
    return this.#toItems({ ...reply, changes, index: Math.min(reply.index, until) }, index, skip, cursor);
  }

  #request(
    overrides: { waitMs: number; now?: boolean; to?: Uint8Array },
    replyTimeoutMs = REPLY_TIMEOUT_MS,
  ): Promise<Changes> {
    const { context, range, signal, keysOnly } = this.#options;
    const bytesMax = defaultPageBytes(context.cluster.partitions);
    const { from, to } = range;
    const base = { partition: this.partition, after: this.#position.index, now: false, from, to };
    const deadline = performance.now() + overrides.waitMs + replyTimeoutMs;
    const spec = createSpec('watch', asChanges, context.name, NO_BYTES, deadline);
    spec.watch = { ...base, allKeyspaces: false, keysOnly, bytesMax, ...overrides };
    spec.signal = signal;
    return context.runner.submit(spec);
  }

  /** Repeats what fails for want of a leader, or the like, for as long as it takes. */
  async #withRetries<R>(request: () => Promise<R>): Promise<R> {
    for (;;) {
      try {
        const reply = await request();
        this.#hasReply = true;
        return reply;
      } catch (error) {
        if (!this.#isTransient(error) || this.#options.signal.aborted) throw error;
        await this.#pause(PAUSE_MS);
      }
    }
  }

  #isTransient(error: unknown): boolean {
    if (!(error instanceof RingkeepError) || isPermanentDataLoss(error)) return false;
    // Somebody speaks an earlier protocol for a while, as in an upgrade that has gone back.
    return retryClass(error.code) !== 'never' || (error.code === 'VERSION_MISMATCH' && this.#hasReply);
  }

  /** The node has too many who wait: each asks less and less often. */
  async #backOff(): Promise<void> {
    const ms = this.#pauseMs;
    this.#pauseMs = Math.min(2 * ms, PAUSE_MS_MAX);
    await this.#pause(ms);
  }

  async #pause(ms: number): Promise<void> {
    const { signal } = this.#options;
    await delay(ms, undefined, { signal }).catch(() => undefined);
  }
}

/**
 * Returns the time before which all acknowledged writes have been reported, given the reply to a watch request that was sent at `sentAt`.
 * A reply that stops short of the end of the log leaves that time at `previous`, because the rest may be older than the request.
 */
export function currentAfter(reply: Changes, sentAt: number, previous: number): number {
  return reply.more ? previous : sentAt;
}

function changeOf({ keyspace, key, value, codec, version, expiresAt }: ScanRow): WireChange {
  return { keyspace, key, version, deleted: false, value, codec, expiresAt, touched: false };
}

/** Reads the answer to a question of a watch. */
export function asChanges(reply: Reply, operation: AnsweredOperation): Changes {
  const { changes, ...rest } = reply.changes ?? throwUnexpectedReply(reply, operation);
  const copies = changes.map((change) => ({
    ...change,
    key: detachBytes(change.key),
    value: detachBytes(change.value),
  }));
  return { changes: copies, ...rest };
}
