/**
 * Encodes and decodes LevelDB's MANIFEST (doc/log_format.md, db/version_edit.cc), which lists a store's tables.
 *
 *   MANIFEST   32 KiB frames of fragments: u32 masked CRC32C of type and bytes | u16 length | u8 type | bytes
 *              One or more fragments form a record. A record is an edit: fields preceded by varint tags.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32c } from '../../common/bytes/crc32c.ts';
import { encodeVarints, maskCrc, VarintReader } from './block.ts';
import { StoreDamage, type StoreFiles } from './files.ts';
import type { IndexSize } from './index-size.ts';

export const CURRENT_NAME = 'CURRENT';

/** The metadata of a table, which is available without reading the table's file. */
export interface TableEntry {
  readonly number: number;
  readonly level: number;
  readonly bytes: number;
  /**
   * The table's first key (`smallest`) and last key (`largest`), each including LevelDB's 8-byte tag
   * (sequence number and type).
   */
  readonly smallest: Buffer;
  readonly largest: Buffer;
  /** Digest of the checksums of the table's data blocks. Absent if the table has never been verified. */
  readonly digest?: number;
  /** Present if the verification has found the table's index to be large. */
  readonly largeIndex?: IndexSize;
}

/** A place in a MANIFEST, with the counters of LevelDB that its records up to there give. */
export interface TablePosition {
  /** The MANIFEST's file number. `end` is the offset just after the last record that has been applied. */
  readonly manifest: number;
  readonly end: number;
  /** LevelDB's current log file number. All writes in lower-numbered logs are in the tables. */
  readonly log: number;
  /**
   * Upper bound on the sequence numbers of the rows in the tables. -1 if the MANIFEST has not recorded one.
   */
  readonly sequence: number;
  /**
   * LevelDB's last sequence number at the end of the latest memtable flush (`flushing`), and at the end of
   * the flush before it (`flushed`). All writes up to `flushed` are in the tables, because a flush includes
   * everything written before the previous flush ended.
   */
  readonly flushing: number;
  readonly flushed: number;
}

/** The live tables at a place in a MANIFEST. */
export interface TableList extends TablePosition {
  readonly tables: readonly TableEntry[];
}

/** A `TableList` whose tables need not be in an array. */
export type ListedTables = TablePosition & { readonly tables: Iterable<TableEntry> };

/** The tables that have changed, by number: the entry of one that was added or moved, and null for one that was removed. */
export type TableChanges = Map<number, TableEntry | null>;

type Mutable<T> = { -readonly [name in keyof T]: T[name] };

/** Handling this many tables holds up the event loop for a few milliseconds. */
const TABLES_PER_TURN = 2_048;
const FRAME_BYTES = 32_768;
const HEADER_BYTES = 7;
const [FULL, FIRST, MIDDLE, LAST] = [1, 2, 3, 4] as const;
const TAG = {
  comparator: 1,
  log: 2,
  nextFile: 3,
  sequence: 4,
  compactPointer: 5,
  removed: 6,
  added: 7,
  prevLog: 9,
} as const;

/**
 * Returns the file name of a table (suffix `ldb`), or of a hard link to it. A `kept` link keeps the table's
 * data on disk even if LevelDB deletes the table. A `damaged` link preserves a corrupt table for manual
 * inspection.
 */
export function tableName({ number }: TableEntry, suffix: 'ldb' | 'kept' | 'damaged' = 'ldb'): string {
  return `${`${number}`.padStart(6, '0')}.${suffix}`;
}

/** Returns the name of a MANIFEST. */
export function manifestName(number: number): string {
  return `MANIFEST-${`${number}`.padStart(6, '0')}`;
}

/** Returns the number of the MANIFEST that CURRENT names. Throws StoreDamage. */
export function decodeCurrent(bytes: Buffer): number {
  const number = /^MANIFEST-(\d+)\n$/.exec(bytes.toString('latin1'))?.[1];
  if (number === undefined) throw new StoreDamage(CURRENT_NAME, 'it does not name a MANIFEST file');
  return Number(number);
}

/** Returns the position before the first record of a MANIFEST. */
export function emptyPosition(manifest: number): TablePosition {
  return { manifest, end: 0, log: 0, sequence: -1, flushing: 0, flushed: 0 };
}

/** Returns the empty table list that precedes the first record of a MANIFEST. */
export function emptyList(manifest: number): TableList {
  return { ...emptyPosition(manifest), tables: [] };
}

/** Calls `visit` for something of each table, and gives the event loop a turn after every few thousand. */
export async function forEachInSlices<T>(items: Iterable<T>, visit: (item: T) => void): Promise<void> {
  let count = 0;
  for (const item of items) {
    visit(item);
    if (++count % TABLES_PER_TURN === 0) await nextTurn();
  }
}

/** Encodes tables with `forEachInSlices`. Resolves with their number, and with a few pieces that have all the bytes. */
export async function encodeEach(
  tables: Iterable<TableEntry>,
  encode: (table: TableEntry) => Buffer,
): Promise<{ pieces: Buffer[]; count: number }> {
  const [pieces, slice]: [Buffer[], Buffer[]] = [[], []];
  let count = 0;
  await forEachInSlices(tables, (table) => {
    slice.push(encode(table));
    if (++count % TABLES_PER_TURN === 0) pieces.push(Buffer.concat(slice.splice(0)));
  });
  return { pieces: [...pieces, Buffer.concat(slice)], count };
}

/** Returns the LevelDB file number in a name, or 0 if it has none. */
export function fileNumberOf(name: string): number {
  return Number(/\d+/.exec(name)?.[0] ?? 0);
}

