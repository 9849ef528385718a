/**
 * What a node is asked for most, always on: rates of all its partitions, and of the keys with the most operations, which are sampled where there
 * are many. Old operations count less and less: half after `HALF_LIFE_MS`.
 * INVARIANT: memory is bounded: `HOT_KEYS_MAX` keys, `SAMPLES_TOGETHER` samples, and two numbers for each partition that is asked for.
 * Cheap on purpose, since every operation passes here (docs/internals/hot-keys.md): what is looked at is put down, and counted with many others at a time, when
 * the processor has at hand what that takes.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { assert } from '../../../common/errors.ts';
import { HOT_KEYS_MAX } from '../../../common/limits.ts';
import type { Request } from '../../../wire/protocol/index.ts';
import { splitUserKey, userKey } from '../state/index.ts';

/** After so long, ms, an operation counts half; what is told are the rates of about the last half minute. */
export const HALF_LIFE_MS = 10_000;
/** With more operations than twice that per second, samples are looked at: that many, up to twice as many, per second. */
const SAMPLES_PER_SECOND = 1_000;
/** How often it is looked how to sample, ms. */
const RATE_WINDOW_MS = 1_000;

/** Operations per second. */
export interface Rates {
  readonly reads: number;
  readonly writes: number;
}

export interface HotKey extends Rates {
  readonly keyspace: string;
  readonly key: Uint8Array;
  /** Requests among the reads that only the leader answers: linearizable ones, where those that came together are one. */
  readonly led: number;
  /** Operations per second that it may have had besides. */
  readonly error: number;
}

export interface HotPartition extends Rates {
  readonly partition: number;
}

/** What a node is asked for, per second. */
export interface HotReport extends Rates {
  /** Time that the rates are of, about, s. */
  readonly seconds: number;
  readonly keys: readonly HotKey[];
  readonly partitions: readonly HotPartition[];
}

interface Counts {
  reads: number;
  writes: number;
}

/** Operations on a key that were looked at and are not counted yet. */
interface Sample extends Rates {
  /** User key (latin1). */
  readonly name: string;
  readonly led: number;
}

/** Samples that are counted together. */
const SAMPLE_BATCH_SIZE = 256;

/** Counts for one node. Times are monotonic ms. */
export class HotKeyFinder {
  readonly #sketch = new TopKeys(HOT_KEYS_MAX);
  readonly #partitions = new Map<number, Counts>();
  /** Time that the counts are of, ms; halved as they are. */
  #spanMs = 0;
  #now = 0;
  #halvedAt = 0;
  #rateWindowStart = 0;
  #rateWindowCount = 0;
  #sampleInterval = 1;
  /** Operations until the next one that is looked at. */
  #skip = 1;
  #randomState: number;
  #samples: Sample[] = [];

  /** `seed` chooses which operations are looked at. */
  constructor(seed: number) {
    this.#randomState = (seed ^ 0x2545f491) | 1;
  }

  /** Counts a request that is carried out here. */
  record(partition: number, request: Request): void {
    const { operation, keyspace, batch, gets } = request;
    if (operation === 'scan' || operation === 'watch' || operation === 'salt') return;
    if (operation === 'get') {
      // Gets that a router has made one are one request.
      const led = request.get?.level === 'READ_LINEARIZABLE' ? 1 : 0;
      this.#count(partition, keyspace, request.key, 1 + (request.sharedReads ?? 0), 0, led);
    } else if (gets) for (const key of gets.keys) this.#count(partition, keyspace, key, 1, 0, 1);
    else if (batch == null) this.#count(partition, keyspace, request.key, 0, 1, 0);
    else for (const item of batch.items) this.#count(partition, keyspace, item.key, 0, 1, 0);
  }

