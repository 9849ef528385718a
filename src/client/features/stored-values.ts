/**
 * Gets, scans, watches and pages that hand out values as they are stored, for the command line: decoding rounds the numbers of JSON. Otherwise
 * they are those of a keyspace.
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

/** Bytes with the tag of their codec. */
export type Stored = Pick<StoredEntry, 'codec' | 'value'>;

/** Reads a key. */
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

/** What to read. */
export interface PageOptions {
  /** Its number, from 0. */
  readonly partition: number;
  /** Only this keyspace; all of them if left out. Empty: the default one. */
  readonly keyspace?: string;
  /** Where to start: the cursor of an earlier page; from the beginning if left out. */
  readonly cursor?: Uint8Array;
  /** Bytes of one page, about; default 1 MiB. */
  readonly bytesMax?: number;
  /** Time of one page, in ms. */
  readonly timeoutMs?: number;
  /** Ends the wait for a page with CANCELLED. */
  readonly signal?: AbortSignal;
}

const PAGE_NAMES = new Set(['partition', 'keyspace', 'cursor', 'bytesMax', 'timeoutMs', 'signal']);

/**
 * Yields the pages of one partition in key order, for export. Each is one linearizable read with retries of its own; the cursor carries on
 * across leaders. Rejects as a read does; then no page was left out.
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
    assert(page.cursor.length === 0 || !bytesEqual(page.cursor, cursor), 'a page moves its cursor on');
    cursor = page.cursor;
    yield page;
  } while (cursor.length > 0);
}

/** Packed rows share the memory of their message. */
function asPackedPage(reply: Reply, operation: AnsweredOperation): ScanPage {
  const page = asPage(reply, operation);
  const packed = reply.rows?.packed;
  return packed?.length ? { ...page, rows: unpackRows(packed, operation.spec.keyspace) } : page;
}
