/**
 * Lists keys a page at a time, and groups those that share the text up to the next `:` or `/` into folders.
 * INVARIANT: a page takes a few scans at most, however many keys its folders hold, because a scan jumps past a folder.
 */
import type { ListedKey, ScanPage, ScanStart } from '../../api/ranges.ts';
import type { Bytes } from '../../text/bytes.ts';

export const ROWS_PER_PAGE = 50;
export const FIRST_PAGE: ScanStart = { bound: 'gte', key: new Uint8Array() };
const SCANS_PER_PAGE = 6;
const SEPARATORS = [0x2f, 0x3a];

/** A key, or a folder whose `key` is the prefix of its keys. */
export interface Row extends ListedKey {
  readonly isFolder: boolean;
}

export interface Listing {
  readonly rows: readonly Row[];
  /** Where the next page begins. Null after the last page. */
  readonly next: ScanStart | null;
}

function folderOf(key: Bytes, prefixLength: number): Bytes | null {
  const at = key.findIndex((byte, index) => index >= prefixLength && SEPARATORS.includes(byte));
  return at < 0 ? null : key.slice(0, at + 1);
}

/**
 * Returns where to continue after a row. The bound is never longer than the row's key, which may have the maximum size.
 * A folder ends in a separator, so incrementing its last byte cannot overflow.
 */
function startAfter({ key, isFolder }: Row): ScanStart {
  return isFolder ? { bound: 'gte', key: key.with(-1, key.at(-1)! + 1) } : { bound: 'gt', key };
}

/** A key that is known to be alone in its folder is listed itself, which saves a click. */
function group({ keys, hasMore }: ScanPage, prefixLength: number): Row[] {
  const folders = keys.map(({ key }) => folderOf(key, prefixLength));
  const names = folders.map((folder) => folder?.join());
  return keys.flatMap((entry, index): Row[] => {
    const folder = folders[index];
    if (folder && names[index - 1] === names[index]) return [];
    const hasSiblings = index === keys.length - 1 ? hasMore : names[index + 1] === names[index];
    return [
      folder && hasSiblings
        ? { key: folder, expiresAt: null, isFolder: true }
        : { ...entry, isFolder: false },
    ];
  });
}

/**
 * Returns the page that begins at `start`. With a null `prefixLength`, keys are not grouped. Each scan asks every
 * partition, so `goOn` first gets the rows so far, and can end the page early.
 */
export async function listPage(
  scan: (from: ScanStart) => Promise<ScanPage>,
  start: ScanStart,
  prefixLength: number | null,
  goOn: (rows: readonly Row[]) => boolean = () => true,
): Promise<Listing> {
  const rows: Row[] = [];
  let next: ScanStart | null = start;
  for (let scans = 0; next !== null && rows.length < ROWS_PER_PAGE && scans < SCANS_PER_PAGE; scans++) {
    if (rows.length > 0 && !goOn([...rows])) break;
    const page = await scan(next);
    const found = group(page, prefixLength ?? Infinity);
    const taken = found.slice(0, ROWS_PER_PAGE - rows.length);
    rows.push(...taken);
    next = page.hasMore || taken.length < found.length ? startAfter(rows.at(-1)!) : null;
  }
  return { rows, next };
}

/** Returns the prefix of the folder that contains the folder or key `prefix`. */
export function parentOf(prefix: Bytes): Bytes {
  return prefix.slice(0, prefix.slice(0, -1).findLastIndex((byte) => SEPARATORS.includes(byte)) + 1);
}
