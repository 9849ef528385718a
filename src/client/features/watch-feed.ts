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
  type Answered,
  createSpec,
  detached,
  type ScanPage,
  type ScanRow,
  unexpected,
} from '../calls/index.ts';
import { isLostForGood, retryClass } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';
import { behind, type Range } from './range.ts';
import { defaultPageBytes, readPage, scanQuery } from './scan.ts';
import type { Position } from './watch-position.ts';

/** Time for an answer beside what it may wait for news, ms: a failover takes one or two seconds. */
const ANSWER_MS = 10_000;
/** Pause after an answer without news that came at once, as from a node that has too many to wait for; and after a failure. */
const PAUSE_MS = 200;
const PAUSE_MS_MAX = 3_200;

/** One change of a partition, and how far the watch has come once it is told. */
export interface Fed {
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
  toldAt = Number.NEGATIVE_INFINITY;
  /** The next page of the state, while what has happened up to it is told. */
  #page: ScanPage | null = null;
  #hasAnswer = false;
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
  static async now(partition: number, options: FeedOptions): Promise<Position> {
    const feed = new WatchFeed(partition, options, { index: 0, skip: 0, cursor: null });
    const { index } = await feed.#ask({ now: true, waitMs: 0 }, options.context.requestTimeoutMs);
    return { index, skip: 0, cursor: null };
  }

  /** Resolves once it is known that a watch can go on at a position. Rejects as a get does, or with TOO_OLD. */
  static async probe(partition: number, options: FeedOptions, position: Position): Promise<void> {
    const feed = new WatchFeed(partition, { ...options, keysOnly: true }, position);
    // Before the first page of the state, nothing of the log is needed.
    await feed.#ask({ now: position.cursor?.length === 0, waitMs: 0 }, options.context.requestTimeoutMs);
  }

  /** Resolves with the next changes, none if there was no news for a while. Rejects with what no waiting can cure, or CANCELLED. */
  async next(): Promise<Fed[]> {
    return this.#position.cursor === null ? this.#follow() : this.#tellState(this.#position.cursor);
  }

  async #follow(): Promise<Fed[]> {
    const { index, skip } = this.#position;
    const { watchSlots } = this.#options.context;
    await watchSlots.enter();
    const waitMs = watchSlots.waitMs(this.#options.waitMs);
    let askedAt = 0;
    let changes: Changes;
    try {
      changes = await this.#retrying(() => {
        askedAt = performance.now();
        return this.#ask({ waitMs });
      });
    } finally {
      watchSlots.leave();
    }
    this.toldAt = currentAfter(changes, askedAt, this.toldAt);
    const fed = this.#fed(changes, index, skip, null);
    const isEarly = changes.index === index && performance.now() - askedAt < Math.min(waitMs, PAUSE_MS);
    if (isEarly) await this.#pauseLonger();
    else this.#pauseMs = PAUSE_MS;
    return fed;
  }

  /** Pairs changes with positions, and goes on behind them. */
  #fed({ changes, index: end }: Changes, index: number, skip: number, cursor: Uint8Array | null): Fed[] {
    const fed: Fed[] = [];
    let at: Position = { index, skip, cursor };
    let nth = 0;
    for (const [place, change] of changes.entries()) {
      nth = change.version === changes[place - 1]?.version ? nth + 1 : 1;
      // Told before the token was taken.
      if (change.version === index + 1 && nth <= skip) continue;
      const isLast = changes[place + 1]?.version !== change.version;
      at = isLast
        ? { index: change.version, skip: 0, cursor }
        : { index: change.version - 1, skip: nth, cursor };
      fed.push({ change, initial: false, position: at });
    }
    this.#position = { index: Math.max(end, index), skip: 0, cursor };
    return fed;
  }

  /** One page of the state; before it, an answer at a time, what has happened up to then to the keys before it. */
  async #tellState(cursor: Uint8Array): Promise<Fed[]> {
    this.#page ??= await this.#nextPage(cursor);
    const page = this.#page;
    if (cursor.length > 0 && this.#position.index < page.index) return this.#catchUp(cursor, page.index);
    this.#page = null;
    const last = page.rows.at(-1);
    const isOver = page.cursor.length === 0;
    const fed = page.rows.map((row): Fed => {
      const isEnd = isOver && row === last;
      const position = { index: page.index, skip: 0, cursor: isEnd ? null : behind(row.key) };
      return { change: changeOf(row), initial: true, position };
    });
    const next = isOver || last === undefined ? null : behind(last.key);
    this.#position = { index: page.index, skip: 0, cursor: next };
    return fed;
  }

  #nextPage(cursor: Uint8Array): Promise<ScanPage> {
    const { context, range, signal, keysOnly } = this.#options;
    // The cursor of a page begins with the keyspace; that of a position is the key alone.
    const rest: Range = { ...range, from: cursor.length === 0 ? range.from : cursor };
    const query = scanQuery(context, rest, keysOnly ? 'SCAN_KEYS' : 'SCAN_ROWS', {
      timeoutMs: ANSWER_MS,
      signal,
    });
    return this.#retrying(() => readPage(context, this.partition, query, NO_BYTES, Number.POSITIVE_INFINITY));
  }

  /** What has changed next, up to an index at most, of the keys before the cursor. */
  async #catchUp(cursor: Uint8Array, until: number): Promise<Fed[]> {
    const { index, skip } = this.#position;
    const answer = await this.#retrying(() => this.#ask({ waitMs: 0, to: cursor }));
    const changes = answer.changes.filter(({ version }) => version <= until);
    return this.#fed({ ...answer, changes, index: Math.min(answer.index, until) }, index, skip, cursor);
  }

  #ask(more: { waitMs: number; now?: boolean; to?: Uint8Array }, answerMs = ANSWER_MS): Promise<Changes> {
    const { context, range, signal, keysOnly } = this.#options;
    const bytesMax = defaultPageBytes(context.cluster.partitions);
    const { from, to } = range;
    const asked = { partition: this.partition, after: this.#position.index, now: false, from, to };
    const deadline = performance.now() + more.waitMs + answerMs;
    const spec = createSpec('watch', asChanges, context.name, NO_BYTES, deadline);
    spec.watch = { ...asked, allKeyspaces: false, keysOnly, bytesMax, ...more };
    spec.signal = signal;
    return context.runner.submit(spec);
  }

  /** Repeats what fails for want of a leader, or the like, for as long as it takes. */
  async #retrying<R>(ask: () => Promise<R>): Promise<R> {
    for (;;) {
      try {
        const answer = await ask();
        this.#hasAnswer = true;
        return answer;
      } catch (error) {
        if (!this.#isTransient(error) || this.#options.signal.aborted) throw error;
        await this.#pause(PAUSE_MS);
      }
    }
  }

  #isTransient(error: unknown): boolean {
    if (!(error instanceof RingkeepError) || isLostForGood(error)) return false;
    // Somebody speaks an earlier protocol for a while, as in an upgrade that has gone back.
    return retryClass(error.code) !== 'never' || (error.code === 'VERSION_MISMATCH' && this.#hasAnswer);
  }

  /** The node has too many who wait: each asks less and less often. */
  async #pauseLonger(): Promise<void> {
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
export function asChanges(reply: Reply, operation: Answered): Changes {
  const { changes, ...told } = reply.changes ?? unexpected(reply, operation);
  const kept = changes.map((one) => ({ ...one, key: detached(one.key), value: detached(one.value) }));
  return { changes: kept, ...told };
}
