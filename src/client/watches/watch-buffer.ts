/**
 * Polls the partitions of a watch and holds their changes until the caller takes them. Polling does not wait
 * for the caller: the position of a partition without changes must keep up with its log while the caller is
 * busy, or the nodes would discard the entries at that position.
 * INVARIANT: a partition is not polled while its buffered changes have `bytesMax` or more, so at most that
 * much plus one reply is buffered per partition.
 * INVARIANT: a partition's position never passes a change that the caller has not taken.
 * INVARIANT: the halves of a split partition are polled at once, but their changes and their positions follow the
 * last change before the split.
 */

import type { Slice } from '../../common/cluster/partition-map.ts';
import { isSplit } from '../ranges/index.ts';
import type { FeedItem, WatchFeed } from './watch-feed.ts';
import type { Position } from './watch-position.ts';

/** The memory that a buffered change needs besides its key and value, estimated, in bytes. */
const CHANGE_BYTES = 256;

/** The buffer's state for one partition. */
interface Source {
  readonly feed: WatchFeed;
  /** The size of the partition's buffered changes, in bytes. */
  bytes: number;
  /** The partition's newest buffered change, or null if the caller has taken all of them. */
  newest: BufferedChange | null;
  /** True while the partition is not polled because its buffer is full. */
  isFull: boolean;
  /** The position before the first change that the caller has not taken. */
  position: Position;
  /** True for a half while the caller has not taken all changes before its split. */
  isAhead: boolean;
  /** The sources that continue this one. Empty until its partition is split. */
  halves: readonly Source[];
}

const NO_SOURCES: readonly Source[] = [];

interface BufferedChange {
  readonly source: Source;
  readonly item: FeedItem;
  /** The partition's position once the caller has taken this change. */
  position: Position;
}

/** The changes of one watch that have arrived and that the caller has not taken yet. */
export class WatchBuffer {
  readonly #positions: Map<Slice, Position>;
  readonly #bytesMax: number;
  readonly #signal: AbortSignal;
  /** The buffered changes of all partitions, in the order of their arrival. */
  readonly #changes: BufferedChange[] = [];
  /** The sources with which the watch has begun. */
  #sources = NO_SOURCES;
  /** The first error that ended the polling of a partition. */
  #failure: { readonly error: unknown } | null = null;
  /** Wakes the caller, who is waiting for a change. */
  #wake: (() => void) | null = null;

  /**
   * Creates a buffer that keeps `positions` up to date, by the feeds' slices. `bytesMax` applies to each partition.
   * `signal` must be the signal that cancels the requests of the feeds.
   */
  constructor(positions: Map<Slice, Position>, bytesMax: number, signal: AbortSignal) {
    this.#positions = positions;
    this.#bytesMax = bytesMax;
    this.#signal = signal;
  }

  /**
   * Starts polling `feeds`, and yields their changes until the signal is aborted. If a feed fails, throws its
   * error after the changes that arrived before it.
   */
  async *read(feeds: readonly WatchFeed[]): AsyncGenerator<[partition: number, item: FeedItem]> {
    this.#signal.addEventListener('abort', () => this.#wake?.(), { once: true });
    this.#sources = feeds.map((feed) => sourceOf(feed, false));
    for (const source of this.#sources) this.#follow(source);
    while (!this.#signal.aborted && feeds.length > 0) {
      for (const change of this.#changes.splice(0)) {
        this.#take(change);
        yield [change.source.feed.slice.partition, change.item];
        if (this.#signal.aborted) return;
      }
      if (this.#changes.length > 0) continue;
      if (this.#failure !== null) throw this.#failure.error;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Advances the positions past the writes of other keys, of which the waiting feeds have learned since their last changes. */
  updatePositions(sources = this.#sources): void {
    for (const source of sources) {
      if (source.feed.isWaiting) this.#add(source, []);
      else this.updatePositions(source.halves);
    }
  }

  /** Takes the next changes of a source as soon as it has some. */
  #follow(source: Source): void {
    if (this.#failure !== null || this.#signal.aborted) return;
    if (!source.feed.waitThen(() => this.#onReady(source))) this.#onReady(source);
  }

  #onReady(source: Source): void {
    if (this.#signal.aborted) return;
    if (source.feed.isAtSplit) this.#fork(source);
    else void this.#poll(source);
  }

  async #poll(source: Source): Promise<void> {
    try {
      const items = await source.feed.next();
      // The token of a closed watch does not change any more.
      if (this.#signal.aborted) return;
      this.#add(source, items);
      source.isFull = source.bytes >= this.#bytesMax;
      if (!source.isFull) this.#follow(source);
    } catch (error) {
      if (isSplit(error) && !this.#signal.aborted) return this.#fork(source);
      this.#failure ??= { error };
      this.#wake?.();
    }
  }

  /** Buffers the changes of one reply, and records how far that reply has read the log. */
  #add(source: Source, items: readonly FeedItem[]): void {
    for (const item of items) {
      source.newest = { source, item, position: item.position };
      source.bytes += sizeOf(item);
      this.#changes.push(source.newest);
    }
    const { position } = source.feed;
    if (source.newest === null) this.#advance(source, position);
    else source.newest.position = position;
    if (items.length > 0) this.#wake?.();
  }

  #fork(source: Source): void {
    source.halves = source.feed.fork().map((feed) => sourceOf(feed, true));
    this.#advance(source, source.position);
    for (const half of source.halves) this.#follow(half);
  }

  /** Records the caller's position in a source, and replaces a source that has ended with its halves. */
  #advance(source: Source, position: Position): void {
    source.position = position;
    if (source.isAhead) return;
    const hasEnded = source.halves.length > 0 && source.newest === null;
    if (!hasEnded) return void this.#positions.set(source.feed.slice, position);
    this.#positions.delete(source.feed.slice);
    for (const half of source.halves) {
      half.isAhead = false;
      this.#advance(half, half.position);
    }
  }

  #take(change: BufferedChange): void {
    const { source, item, position } = change;
    if (source.newest === change) source.newest = null;
    this.#advance(source, position);
    source.bytes -= sizeOf(item);
    if (!source.isFull || source.bytes >= this.#bytesMax) return;
    source.isFull = false;
    this.#follow(source);
  }
}

function sourceOf(feed: WatchFeed, isAhead: boolean): Source {
  return {
    feed,
    bytes: 0,
    newest: null,
    isFull: false,
    position: feed.position,
    isAhead,
    halves: NO_SOURCES,
  };
}

function sizeOf({ change }: FeedItem): number {
  return CHANGE_BYTES + change.key.byteLength + change.value.byteLength;
}
