/**
 * Encodes the rows and log entries that nodes send to a backup. Backup files contain the same bytes, so this is
 * also a stored format (docs/internals/backup.md). Integers are little-endian.
 *
 *   row     u8 kind | u8 codec | u16 name length | u32 value length | u32 fingerprint | u64 version
 *           | u64 expires at | name | value
 *   name    u8 keyspace length | keyspace | key
 *   entry   u8 kind | u16 number of links | u32 length of the rows | u64 index | u64 timestamp | links | rows
 *   link    u16 partition | u8 writes | u64 index
 */
import { asBuffer, NO_BYTES, readU64, writeU64 } from '../../common/bytes/bytes.ts';

const ROW_HEADER_BYTES = 28;
const ENTRY_HEADER_BYTES = 23;
const REFERENCE_BYTES = 11;
const ROW_KINDS = ['put', 'delete', 'touch', 'add', 'omitted'] as const;
const ENTRY_KINDS = ['write', 'commit', 'finish', 'fold'] as const;

/** The fingerprint of a deletion with which a leader has removed an expired value. Stored backups may lack it. */
export const EXPIRED = 1;
/** The fingerprint of a put that may have acquired a lease. Stored backups may lack it. */
export const ACQUIRED = 2;

/** The content of one key, or a change of it. */
export interface BackupRow {
  /**
   * `touch` sets only `expiresAt`. `add` adds the decimal `value` to a counter. `omitted` is a `put` whose value is
   * left out.
   */
  readonly kind: (typeof ROW_KINDS)[number];
  /** The keyspace and the key as latin1 text, which sorts in the order of a node's store. */
  readonly name: string;
  readonly codec: number;
  readonly value: Uint8Array;
  /** A checksum of the stored row, which tells apart rows of equal version. In a change, 0, `EXPIRED` or `ACQUIRED`. */
  readonly fingerprint: number;
  /** The index of the log entry that wrote the row or made the change. */
  readonly version: number;
  /** In Unix ms. 0 means never. */
  readonly expiresAt: number;
}

/** A reference to an entry in the log of a partition. */
export interface EntryReference {
  readonly partition: number;
  readonly index: number;
  /** For a `prepare` entry: whether its part writes any key. */
  readonly writes: boolean;
}

/** The effects of one log entry. */
export interface BackupEntry {
  /** `fold` writes the total of a counter that stops being salted. */
  readonly kind: (typeof ENTRY_KINDS)[number];
  readonly index: number;
  /** In Unix ms by the leader's clock. */
  readonly timestamp: number;
  /**
   * A `commit` links to the `prepare` entry of each participant. A `finish` links to its own `prepare` entry, and
   * then to the `commit`, whose index is 0 if an operator has settled the transaction.
   */
  readonly links: readonly EntryReference[];
  readonly rows: readonly BackupRow[];
}

/** Returns the encoded size of a row. */
export function backupRowBytes({ name, value }: BackupRow): number {
  return ROW_HEADER_BYTES + name.length + value.length;
}

/** Returns a row without its value. */
export function omitValue(row: BackupRow): BackupRow {
  return row.kind === 'put' ? { ...row, kind: 'omitted', value: NO_BYTES } : row;
}

function packRowsAfter(headerBytes: number, rows: readonly BackupRow[]): Buffer {
  const packed = Buffer.allocUnsafe(rows.reduce((sum, row) => sum + backupRowBytes(row), headerBytes));
  let at = headerBytes;
  for (const { kind, codec, name, value, fingerprint, version, expiresAt } of rows) {
    packed[at] = ROW_KINDS.indexOf(kind);
    packed[at + 1] = codec;
    packed.writeUInt16LE(name.length, at + 2);
    packed.writeUInt32LE(value.length, at + 4);
    packed.writeUInt32LE(fingerprint, at + 8);
    writeU64(packed, at + 12, version);
    writeU64(packed, at + 20, expiresAt);
    at += ROW_HEADER_BYTES;
    at += packed.write(name, at, 'latin1');
    packed.set(value, at);
    at += value.length;
  }
  return packed;
}

/** Encodes rows. */
export function packBackupRows(rows: readonly BackupRow[]): Buffer {
  return packRowsAfter(0, rows);
}

/** Decodes rows, whose values are views on `bytes`. Throws `RangeError` if the bytes are malformed. */
export function unpackBackupRows(bytes: Uint8Array): BackupRow[] {
  const packed = asBuffer(bytes);
  const rows: BackupRow[] = [];
  for (let at = 0; at < packed.length;) {
    const kind = ROW_KINDS[packed[at]!];
    const valueAt = at + ROW_HEADER_BYTES + packed.readUInt16LE(at + 2);
    const end = valueAt + packed.readUInt32LE(at + 4);
    if (kind === undefined || end > packed.length) throw new RangeError('a row is malformed');
    rows.push({
      kind,
      name: packed.toString('latin1', at + ROW_HEADER_BYTES, valueAt),
      codec: packed[at + 1]!,
      value: end === valueAt ? NO_BYTES : packed.subarray(valueAt, end),
      fingerprint: packed.readUInt32LE(at + 8),
      version: readU64(packed, at + 12),
      expiresAt: readU64(packed, at + 20),
    });
    at = end;
  }
  return rows;
}

