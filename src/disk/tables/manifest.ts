/**
 * Encodes and decodes the two files that list a store's tables: LevelDB's MANIFEST (doc/log_format.md,
 * db/version_edit.cc), and Ringkeep's CHECKED, which lists the tables that were last verified as intact.
 *
 *   MANIFEST   32 KiB frames of fragments: u32 masked CRC32C of type and bytes | u16 length | u8 type | bytes
 *              One or more fragments form a record. A record is an edit: fields preceded by varint tags.
 *   CHECKED    u32 CRC32C of the rest | msgpack `CheckedList`
 */
import { Packr } from 'msgpackr';
import { crc32c } from '../../common/crc32c.ts';
import { encodeVarints, maskCrc, VarintReader } from './block.ts';
import { StoreDamage, type StoreFiles } from './files.ts';

export const CHECKED_NAME = 'CHECKED';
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
}

/**
 * The set of live tables, and LevelDB's counters, that result from applying a MANIFEST's records up to a
 * given offset.
 */
export interface TableList {
  /** The MANIFEST's file number. `end` is the offset just after the last record included in this list. */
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
  readonly tables: readonly TableEntry[];
}

/**
 * The contents of the CHECKED file, in which Ringkeep lists the tables whose checksums it has last verified.
 */
export interface CheckedList extends TableList {
  /**
   * The damaged table and its problem, if damage was found while the store was open. Any file that LevelDB
   * has produced since this list was written may derive from that table, and cannot be trusted.
   */
  readonly met?: { readonly file: string; readonly problem: string };
  /**
   * Set if every key's newest version is known to be in the first table that a get searches for it. This
   * holds for builds that never open a LevelDB snapshot (see src/node/store/version-order.ts). The flag is
   * valid only for the MANIFEST whose number is in this list, because an earlier build that opens the store
   * either drops the flag or begins another MANIFEST.
   */
  readonly ordered?: true;
  /**
   * Key ranges whose rows were removed from the store because of damage. They stay in this list until the
   * node has durably recorded the loss for the affected replicas.
   */
  readonly lost: readonly { readonly from: Uint8Array; readonly to: Uint8Array }[];
}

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
const packr = new Packr({ useRecords: false, copyBuffers: true, moreTypes: false });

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

/** Returns the empty table list that precedes the first record of a MANIFEST. */
export function emptyList(manifest: number): TableList {
  return { manifest, end: 0, log: 0, sequence: -1, flushing: 0, flushed: 0, tables: [] };
}

/** Returns the highest LevelDB file number that occurs in the file names `names` or in the table list. */
export function highestFileNumber(names: Iterable<string>, { log, manifest, tables }: TableList): number {
  const numbers = [...names].map((name) => Number(/\d+/.exec(name)?.[0] ?? 0));
  return [...numbers, ...tables.map(({ number }) => number)].reduce(
    (a, b) => Math.max(a, b),
    Math.max(log, manifest),
  );
}

/**
 * Durably writes a new MANIFEST that describes the table list, and points the CURRENT file at it. LevelDB
 * must be closed.
 */
export async function installManifest(files: StoreFiles, list: TableList): Promise<void> {
  await files.replace(manifestName(list.manifest), encodeManifest(list));
  await files.replace(CURRENT_NAME, Buffer.from(`${manifestName(list.manifest)}\n`));
}

/**
 * Applies MANIFEST records to a table list and returns the new list. `bytes` starts at offset `list.end`; an
 * incomplete last record is ignored. Throws StoreDamage.
 */
export function applyManifestRecords(list: TableList, bytes: Buffer): TableList {
  const state = { ...list, tables: new Map(list.tables.map((table) => [table.number, table])) };
  let fragments: Buffer[] = [];
  for (let at = 0; ; ) {
    const left = FRAME_BYTES - ((list.end + at) % FRAME_BYTES);
    if (left < HEADER_BYTES) at += left;
    if (at + HEADER_BYTES > bytes.length || bytes.subarray(at).every((byte) => byte === 0)) break;
    const end = at + HEADER_BYTES + bytes.readUInt16LE(at + 4);
    if (end > bytes.length) break;
    if (maskCrc(crc32c(bytes.subarray(at + 6, end))) !== bytes.readUInt32LE(at))
      throw new StoreDamage(manifestName(list.manifest), `the record at ${list.end + at} fails its checksum`);
    fragments.push(bytes.subarray(at + HEADER_BYTES, end));
    if (bytes[at + 6] === FULL || bytes[at + 6] === LAST) {
      const { log } = state;
      applyEdit(state, new VarintReader(Buffer.concat(fragments)));
      if (state.log > log) [state.flushed, state.flushing] = [state.flushing, state.sequence];
      state.end = list.end + end;
      fragments = [];
    }
    at = end;
  }
  return { ...state, tables: [...state.tables.values()] };
}

/**
 * Applies the rest of a MANIFEST to the list of its first records, which may be the empty list. The file grows for as long as LevelDB is open,
 * so it can be too large for one buffer. Rejects with StoreDamage.
 */
export async function readManifest(files: StoreFiles, known: TableList): Promise<TableList> {
  let list = known;
  let unread: Buffer = Buffer.alloc(0);
  for await (const chunk of files.readChunks(manifestName(known.manifest), known.end)) {
    const bytes = Buffer.concat([unread, chunk]);
    const { end } = list;
    list = applyManifestRecords(list, bytes);
    unread = bytes.subarray(list.end - end);
  }
  return list;
}

function applyEdit(
  state: { manifest: number; log: number; sequence: number; tables: Map<number, TableEntry> },
  edit: VarintReader,
): void {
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
        state.tables.delete(edit.next());
        break;
      case TAG.added: {
        const table = { level: first, number: edit.next(), bytes: edit.next() };
        state.tables.set(table.number, {
          ...table,
          smallest: edit.lengthPrefixed(),
          largest: edit.lengthPrefixed(),
        });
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
function encodeManifest({ manifest, log, sequence, tables }: TableList): Buffer {
  const lengthPrefixed = (bytes: Buffer): Buffer[] => [encodeVarints(bytes.length), bytes];
  const edit = Buffer.concat([
    encodeVarints(TAG.log, log, TAG.nextFile, manifest + 1, TAG.sequence, sequence),
    ...tables.flatMap(({ level, number, bytes, smallest, largest }) => [
      encodeVarints(TAG.added, level, number, bytes),
      ...lengthPrefixed(smallest),
      ...lengthPrefixed(largest),
    ]),
  ]);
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

/** Encodes the contents of the CHECKED file, which lists the tables that were last verified as intact. */
export function encodeChecked(checked: CheckedList): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(4), packr.pack(checked)]);
  bytes.writeUInt32LE(crc32c(bytes.subarray(4)), 0);
  return bytes;
}

/**
 * Decodes the CHECKED file, which lists the tables that were last verified as intact. Throws StoreDamage if
 * it fails its checksum.
 */
export function decodeChecked(bytes: Buffer): CheckedList {
  if (bytes.length <= 4 || crc32c(bytes.subarray(4)) !== bytes.readUInt32LE(0))
    throw new StoreDamage(CHECKED_NAME, 'it fails its checksum');
  return packr.unpack(bytes.subarray(4)) as CheckedList;
}