/** Returns the highest LevelDB file number that occurs in the file names `names` or in the table list. */
export function highestFileNumber(names: Iterable<string>, { log, manifest, tables }: TableList): number {
  const numbers = [...names].map(fileNumberOf);
  return [...numbers, ...tables.map(({ number }) => number)].reduce(
    (a, b) => Math.max(a, b),
    Math.max(log, manifest),
  );
}

/**
 * Durably writes a new MANIFEST that describes the table list, and points the CURRENT file at it. LevelDB
 * must be closed.
 */
export async function installManifest(files: StoreFiles, list: ListedTables): Promise<void> {
  await files.replace(manifestName(list.manifest), await encodeManifest(list));
  await files.replace(CURRENT_NAME, Buffer.from(`${manifestName(list.manifest)}\n`));
}

/**
 * Yields the changes in MANIFEST records, and advances `state` past them. `bytes` starts at offset `state.end`; an
 * incomplete last record is ignored. Throws StoreDamage.
 */
export function* readEdits(
  state: Mutable<TablePosition>,
  bytes: Buffer,
): Generator<[number, TableEntry | null], void> {
  const start = state.end;
  let fragments: Buffer[] = [];
  for (let at = 0; ;) {
    const left = FRAME_BYTES - ((start + at) % FRAME_BYTES);
    if (left < HEADER_BYTES) at += left;
    if (at + HEADER_BYTES > bytes.length || bytes.subarray(at).every((byte) => byte === 0)) break;
    const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4);
    if (end > bytes.length) break;
    if (maskCrc(crc32c(bytes.subarray(at + 6, end))) !== bytes.readUInt32LE(at))
      throw new StoreDamage(manifestName(state.manifest), `the record at ${start + at} fails its checksum`);
    fragments.push(bytes.subarray(at + HEADER_BYTES, end));
    if (bytes[at + 6] === FULL || bytes[at + 6] === LAST) {
      const { log } = state;
      yield* readEdit(state, new VarintReader(Buffer.concat(fragments)));
      if (state.log > log) [state.flushed, state.flushing] = [state.flushing, state.sequence];
      state.end = start + end;
      fragments = [];
    }
    at = end;
  }
}

/**
 * Applies the rest of a MANIFEST to the list of its first records, which may be the empty list. The file grows for as long as LevelDB is open,
 * so it can be too large for one buffer. Rejects with StoreDamage.
 */
export async function readManifest(files: StoreFiles, known: TableList): Promise<TableList> {
  const state = { ...known };
  const tables = new Map(known.tables.map((table) => [table.number, table]));
  let unread: Buffer = Buffer.alloc(0);
  for await (const chunk of files.readChunks(manifestName(known.manifest), known.end)) {
    const bytes = Buffer.concat([unread, chunk]);
    const { end } = state;
    for (const [number, table] of readEdits(state, bytes)) {
      if (table === null) tables.delete(number);
      else tables.set(number, table);
    }
    unread = bytes.subarray(state.end - end);
  }
  return { ...state, tables: [...tables.values()] };
}

function* readEdit(state: Mutable<TablePosition>, edit: VarintReader): ReturnType<typeof readEdits> {
  while (edit.at < edit.bytes.length) {
    const tag = edit.next();
    const first = edit.next();
    switch (tag) {
      case TAG.comparator:
        edit.at += first;
        break;
      case TAG.log:
        state.log = first;
        break;
      case TAG.sequence:
        state.sequence = first;
        break;
      case TAG.compactPointer:
        edit.lengthPrefixed();
        break;
      case TAG.removed:
        yield [edit.next(), null];
        break;
      case TAG.added: {
        const [number, bytes] = [edit.next(), edit.next()];
        const [smallest, largest] = [edit.lengthPrefixed(), edit.lengthPrefixed()];
        yield [number, { level: first, number, bytes, smallest, largest }];
        break;
      }
      case TAG.nextFile:
      case TAG.prevLog:
        break;
      default:
        throw new StoreDamage(manifestName(state.manifest), `a record has the unknown tag ${tag}`);
    }
  }
}

/** Encodes a table list as a MANIFEST. The MANIFEST's number must be the highest file number in the store. */
async function encodeManifest({ manifest, log, sequence, tables }: ListedTables): Promise<Buffer> {
  const lengthPrefixed = (bytes: Buffer): Buffer[] => [encodeVarints(bytes.length), bytes];
  const { pieces } = await encodeEach(tables, ({ level, number, bytes, smallest, largest }) =>
    Buffer.concat([
      encodeVarints(TAG.added, level, number, bytes),
      ...lengthPrefixed(smallest),
      ...lengthPrefixed(largest),
    ]),
  );
  const counters = encodeVarints(TAG.log, log, TAG.nextFile, manifest + 1, TAG.sequence, sequence);
  const edit = Buffer.concat([counters, ...pieces]);
  const frames: Buffer[] = [];
  const payloadBytesMax = FRAME_BYTES - HEADER_BYTES;
  for (let at = 0; at < edit.length; at += payloadBytesMax) {
    const frame = Buffer.concat([Buffer.alloc(HEADER_BYTES), edit.subarray(at, at + payloadBytesMax)]);
    const [first, later] = at + payloadBytesMax >= edit.length ? [FULL, LAST] : [FIRST, MIDDLE];
    frame.writeUInt16LE(frame.length - HEADER_BYTES, 4);
    frame[6] = at === 0 ? first : later;
    frame.writeUInt32LE(maskCrc(crc32c(frame.subarray(6))), 0);
    frames.push(frame);
  }
  return Buffer.concat(frames);
}
