/**
 * What a node is asked for most, always on: rates of all its partitions, and of the keys with the most operations, which are sampled where there
 * are many. Old operations count less and less: half after `HALF_LIFE_MS`.
 * top-keys.ts counts the sampled keys.
 * INVARIANT: memory is bounded: `HOT_KEYS_MAX` keys, `SAMPLES_TOGETHER` samples, and two numbers for each partition that is asked for.
 * Cheap on purpose, since every operation passes here (docs/internals/hot-keys.md): what is looked at is put down, and counted with many others at a time, when
 * the processor has at hand what that takes.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { HOT_KEYS_MAX } from '../../../common/limits.ts';
import type { Request } from '../../../wire/protocol/index.ts';
import { splitUserKey, userKey } from '../state/index.ts';
import { TopKeys } from './top-keys.ts';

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
