/**
 * Applies changes that only the client knows to the rows that nodes return: a transaction's own writes, and the
 * transactions and sub-counters that a snapshot must add. Each page is patched separately, so the ordinary scan
 * code merges, orders and limits the result.
 * Keys are named as in contention/key-name.ts.
 */

import { asBuffer, fromLatin1, NO_BYTES, ownCopy, toLatin1 } from '../../common/bytes/bytes.ts';
import { partitionOf } from '../../common/cluster/hash.ts';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_COUNTER, isInt64, parseCounter } from '../../common/text/text.ts';
import { keyspaceEnd, type ScanOperation } from '../../wire/protocol/index.ts';
import type { ScanPage, ScanRow } from '../calls/index.ts';
import { nameOf } from '../contention/index.ts';

/** A stored value without its key. Undefined stands for an absent key. */
export type Content = Pick<ScanRow, 'value' | 'codec' | 'version' | 'expiresAt'>;

/** A change of one key. */
export interface Patch {
  readonly keyspace: string;
  readonly key: Uint8Array;
  /** True if a snapshot's patch adds to a counter. Its other patches do not depend on the content before them. */
  readonly isAddition?: boolean;
  /** Returns the key's content after the change, given that before it. */
  apply(before: Content | undefined): Content | undefined;
}

/** A patch with the name of its key. */
export type NamedPatch = readonly [name: string, patch: Patch];

/** The names with `from <= name < to`. */
export interface Span {
  readonly from: string;
  readonly to: string;
}

/**
 * Returns the content of a counter after an increment. A new counter gets the expiry time `expiresAt`.
 * @throws RingkeepError NOT_A_COUNTER or COUNTER_OVERFLOW
 */
export function addToCounter(
  key: Uint8Array,
  before: Content | undefined,
  delta: bigint,
  expiresAt: number,
): Content {
  if (before !== undefined && before.codec !== CODEC_COUNTER)
    throw new RingkeepError(
      'NOT_A_COUNTER',
      'the key holds a value that is not a counter; delete it first, or use another key (only increment creates a counter, and put does not)',
      'not_applied',
      { key: ownCopy(asBuffer(key)) },
    );
  const sum = (before === undefined ? 0n : parseCounter(before.value)!) + delta;
  if (!isInt64(sum))
    throw new RingkeepError(
      'COUNTER_OVERFLOW',
      'the counter would leave the signed 64-bit range',
      'not_applied',
      { key: ownCopy(asBuffer(key)) },
    );
  return {
    value: Buffer.from(String(sum)),
    codec: CODEC_COUNTER,
    version: 0,
    expiresAt: before?.expiresAt ?? expiresAt,
  };
}

/** Returns the keys for which a page shows whether they exist. */
export function spanOfPage(keyspace: string, scan: ScanOperation, page: ScanPage): Span {
  const { allKeyspaces, from = NO_BYTES, to = NO_BYTES, reverse } = scan;
  const first = allKeyspaces ? '' : nameOf(keyspace, from);
  const end = allKeyspaces ? '\xff' : to.length > 0 ? nameOf(keyspace, to) : toLatin1(keyspaceEnd(keyspace));
  const [before, after] = [toLatin1(scan.cursor), toLatin1(page.cursor)];
  return reverse ? { from: after || first, to: before || end } : { from: before || first, to: after || end };
}

/** Returns the bounds of a span within one keyspace. An empty `to` means the end of the keyspace. */
export function boundsOf(keyspace: string, { from, to }: Span): { from: Uint8Array; to: Uint8Array } {
  const prefix = nameOf(keyspace, NO_BYTES);
  return {
    from: fromLatin1(from.slice(prefix.length)),
    to: to.startsWith(prefix) ? fromLatin1(to.slice(prefix.length)) : NO_BYTES,
  };
}

/** Returns a function that selects the patches of a slice. A scan meets new moduli if partitions split meanwhile. */
export function indexBySlice(patches: readonly NamedPatch[]): (slice: Slice) => readonly NamedPatch[] {
  const byModulus = new Map<number, NamedPatch[][]>();
  return ({ partition, modulus }) => {
    let groups = byModulus.get(modulus);
    if (groups === undefined) {
      groups = Array.from({ length: modulus }, () => []);
      for (const named of patches) groups[partitionOf(named[1].key, modulus)]!.push(named);
      byModulus.set(modulus, groups);
    }
    return groups[partition]!;
  };
}

/** Applies those of a partition's patches, given with their names, that lie in a page's span. */
export function patchPage(
  page: ScanPage,
  span: Span,
  reverse: boolean,
  patches: Iterable<NamedPatch>,
): ScanPage {
  const relevant = [...patches].filter(([name]) => name >= span.from && name < span.to);
  if (relevant.length === 0) return page;
  const rows = new Map(page.rows.map((row) => [nameOf(row.keyspace, row.key), row]));
  for (const [name, { keyspace, key, apply }] of relevant) {
    const content = apply(rows.get(name));
    if (content === undefined) rows.delete(name);
    // The caller receives the key, and may change it.
    else rows.set(name, { ...content, keyspace, key: ownCopy(asBuffer(key)) });
  }
  const sorted = [...rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, row]) => row);
  return { ...page, rows: reverse ? sorted.reverse() : sorted };
}
