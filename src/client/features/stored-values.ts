/**
 * Provides gets, scans, watches and pages that return values undecoded, as they are stored. The command line
 * needs them because decoding would round large JSON numbers. Otherwise they behave like the methods of a
 * keyspace.
 */

import { bytesEqual, NO_BYTES } from '../../common/bytes.ts';
import { assert } from '../../common/errors.ts';
import { KEYSPACE_BYTES_MAX, PARTITIONS_MAX, SCAN_BYTES_MAX } from '../../common/limits.ts';
import { type Reply, unpackRows } from '../../wire/protocol/index.ts';
import {
  type AnsweredOperation,
  asStored,
  checkOptionNames,
  createSpec,
  getSpec,
  invalid,
  isIntegerIn,
  type Key,
  type ReadOptions,
  type ScanPage,
  type StoredEntry,
  timeoutOf,
} from '../calls/index.ts';
import type { KeyspaceContext } from './context.ts';
import { rangeOf } from './range.ts';
import { asPage, type ScannedEntry, type ScanOptions, scanMapped, scanQuery, toScannedKey } from './scan.ts';
import { Watch, type WatchOptions } from './watch.ts';

/** An encoded value with its codec tag. */
export type Stored = Pick<StoredEntry, 'codec' | 'value'>;

/** Reads a key without decoding its value. */
export async function getStored(
  context: KeyspaceContext,
  key: Key,
  options: ReadOptions,
): Promise<StoredEntry> {
  return context.runner.submit(getSpec(context, asStored, key, options));
}

/** Yields the entries whose keys begin with `prefix`. */
export function scanStored(
  context: KeyspaceContext,
  prefix: Key,
  options: ScanOptions,
): AsyncIterable<ScannedEntry<Stored>> {
  const query = scanQuery(context, rangeOf(prefix, options), 'SCAN_ROWS', options);
  return scanMapped(context, query, (row) => ({ ...toScannedKey(row), value: row }));
}

/** Watches the keys that begin with `prefix`. */
export function watchStored(context: KeyspaceContext, prefix: Key, options: WatchOptions): Watch<Stored> {
  return new Watch<Stored>(context, prefix, options, (codec, value) => ({ codec, value }));
}

/** Options for reading the pages of one partition. */
export interface PageOptions {
  /** The partition to read, numbered from 0. */
  readonly partition: number;
  /**
   * Reads only this keyspace; the empty string is the default keyspace. If omitted, all keyspaces are read.
   */
  readonly keyspace?: string | undefined;
  /** The cursor of an earlier page to continue from. If omitted, reading starts at the first key. */
  readonly cursor?: Uint8Array | undefined;
  /** The approximate size of one page, in bytes. Defaults to 1 MiB. */
  readonly bytesMax?: number | undefined;
  /** The timeout for each page, in ms. */
  readonly timeoutMs?: number | undefined;
  /** Aborting this signal rejects the pending page read with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

const PAGE_NAMES = new Set(['partition', 'keyspace', 'cursor', 'bytesMax', 'timeoutMs', 'signal']);

/**
 * Yields the pages of one partition in key order, for export. Each page is a separate linearizable read with
 * its own retries, and the cursor remains valid across leader changes. Throws the same errors as a read; no
 * page before the error has been skipped.
 */
export async function* scanPages(
  context: KeyspaceContext,
  options: PageOptions,
): AsyncGenerator<ScanPage, void, undefined> {
  checkOptionNames('pages', options, PAGE_NAMES);
  const { partition, keyspace = '', bytesMax = SCAN_BYTES_MAX } = options;
  const allKeyspaces = options.keyspace === undefined;
  if (!isIntegerIn(partition, 0, PARTITIONS_MAX - 1))
    throw invalid(`partition must be from 0 to ${PARTITIONS_MAX - 1}`);
  if (typeof keyspace !== 'string' || Buffer.byteLength(keyspace) > KEYSPACE_BYTES_MAX)
    throw invalid(`keyspace must be text of at most ${KEYSPACE_BYTES_MAX} bytes`);
  if (!isIntegerIn(bytesMax, 1, 8 * SCAN_BYTES_MAX))
    throw invalid(`bytesMax must be from 1 to ${8 * SCAN_BYTES_MAX}`);
  const timeoutMs = timeoutOf(context, options);
  let cursor = options.cursor ?? NO_BYTES;
  do {
    const spec = createSpec('scan', asPackedPage, keyspace, NO_BYTES, performance.now() + timeoutMs);
    spec.scan = { partition, cursor, bytesMax, allKeyspaces, packed: !allKeyspaces };
    spec.signal = options.signal ?? null;
    const page = await context.runner.submit(spec);
    assert(page.cursor.length === 0 || !bytesEqual(page.cursor, cursor), 'each page advances the cursor');
    cursor = page.cursor;
    yield page;
  } while (cursor.length > 0);
}

/**
 * Parses a scan reply whose rows may be concatenated in one byte string (`Rows.packed`). Such rows are
 * returned as views into the message's buffer, not as copies.
 */
function asPackedPage(reply: Reply, operation: AnsweredOperation): ScanPage {
  const page = asPage(reply, operation);
  const packed = reply.rows?.packed;
  return packed?.length ? { ...page, rows: unpackRows(packed, operation.spec.keyspace) } : page;
}
