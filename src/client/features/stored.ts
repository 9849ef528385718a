/**
 * Gets, scans and watches that hand out values as they are stored, for the command line: decoding rounds the numbers of JSON. Otherwise they
 * are those of a keyspace.
 */
import type { Key, KeyspaceContext } from './context.ts';
import type { ReadOptions } from '../calls/options.ts';
import { rangeOf } from './range.ts';
import type { StoredEntry } from '../calls/results.ts';
import { keyOf, type ScannedEntry, type ScanOptions, scanned, scanQuery } from './scan.ts';
import { Specs } from '../calls/specs.ts';
import { Watch, type WatchOptions } from './watch.ts';

/** Bytes with the tag of their codec. */
export type Stored = Pick<StoredEntry, 'codec' | 'value'>;

/** Reads a key. */
export async function getStored(
  context: KeyspaceContext,
  key: Key,
  options: ReadOptions,
): Promise<StoredEntry> {
  return context.engine.submit(new Specs(context).read(key, 'stored', options));
}

/** Yields the entries whose keys begin with `prefix`. */
export function scanStored(
  context: KeyspaceContext,
  prefix: Key,
  options: ScanOptions,
): AsyncIterable<ScannedEntry<Stored>> {
  const query = scanQuery(context, rangeOf(prefix, options), 'SCAN_ROWS', options);
  return scanned(context, query, (row) => ({ ...keyOf(row), value: row }));
}

/** Watches the keys that begin with `prefix`. */
export function watchStored(context: KeyspaceContext, prefix: Key, options: WatchOptions): Watch<Stored> {
  return new Watch<Stored>(context, prefix, options, (codec, value) => ({ codec, value }));
}
