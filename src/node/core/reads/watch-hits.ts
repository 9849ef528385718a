/** Collects the first change of each range of a subscription, in each log in which the range is watched. */

import { toLatin1 } from '../../../common/bytes.ts';
import { PARTITIONS_MAX } from '../../../common/limits.ts';
import type { WatchedRange, WatchHit } from '../../../wire/protocol/index.ts';
import type { KeyEffect } from '../state/index.ts';
import { rangeOf } from './key-range.ts';
import { type IndexedRange, RangeIndex } from './range-index.ts';

/** A range of a subscription, as an index holds it. */
export interface SubscribedRange {
  readonly hits: WatchHits;
  /** Its position in the subscription. */
  readonly at: number;
  /** `WatchedRange.logs`, with one character for each byte. */
  readonly logs: string;
}

/** The hits of one request. */
export class WatchHits {
  readonly list: WatchHit[] = [];
  readonly #index: RangeIndex<SubscribedRange>;
  readonly #ranges: IndexedRange<SubscribedRange>[];
  readonly #found = new Set<number>();

  /** Adds the ranges to `index`, which may be shared with other requests until `close` is called. */
  constructor(ranges: readonly WatchedRange[], index = new RangeIndex<SubscribedRange>()) {
    this.#index = index;
    this.#ranges = ranges.map(({ keyspace, from, to, logs }, at) =>
      index.add(rangeOf(keyspace, { allKeyspaces: false, from, to }), {
        hits: this,
        at,
        logs: toLatin1(logs),
      }),
    );
  }

  /** Notes that the entry `index` of the subscription's log number `log` has changed a key of one of its ranges. */
  add({ at, logs }: SubscribedRange, log: number, index: number): void {
    const id = at * PARTITIONS_MAX + log;
    if ((logs.charCodeAt(log >> 3) & (1 << (log & 7))) === 0 || this.#found.has(id)) return;
    this.#found.add(id);
    this.list.push({ range: at, log, after: index - 1 });
  }

  /** Searches the effects of one entry for this request alone. */
  search(effects: readonly KeyEffect[], log: number, index: number): void {
    for (const { key } of effects)
      this.#index.find(key, (range) => range.hits === this && this.add(range, log, index));
  }

  /** Removes the ranges from the index. Call it at most once. */
  close(): void {
    for (const range of this.#ranges) this.#index.delete(range);
  }
}
