/**
 * Scans a shared keyspace. It joins the regions' pages of one partition into one page, and leaves the order of the partitions,
 * their splits and the limit to the ordinary scan.
 * INVARIANT: the pages that are joined are read in one transaction. Even a list of the keys could otherwise miss one whose new row
 * arrives after the first read, and whose old row is cleaned away before the second.
 */
import { NO_BYTES, ownCopy, toLatin1 } from '../../common/bytes/bytes.ts';
import { REGION_PREFIX } from '../../common/keyspaces/managed-keyspaces.ts';
import { keyspaceStart } from '../../wire/protocol/index.ts';
import {
  checkOptionNames,
  invalid,
  type Key,
  type OperationSpec,
  type ScanPage,
  type ScanRow,
} from '../calls/index.ts';
import { type PageQuery, type ScanOptions, scanMapped, scanQuery, withPageReader } from '../scans/index.ts';
import { type SharedConflict, toConflict } from './conflicts.ts';
import { distinctRows, type ScannedSharedEntry, toEntry } from './entries.ts';
import { callerKey, encodeSharedKey, type SharedContext, storedRange } from './layout.ts';
import { decodeRow, type SharedRow } from './rows.ts';
import type { PageSource } from './store.ts';

/** Options of a list of recorded conflicts. */
export interface SharedConflictOptions extends Pick<ScanOptions, 'limit' | 'timeoutMs' | 'signal'> {
  /** Continues after the record that has this `cursor`. */
  readonly after?: string | undefined;
}

/** Runs the reads of one page in a transaction. */
export type PageTransaction = (read: (source: PageSource) => Promise<ScanPage>) => Promise<ScanPage>;

/** Returns the one row that stands for the rows of a key, which are given by region, or null to omit the key. */
type Join<J extends ScanRow> = (rows: readonly [string, ScanRow][], now: number) => J | null;

/** A scan with a small limit still passes this many deleted keys in one request. */
const PAGE_ROWS_MIN = 32;
const CONFLICT_NAMES: ReadonlySet<string> = new Set(['after', 'limit', 'timeoutMs', 'signal']);

/** Reads a joined page. Its cursor has no keyspace: it is the key at which the shortest of the regions' pages ends. */
async function readJoined(
  { regions, runner, now }: PageSource,
  spec: OperationSpec<ScanPage>,
  join: Join<ScanRow>,
): Promise<ScanPage> {
  const { cursor: start, reverse, rowsMax = 0 } = spec.scan!;
  const pages = await regions.readEach((keyspace) => {
    const cursor = start.length === 0 ? start : Buffer.concat([keyspaceStart(keyspace), start]);
    return runner.submit({
      ...spec,
      keyspace,
      scan: { ...spec.scan!, cursor, rowsMax: Math.max(rowsMax, PAGE_ROWS_MIN) },
    });
  });
  const inOrder = (a: Uint8Array, b: Uint8Array): number => (reverse ? -1 : 1) * Buffer.compare(a, b);
  const [end] = [...pages]
    .filter(([, { cursor }]) => cursor.length > 0)
    .map(([region, { cursor }]) => cursor.subarray(keyspaceStart(REGION_PREFIX + region).length))
    .sort(inOrder);
  const isInAllPages = ({ key }: ScanRow): boolean =>
    end === undefined || (reverse ? inOrder(key, end) <= 0 : inOrder(key, end) < 0);
  const byKey = new Map<string, [string, ScanRow][]>();
  for (const [region, page] of pages)
    for (const row of page.rows.filter(isInAllPages)) {
      const name = toLatin1(row.key);
      byKey.getOrInsert(name, []).push([region, row]);
    }
  const rows = [...byKey.values()]
    .flatMap((each) => join(each, now) ?? [])
    .sort((a, b) => inOrder(a.key, b.key));
  return { rows, cursor: end ?? NO_BYTES, index: 0, count: 0, view: '' };
}

function scanJoined<J extends ScanRow, R>(
  context: SharedContext,
  query: PageQuery,
  transact: PageTransaction,
  join: Join<J>,
  convert: (row: J) => R,
): AsyncGenerator<R, void, undefined> {
  const joined = withPageReader(context, (spec) => transact((source) => readJoined(source, spec, join)));
  return scanMapped(joined, query, (row) => convert(row as J));
}

const joinValues: Join<ScanRow & { readonly values: SharedRow[] }> = (rows, now) => {
  const values = distinctRows(
    rows.map(([region, row]) => decodeRow(region, row)),
    now,
  );
  return values.length === 0 ? null : { ...rows[0]![1], values };
};

/** Checks the arguments of a scan at once, and yields its entries in key order. */
export function scanEntries<T>(
  context: SharedContext,
  prefix: Key,
  options: ScanOptions,
  transact: PageTransaction,
): AsyncGenerator<ScannedSharedEntry<T>, void, undefined> {
  const query = scanQuery(context, storedRange(context, 'value', prefix, options), 'SCAN_ROWS', options);
  for (const bound of [options.gt, options.gte, options.lt, options.lte])
    if (bound !== undefined) encodeSharedKey(bound);
  return scanJoined(context, query, transact, joinValues, ({ key, values }) => {
    const keyBytes = ownCopy(callerKey(context, key));
    return { key: keyBytes.toString(), keyBytes, ...toEntry<T>(context, values)! };
  });
}

const lastRecord: Join<ScanRow> = (rows) =>
  rows.map(([, row]) => row).reduce((a, b) => (b.expiresAt > a.expiresAt ? b : a));

/** Checks the arguments at once, and yields the conflicts that any region has recorded. */
export function scanConflicts<T>(
  context: SharedContext,
  prefix: Key,
  options: SharedConflictOptions,
  transact: PageTransaction,
): AsyncGenerator<SharedConflict<T>, void, undefined> {
  checkOptionNames('conflicts', options, CONFLICT_NAMES);
  const { after, ...others } = options;
  const gt = typeof after === 'string' ? Buffer.from(after, 'base64url') : undefined;
  if (after !== undefined && !gt?.includes(0)) throw invalid('after must be the `cursor` of a conflict');
  const query = scanQuery(context, storedRange(context, 'conflict', prefix, { gt }), 'SCAN_ROWS', others);
  return scanJoined(context, query, transact, lastRecord, (record) => toConflict<T>(context, record));
}
