/**
 * Which keys a node salts by itself, of those that it leads: keys that are read so much that other nodes should answer some of it. And which
 * of those it unsalts: keys that have cooled, or are written so often that their copies are hardly ever there. Salts that were asked for by
 * hand stay; all of them are spread anew where copies have come together on one node, as leaders have moved.
 * INVARIANT: a key is salted above the bound and unsalted below a quarter of it, and for a while before either, so that it does not flap.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { partitionOf } from '../../../common/hash.ts';
import { SALT_COPIES_MAX } from '../../../common/limits.ts';
import type { PartitionRecord } from '../../../common/topology.ts';
import { splitUserKey, userKey } from '../state/index.ts';
import type { HotKeyFinder, Rates } from './finder.ts';
import type { HomeCopies } from './home-copies.ts';

/** How often it is looked, ms. */
const CHECK_INTERVAL_MS = 1_000;
/** Keys that are looked at: no more can have a fifth of all operations. */
const CANDIDATE_KEYS_MAX = 8;
/** Of a node's operations a hot key has at least this part. */
const SHARE_MIN = 0.2;
/** A hot key is written at most once in so many reads; one that is written more often than once in `COOL_READS` is unsalted. */
const HOT_READS_PER_WRITE = 20;
const COOL_READS_PER_WRITE = 10;
/** ... and so often in a second at most, however much it is read: copies come back once it is quiet for a while. */
const HOT_WRITES_PER_SECOND = 5;
const COOL_WRITES_PER_SECOND = 10;
/** A key that has cooled is read less than that part of the bound. */
const COOL_FRACTION = 0.25;
/** For so long a key is hot before it is salted, and cool before it is unsalted, ms. */
const HOT_MS = 3_000;
const COOL_MS = 30_000;
/** Weight of the newest second in what is known of the reads of copies. */
const EWMA_WEIGHT = 0.3;

/** What it works with. */
export interface PolicyHost {
  readonly options: { readonly nodeId: string; readonly saltReadsPerSecond: number };
  readonly hotKeys: HotKeyFinder;
  partitionCount(): number;
  /** Of a partition that is led here. */
  homeOf(partition: number): HomeCopies | undefined;
  homes(): Iterable<HomeCopies>;
  recordOf(partition: number): PartitionRecord | undefined;
}

interface SaltedKeyState {
  /** When it became as it is, hot, cool or badly spread, ms. */
  since: number;
  copyReads: number;
}

/** The policy of one node. */
export class SaltPolicy {
  readonly #host: PolicyHost;
  #nextCheckAt = 0;
  /** Keys that may be salted soon, and keys that are salted: by user key (latin1). */
  #hotSince = new Map<string, number>();
  #salted = new Map<string, SaltedKeyState>();

  constructor(host: PolicyHost) {
    this.#host = host;
  }

  tick(now: number): void {
    if (now < this.#nextCheckAt) return;
    this.#nextCheckAt = now + CHECK_INTERVAL_MS;
    this.#reviewSaltedKeys(now);
    if (this.#host.options.saltReadsPerSecond > 0) this.#saltHotKeys(now);
  }

  /** Looks for keys that have become hot. */
  #saltHotKeys(now: number): void {
    const host = this.#host;
    // Mostly there is none: then nothing is put in order.
    if (host.hotKeys.maxLeaderReads() < host.options.saltReadsPerSecond) return this.#hotSince.clear();
    const report = host.hotKeys.report(CANDIDATE_KEYS_MAX);
    const minRate = SHARE_MIN * (report.reads + report.writes);
    const previous = this.#hotSince;
    this.#hotSince = new Map();
    for (const { keyspace, key, reads, writes, led } of report.keys) {
      const partition = partitionOf(key, host.partitionCount());
      const home = host.homeOf(partition);
      const name = userKey(keyspace, key);
      if (home === undefined || home.setOf(name) !== null) continue;
      const isHot = led >= host.options.saltReadsPerSecond && reads + writes >= minRate;
      if (!isHot || writes * HOT_READS_PER_WRITE > led || writes > HOT_WRITES_PER_SECOND) continue;
      const text = toLatin1(name);
      const since = previous.get(text) ?? now;
      if (now - since >= HOT_MS) home.adapt(name, this.#copiesFor(led));
      else this.#hotSince.set(text, since);
    }
  }

  /** So many that none of them is asked more often than the bound. */
  #copiesFor(reads: number): number {
    return Math.min(SALT_COPIES_MAX, Math.ceil(reads / this.#host.options.saltReadsPerSecond));
  }

  /** Looks after the keys that are salted. */
  #reviewSaltedKeys(now: number): void {
    const previous = this.#salted;
    this.#salted = new Map();
    for (const home of this.#host.homes()) {
      for (const { key, partitions, automatic, copyReads } of home.takeReads()) {
        const text = toLatin1(key);
        const state = previous.get(text) ?? { since: now, copyReads };
        state.copyReads += EWMA_WEIGHT * (copyReads - state.copyReads);
        this.#salted.set(text, state);
        const { keyspace, key: bareKey } = splitUserKey(key);
        const rates = this.#host.hotKeys.ratesOf(keyspace, bareKey);
        const isCool = automatic && this.#isCool(rates, state.copyReads);
        const isColocated = this.#isColocated(partitions);
        if (!isCool && !isColocated) state.since = now;
        else if (now - state.since >= COOL_MS) {
          state.since = now;
          home.adapt(key, isCool ? 0 : partitions.length);
        }
      }
    }
  }

  #isCool({ led, writes }: { readonly led: number } & Rates, copyReads: number): boolean {
    const totalReads = led + copyReads;
    const hasEnoughReads = totalReads >= COOL_FRACTION * this.#host.options.saltReadsPerSecond;
    return !hasEnoughReads || writes * COOL_READS_PER_WRITE > totalReads || writes > COOL_WRITES_PER_SECOND;
  }

  /** Whether two of the copies, or one and the key itself, are on one node, although another node leads something. */
  #isColocated(partitions: readonly number[]): boolean {
    const nodes = partitions.map((partition) => this.#host.recordOf(partition)?.leader?.node ?? '');
    return new Set([this.#host.options.nodeId, ...nodes]).size < nodes.length + 1;
  }
}