/**
 * Splits packed rows into pieces of at most `rowsMax` rows, without decoding them. The pieces are views on `bytes`. Throws
 * `RangeError` if the bytes are malformed.
 */
export function splitBackupRows(bytes: Uint8Array, rowsMax: number): Uint8Array[] {
  const packed = asBuffer(bytes);
  const pieces: Uint8Array[] = [];
  for (let start = 0, at = 0, count = 1; at < packed.length; count++) {
    const isKnown = packed[at]! < ROW_KINDS.length;
    at += ROW_HEADER_BYTES + packed.readUInt16LE(at + 2) + packed.readUInt32LE(at + 4);
    if (!isKnown || at > packed.length) throw new RangeError('a row is malformed');
    if (count % rowsMax > 0 && at < packed.length) continue;
    pieces.push(packed.subarray(start, at));
    start = at;
  }
  return pieces;
}

/**
 * Returns a function that finds the kind of the row with a given name among packed rows that are sorted by name. That
 * is much cheaper than decoding them if few are looked up. Throws `RangeError` if the bytes are malformed.
 */
export function indexBackupRows(bytes: Uint8Array): (name: string) => BackupRow['kind'] | undefined {
  const packed = asBuffer(bytes);
  const view = new DataView(packed.buffer, packed.byteOffset, packed.length);
  const starts: number[] = [];
  for (let at = 0; at < packed.length;) {
    starts.push(at);
    const end = at + ROW_HEADER_BYTES + view.getUint16(at + 2, true) + view.getUint32(at + 4, true);
    if (packed[at]! >= ROW_KINDS.length || end > packed.length) throw new RangeError('a row is malformed');
    at = end;
  }
  return (name) => {
    for (let low = 0, high = starts.length; low < high;) {
      const middle = (low + high) >>> 1;
      const at = starts[middle]!;
      const nameAt = at + ROW_HEADER_BYTES;
      const found = packed.toString('latin1', nameAt, nameAt + view.getUint16(at + 2, true));
      if (found === name) return ROW_KINDS[packed[at]!];
      if (found < name) low = middle + 1;
      else high = middle;
    }
    return undefined;
  };
}

/** Encodes an entry. */
export function packBackupEntry({ kind, index, timestamp, links, rows }: BackupEntry): Buffer {
  const rowsAt = ENTRY_HEADER_BYTES + REFERENCE_BYTES * links.length;
  const packed = packRowsAfter(rowsAt, rows);
  packed[0] = ENTRY_KINDS.indexOf(kind);
  packed.writeUInt16LE(links.length, 1);
  packed.writeUInt32LE(packed.length - rowsAt, 3);
  writeU64(packed, 7, index);
  writeU64(packed, 15, timestamp);
  for (const [position, link] of links.entries()) {
    const at = ENTRY_HEADER_BYTES + REFERENCE_BYTES * position;
    packed.writeUInt16LE(link.partition, at);
    packed[at + 2] = Number(link.writes);
    writeU64(packed, at + 3, link.index);
  }
  return packed;
}

/** Returns whether a row of these well-formed entries has a name that begins with 0xff, as that of no key does. */
export function hasInternalRows(entries: Uint8Array): boolean {
  const packed = asBuffer(entries);
  for (let at = 0; at < packed.length;) {
    const rowsBytes = packed.readUInt32LE(at + 3);
    at += ENTRY_HEADER_BYTES + REFERENCE_BYTES * packed.readUInt16LE(at + 1);
    for (const end = at + rowsBytes; at < end;) {
      if (packed[at + ROW_HEADER_BYTES] === 0xff) return true;
      at += ROW_HEADER_BYTES + packed.readUInt16LE(at + 2) + packed.readUInt32LE(at + 4);
    }
  }
  return false;
}

/** Decodes consecutive entries. Throws `RangeError` if the bytes are malformed. */
export function* unpackBackupEntries(bytes: Uint8Array): Generator<BackupEntry> {
  const packed = asBuffer(bytes);
  for (let at = 0; at < packed.length;) {
    const kind = ENTRY_KINDS[packed[at]!];
    const rowsAt = at + ENTRY_HEADER_BYTES + REFERENCE_BYTES * packed.readUInt16LE(at + 1);
    const end = rowsAt + packed.readUInt32LE(at + 3);
    if (kind === undefined || end > packed.length) throw new RangeError('an entry is malformed');
    const links: EntryReference[] = [];
    for (let link = at + ENTRY_HEADER_BYTES; link < rowsAt; link += REFERENCE_BYTES)
      links.push({
        partition: packed.readUInt16LE(link),
        writes: packed[link + 2] === 1,
        index: readU64(packed, link + 3),
      });
    const rows = unpackBackupRows(packed.subarray(rowsAt, end));
    yield { kind, index: readU64(packed, at + 7), timestamp: readU64(packed, at + 15), links, rows };
    at = end;
  }
}