  #count(
    partition: number,
    keyspace: string,
    key: Uint8Array,
    reads: number,
    writes: number,
    led: number,
  ): void {
    let counts = this.#partitions.get(partition);
    if (counts === undefined) {
      counts = { reads: 0, writes: 0 };
      this.#partitions.set(partition, counts);
    }
    counts.reads += reads;
    counts.writes += writes;
    this.#rateWindowCount += 1;
    this.#skip -= 1;
    if (this.#skip > 0) return;
    this.#skip = this.#drawSkip();
    const weight = this.#sampleInterval;
    const name = toLatin1(userKey(keyspace, key));
    this.#samples.push({ name, reads: reads * weight, writes: writes * weight, led: led * weight });
    if (this.#samples.length >= SAMPLE_BATCH_SIZE) this.#flushSamples();
  }

  /** Returns the sketch with everything counted that was looked at. */
  #flushSamples(): TopKeys {
    const sketch = this.#sketch;
    for (const { name, reads, writes, led } of this.#samples) sketch.add(name, reads, writes, led);
    this.#samples = [];
    return sketch;
  }

  /** Returns 1 to 2 * interval - 1, each as probable as the others (xorshift32). */
  #drawSkip(): number {
    if (this.#sampleInterval === 1) return 1;
    let x = this.#randomState;
    x ^= x << 13;
    x ^= x >>> 17;
    x ^= x << 5;
    this.#randomState = x;
    return 1 + ((x >>> 0) % (2 * this.#sampleInterval - 1));
  }

  /** Time has passed. */
  tick(now: number): void {
    if (this.#now === 0) {
      this.#halvedAt = now;
      this.#rateWindowStart = now;
    } else this.#spanMs += now - this.#now;
    this.#now = now;
    if (now - this.#rateWindowStart >= RATE_WINDOW_MS) {
      const perSecond = (this.#rateWindowCount * 1_000) / (now - this.#rateWindowStart);
      this.#sampleInterval = sampleIntervalFor(perSecond);
      this.#rateWindowStart = now;
      this.#rateWindowCount = 0;
    }
    if (now - this.#halvedAt < HALF_LIFE_MS) return;
    this.#halvedAt = now;
    this.#halve();
  }

  #halve(): void {
    this.#spanMs /= 2;
    this.#flushSamples().halve();
    for (const [partition, counts] of this.#partitions) {
      counts.reads /= 2;
      counts.writes /= 2;
      if (counts.reads + counts.writes < 0.01) this.#partitions.delete(partition);
    }
  }

  /** Shares of all operations that the hottest key and the hottest partition have, 0 to 1. */
  shares(): { hottestKeyShare: number; hottestPartitionShare: number } {
    let total = 0;
    let max = 0;
    for (const { reads, writes } of this.#partitions.values()) {
      total += reads + writes;
      max = Math.max(max, reads + writes);
    }
    const share = (count: number): number => (total === 0 ? 0 : Math.min(1, count / total));
    return { hottestKeyShare: share(this.#flushSamples().maxCount()), hottestPartitionShare: share(max) };
  }

  /** The requests per second that only the leader answers of the key that has the most of them. */
  maxLeaderReads(): number {
    return this.#spanMs === 0 ? 0 : (this.#flushSamples().maxLeaderReads() * 1_000) / this.#spanMs;
  }

  /** What is counted of one key, per second; nothing where it is not among those that are. */
  ratesOf(keyspace: string, key: Uint8Array): Rates & { readonly led: number } {
    const seconds = this.#spanMs / 1_000;
    const counted = this.#flushSamples().get(toLatin1(userKey(keyspace, key)));
    if (counted === null || seconds === 0) return { reads: 0, writes: 0, led: 0 };
    const { reads, writes, led } = counted;
    return { reads: reads / seconds, writes: writes / seconds, led: led / seconds };
  }

  /** Tells what is asked for most: at most `limit` keys and as many partitions, the most asked one first. */
  report(limit: number): HotReport {
    const seconds = this.#spanMs / 1_000;
    const rate = (count: number): number => (seconds === 0 ? 0 : count / seconds);
    const keys = this.#flushSamples()
      .top(limit)
      .map(({ key, reads, writes, led, error }): HotKey => {
        const parts = splitUserKey(Buffer.from(key, 'latin1'));
        const rates = { reads: rate(reads), writes: rate(writes), led: rate(led) };
        return { ...parts, ...rates, error: rate(error) };
      });
    const partitions = [...this.#partitions].map(([partition, { reads, writes }]) => ({
      ...{ partition, reads: rate(reads), writes: rate(writes) },
    }));
    partitions.sort((a, b) => b.reads + b.writes - (a.reads + a.writes));
    const sum = (field: 'reads' | 'writes'): number =>
      partitions.reduce((total, rates) => total + rates[field], 0);
    return {
      ...{ seconds, keys: keys.filter(({ reads, writes }) => reads + writes > 0) },
      ...{ partitions: partitions.slice(0, limit), reads: sum('reads'), writes: sum('writes') },
    };
  }
}

/** One of how many operations is looked at: a power of two. */
function sampleIntervalFor(perSecond: number): number {
  return Math.max(1, 2 ** Math.floor(Math.log2(Math.max(1, perSecond) / SAMPLES_PER_SECOND)));
}

/** A key and what was counted of it; halved as the sketch is. */
export interface KeyCount {
  readonly key: string;
  readonly reads: number;
  readonly writes: number;
  /** Requests among them that only the leader answers by reading. */
  readonly led: number;
  /** What it may have had before it was counted. */
  readonly error: number;
}

/**
 * The keys that are asked for most, in bounded memory: Space-Saving (Metwally, Agrawal, El Abbadi, "Efficient computation of frequent and
 * top-k elements in data streams", ICDT 2005). A key that is not among the counted ones takes the place of the one with the least count,
 * and inherits that count as its error.
 * INVARIANT: of `n` operations since the start (halvings included), no key with more than n / capacity is left out.
 * INVARIANT: what is told of a key is at most what there was, and at most `error` less.
 * The heap is lazy: a hit only counts; the order is put right when the least one is looked for. So hits are cheap, and many misses in a row
 * meet a heap that is in order.
 */
export class TopKeys {
  readonly #slots = new Map<string, number>();
  readonly #keys: string[] = [];
  readonly #reads: Float64Array;
  readonly #writes: Float64Array;
  readonly #leaderReads: Float64Array;
  readonly #errors: Float64Array;
  /** Slots, a heap by `ranks`. */
  readonly #heap: Int32Array;
  /** What the heap believes of each slot: the sum of its counts, or less. */
  readonly #ranks: Float64Array;

  /** `capacity`: keys that are counted, 1 or more. */
  constructor(capacity: number) {
    assert(capacity >= 1, 'keys are counted');
    this.#reads = new Float64Array(capacity);
    this.#writes = new Float64Array(capacity);
    this.#leaderReads = new Float64Array(capacity);
    this.#errors = new Float64Array(capacity);
    this.#heap = new Int32Array(capacity);
    this.#ranks = new Float64Array(capacity);
  }

  /** Counts operations on a key. */
  add(key: string, reads: number, writes: number, led = 0): void {
    const slot = this.#slots.get(key) ?? this.#admit(key);
    this.#reads[slot]! += reads;
    this.#writes[slot]! += writes;
    this.#leaderReads[slot]! += led;
  }

  /** Time passes: everything counts half from now on. */
  halve(): void {
    for (const counts of [this.#reads, this.#writes, this.#leaderReads, this.#errors, this.#ranks])
      for (let slot = 0; slot < this.#keys.length; slot += 1) counts[slot]! /= 2;
  }

  /** Returns the keys with the most operations that have certainly been there, at most `limit` of them, the first one first. */
  top(limit: number): KeyCount[] {
    const sums = this.#keys.map((_, slot) => this.#reads[slot]! + this.#writes[slot]!);
    const slots = [...sums.keys()].sort((one, other) => sums[other]! - sums[one]!);
    return slots.slice(0, limit).map((slot) => this.#countOf(slot));
  }

  /** Returns what was counted of a key; null: it is not among those that are. */
  get(key: string): KeyCount | null {
    const slot = this.#slots.get(key);
    if (slot === undefined) return null;
    return this.#countOf(slot);
  }

  /** Returns the operations of the key with the most. */
  maxCount(): number {
    let max = 0;
    for (let slot = 0; slot < this.#keys.length; slot += 1)
      max = Math.max(max, this.#reads[slot]! + this.#writes[slot]!);
    return max;
  }

  /** Returns the requests of the key with the most that only the leader answers. */
  maxLeaderReads(): number {
    let max = 0;
    for (let slot = 0; slot < this.#keys.length; slot += 1) max = Math.max(max, this.#leaderReads[slot]!);
    return max;
  }

  #countOf(slot: number): KeyCount {
    return {
      ...{ key: this.#keys[slot]!, reads: this.#reads[slot]!, writes: this.#writes[slot]! },
      ...{ led: this.#leaderReads[slot]!, error: this.#errors[slot]! },
    };
  }

  #admit(key: string): number {
    const keys = this.#keys;
    const heap = this.#heap;
    const slots = this.#slots;
    if (keys.length < heap.length) {
      const slot = keys.length;
      keys.push(key);
      slots.set(key, slot);
      heap[slot] = slot;
      // It has nothing yet.
      this.#siftUp(slot);
      return slot;
    }
    const slot = this.#findMinSlot();
    slots.delete(keys[slot]!);
    slots.set(key, slot);
    keys[slot] = key;
    this.#errors[slot] = this.#ranks[slot]!;
    this.#reads[slot] = 0;
    this.#writes[slot] = 0;
    this.#leaderReads[slot] = 0;
    return slot;
  }

  #sumOf(slot: number): number {
    return this.#reads[slot]! + this.#writes[slot]! + this.#errors[slot]!;
  }

  /** Returns the slot with the least sum. */
  #findMinSlot(): number {
    for (;;) {
      const slot = this.#heap[0]!;
      const sum = this.#sumOf(slot);
      if (this.#ranks[slot] === sum) return slot;
      this.#ranks[slot] = sum;
      this.#siftDown(0);
    }
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const ranks = this.#ranks;
    const size = this.#keys.length;
    const slot = heap[from]!;
    const rank = ranks[slot]!;
    let at = from;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= size) break;
      if (child + 1 < size && ranks[heap[child + 1]!]! < ranks[heap[child]!]!) child += 1;
      if (ranks[heap[child]!]! >= rank) break;
      heap[at] = heap[child]!;
      at = child;
    }
    heap[at] = slot;
  }

  #siftUp(from: number): void {
    const heap = this.#heap;
    const ranks = this.#ranks;
    const slot = heap[from]!;
    let at = from;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (ranks[heap[parent]!]! <= ranks[slot]!) break;
      heap[at] = heap[parent]!;
      at = parent;
    }
    heap[at] = slot;
  }
}
