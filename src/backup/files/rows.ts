/** Reads the layers of an image, and merges sorted rows and changes into the rows that they leave. */
import { NO_BYTES } from '../../common/bytes/bytes.ts';
import { CODEC_COUNTER, parseCounter } from '../../common/text/text.ts';
import {
  type BackupRow,
  backupRowBytes,
  splitBackupRows,
  unpackBackupRows,
} from '../../wire/protocol/index.ts';
import { DamagedFileError } from './envelope.ts';
import type { Chunk } from './manifest.ts';
import { orDamage, type Repository } from './repository.ts';
import { fetchFile } from './unreadable.ts';

/** The most rows in a batch of a layer. Decoded, the small rows of a whole chunk would take eight times its size. */
const BATCH_ROWS_MAX = 1_024;
/** The memory of a row's objects, beyond its encoded size. */
const ROW_OVERHEAD_BYTES = 200;

/** Rows in batches, sorted by name. Changes of the same name are in their order, and may span batches. */
export type RowSource = AsyncIterator<readonly BackupRow[]>;

/** Returns the memory that a decoded row takes, in bytes. */
export function memoryOfRow(row: BackupRow): number {
  return backupRowBytes(row) + ROW_OVERHEAD_BYTES;
}

/** Returns the row that deletes a key. */
export function deletionOf(name: string): BackupRow {
  return { kind: 'delete', name, codec: 0, value: NO_BYTES, fingerprint: 0, version: 0, expiresAt: 0 };
}

/** Yields rows in batches of the size that a layer's have. */
export function* inBatches(rows: readonly BackupRow[]): Generator<BackupRow[]> {
  for (let at = 0; at < rows.length; at += BATCH_ROWS_MAX) yield rows.slice(at, at + BATCH_ROWS_MAX);
}

/**
 * Yields the rows of a layer's chunks from their `file`. It throws `DamagedFileError`, or passes the error to
 * `onDamage` and goes on.
 */
export async function* readLayer(
  repository: Repository,
  chunks: readonly Chunk[],
  file: 'rows' | 'keys',
  onDamage?: (error: DamagedFileError, chunk: Chunk) => void,
): AsyncGenerator<readonly BackupRow[]> {
  for (const chunk of chunks) {
    const pieces = await orDamage(readPieces(repository, chunk[file].name));
    if (!(pieces instanceof DamagedFileError)) for (const piece of pieces) yield unpackBackupRows(piece);
    else if (onDamage === undefined) throw pieces;
    else onDamage(pieces, chunk);
  }
}

async function readPieces(repository: Repository, name: string): Promise<Uint8Array[]> {
  const stored = await fetchFile(repository.target, name);
  return repository.open(name, stored, (content) => splitBackupRows(content, BATCH_ROWS_MAX));
}

/** Returns a key's row after a change, or null if the key is then absent. */
function applyChange(before: BackupRow | null, change: BackupRow): BackupRow | null {
  switch (change.kind) {
    case 'delete':
      return null;
    case 'touch':
      return before && { ...before, version: change.version, expiresAt: change.expiresAt };
    case 'add': {
      if (before !== null && before.codec !== CODEC_COUNTER) return before;
      const sum = (before === null ? 0n : parseCounter(before.value)!) + parseCounter(change.value)!;
      return { ...(before ?? change), kind: 'put', value: Buffer.from(String(sum)) };
    }
    default:
      return change;
  }
}

/** Returns one put, delete or touch that has the effect of two consecutive ones, and the version and fingerprint of the later. */
function combineChanges(before: BackupRow, change: BackupRow): BackupRow {
  if (change.kind !== 'touch') return change;
  const { version, fingerprint, expiresAt } = change;
  return { ...before, version, fingerprint, expiresAt };
}

/** Orders rows by name. */
export function byName(a: BackupRow, b: BackupRow): number {
  return a.name < b.name ? -1 : Number(a.name > b.name);
}

interface Cursor {
  readonly source: RowSource;
  rows: readonly BackupRow[];
  at: number;
}

/** Reads until the cursor has a row, or its source ends. */
async function refill(cursor: Cursor): Promise<void> {
  while (cursor.at === cursor.rows.length) {
    const next = await cursor.source.next();
    if (next.done) return;
    cursor.rows = next.value;
    cursor.at = 0;
  }
}

/** Yields all rows of the sources, sorted by name and then by age. It holds one batch of each source in memory. */
async function* interleave(sources: readonly RowSource[]): AsyncGenerator<BackupRow[]> {
  let cursors: Cursor[] = sources.map((source) => ({ source, rows: [], at: 0 }));
  for (;;) {
    await Promise.all(cursors.filter(({ at, rows }) => at === rows.length).map(refill));
    cursors = cursors.filter(({ at, rows }) => at < rows.length);
    if (cursors.length === 0) return;
    const bound = cursors.map(({ rows }) => rows.at(-1)!).sort(byName)[0]!.name;
    const changes: BackupRow[] = [];
    // The next batch of a source that ends at the bound may have more changes of that name. Those of later sources wait for them.
    let mayTakeBound = true;
    for (const cursor of cursors) {
      const { rows } = cursor;
      for (; cursor.at < rows.length; cursor.at++) {
        const row = rows[cursor.at]!;
        if (mayTakeBound ? row.name > bound : row.name >= bound) break;
        changes.push(row);
      }
      mayTakeBound &&= cursor.at < rows.length;
    }
    // The sort is stable, and merges the sorted runs in almost linear time.
    yield cursors.length > 1 ? changes.sort(byName) : changes;
  }
}

/** Yields the keys that exist after applying the sources in order, the oldest first. It holds one batch of each source in memory. */
export async function* mergeRows(sources: readonly RowSource[]): AsyncGenerator<BackupRow[]> {
  // The row of the latest name is held back, because the next batch may change it.
  let row: BackupRow | null = null;
  for await (const changes of interleave(sources)) {
    const merged: BackupRow[] = [];
    for (const change of changes) {
      if (row !== null && row.name !== change.name) {
        merged.push(row);
        row = null;
      }
      row = applyChange(row, change);
    }
    if (merged.length > 0) yield merged;
  }
  if (row !== null) yield [row];
}

/**
 * Works like `mergeRows`, but yields puts, deletes and touches, which can be applied to older rows. It combines the consecutive
 * changes of a name that `isIncluded` accepts into one, and leaves the others as they are.
 */
export async function* collapseChanges(
  sources: readonly RowSource[],
  isIncluded: (change: BackupRow) => boolean = () => true,
): AsyncGenerator<BackupRow[]> {
  let last: BackupRow | null = null;
  for await (const changes of interleave(sources)) {
    const collapsed: BackupRow[] = [];
    for (const change of changes) {
      if (last?.name === change.name && isIncluded(last) && isIncluded(change)) {
        last = combineChanges(last, change);
        continue;
      }
      if (last !== null) collapsed.push(last);
      last = change;
    }
    if (collapsed.length > 0) yield collapsed;
  }
  if (last !== null) yield [last];
}
