/**
 * The two lists of a store's tables, as bytes: LevelDB's MANIFEST (doc/log_format.md, db/version_edit.cc), and our own, CHECKED,
 * of the last tables that were found whole.
 *
 *   MANIFEST   frames of 32 KiB, of fragments: u32 masked CRC32C of type and bytes | u16 length | u8 type | bytes
 *              a record, of one fragment or several, is an edit: fields behind varint tags
 *   CHECKED    u32 CRC32C of the rest | msgpack `Checked`
 */
import { Packr } from 'msgpackr';
import { crc32c } from '../crc32c.ts';
import { encodeVarints, maskCrc, VarintReader } from './block.ts';
import { StoreDamage, type StoreFiles } from './files.ts';

export const CHECKED_NAME = 'CHECKED';
export const CURRENT_NAME = 'CURRENT';

/** What is known of a table without reading it. */
export interface TableEntry {
  readonly number: number;
  readonly level: number;
  readonly bytes: number;
  /** Its first and last key, with their tags. */
  readonly smallest: Buffer;
  readonly largest: Buffer;
  /** Of the checksums of its blocks of rows; absent: it was never checked. */
  readonly digest?: number;
}

/** What a MANIFEST says, up to a place in it. */
export interface TableList {
  /** Its number, and the end of the last record that counts. */
  readonly manifest: number;
  readonly end: number;
  /** What was written to LevelDB's logs below this one is in the tables. */
  readonly log: number;
  /** No row in them has a higher one; -1: not told. */
  readonly sequence: number;
  /** `sequence` when the last flush ended, and the one before: a flush has all that was written when the one before it ended. */
  readonly flushing: number;
  readonly flushed: number;
  readonly tables: readonly TableEntry[];
}

/** What CHECKED holds. */
export interface CheckedList extends TableList {
  /** A table was found damaged while the store was open: nothing that LevelDB has made since this list counts. */
  readonly met?: { readonly file: string; readonly problem: string };
  /**
   * Set by builds that take no LevelDB snapshot: every key's newest version is in the first table that a get searches.
   * It vouches only for the MANIFEST that this list names. Earlier builds drop the field or begin another MANIFEST.
   */
  readonly ordered?: true;
  /** Where rows were cut out, as long as the replicas may not know it. */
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

/** Returns the name of a table's file, or of a link that keeps it: while it is read, or for a person to look at. */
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
  if (number === undefined) throw new StoreDamage(CURRENT_NAME, 'it names no manifest');
  return Number(number);
}

/** Returns the list at the start of a MANIFEST. */
export function emptyList(manifest: number): TableList {
  return { manifest, end: 0, log: 0, sequence: -1, flushing: 0, flushed: 0, tables: [] };
}

/** Returns the highest file number among the names in a store's directory and in its list. */
export function highestFileNumber(names: Iterable<string>, { log, manifest, tables }: TableList): number {
  const numbers = [...names].map((name) => Number(/\d+/.exec(name)?.[0] ?? 0));
  return [...numbers, ...tables.map(({ number }) => number)].reduce(
    (a, b) => Math.max(a, b),
    Math.max(log, manifest),
  );
}

/** Writes a new MANIFEST for a list, and makes it the current one, durably. LevelDB must be closed. */
export async function installManifest(files: StoreFiles, list: TableList): Promise<void> {
  await files.replace(manifestName(list.manifest), encodeManifest(list));
  await files.replace(CURRENT_NAME, Buffer.from(`${manifestName(list.manifest)}\n`));
}

/** Returns a list with the records in `bytes`, which follow its end; the last one may be unfinished. Throws StoreDamage. */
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

/** Reads a whole MANIFEST. It grows for as long as LevelDB is open, so it can exceed what fits into a buffer. Rejects with StoreDamage. */
export async function readManifest(files: StoreFiles, number: number): Promise<TableList> {
  let list = emptyList(number);
  let unread: Buffer = Buffer.alloc(0);
  for await (const chunk of files.readChunks(manifestName(number))) {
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

/** Returns a MANIFEST that says what a list does. Its own number is the highest of all files. */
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

/** Returns the bytes of CHECKED. */
export function encodeChecked(checked: CheckedList): Buffer {
  const bytes = Buffer.concat([Buffer.alloc(4), packr.pack(checked)]);
  bytes.writeUInt32LE(crc32c(bytes.subarray(4)), 0);
  return bytes;
}

/** Decodes CHECKED. Throws StoreDamage. */
export function decodeChecked(bytes: Buffer): CheckedList {
  if (bytes.length <= 4 || crc32c(bytes.subarray(4)) !== bytes.readUInt32LE(0))
    throw new StoreDamage(CHECKED_NAME, 'it fails its checksum');
  return packr.unpack(bytes.subarray(4)) as CheckedList;
}
