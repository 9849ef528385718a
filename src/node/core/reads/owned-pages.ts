/**
 * Reads pages from a view without the keys that a split has moved, which stay in the store until they are purged.
 * INVARIANT: a page takes a bounded number of store reads. It can therefore be empty although its range has further rows.
 */
import { keyAfter } from '../../../common/bytes.ts';
import { SCAN_BYTES_MAX, SCAN_ROWS_MAX } from '../../../common/limits.ts';
import type { DiskError } from '../../../disk/disk.ts';
import type { Page, PageRange, StoreRow } from '../../store/index.ts';
import { isMovedRow } from '../state/index.ts';
import type { StateView } from './read-views.ts';

/**
 * The sizes of the further reads while a page has found only moved keys, as shares of the largest page. Most runs of such
 * keys are short, but all keys with one hash tag move together.
 */
const FURTHER_READS = [1 / 256, 1 / 16, 1];

/** A page of the rows that a state owns. */
export interface OwnedPage extends Page {
  /** The last store key that the page covers, if that is not the key of its last row. */
  readonly lastKey?: Uint8Array | undefined;
}

/** Returns the owned rows of a page, within the limits of `range`. */
function selectOwned({ replica, ownership }: StateView, page: Page, range: PageRange): OwnedPage {
  const rows: StoreRow[] = [];
  let bytes = 0;
  for (const row of page.rows) {
    if (isMovedRow(replica.partition, ownership, row.key)) continue;
    if (rows.length === range.rowsMax || bytes >= range.bytesMax) return { rows, more: true };
    rows.push(row);
    bytes += row.key.length + row.value.length;
  }
  return { rows, more: page.more, lastKey: page.rows.at(-1)?.key };
}

/** Reads one page of the rows that the state owned when the view was opened. */
export function readOwnedPage(
  state: StateView,
  range: PageRange,
  done: (error: DiskError | null, page?: OwnedPage) => void,
): void {
  const { view, ownership, replica } = state;
  if (ownership.isPurged) return replica.host.store({ kind: 'readView', view, ...range, done });
  const read = (next: PageRange, [share, ...later]: readonly number[]): void => {
    const onPage = (error: DiskError | null, page?: Page): void => {
      if (error !== null || page === undefined) return done(error);
      const owned = selectOwned(state, page, range);
      if (owned.rows.length > 0 || !owned.more || share === undefined) return done(null, owned);
      const rest = range.reverse ? { to: owned.lastKey! } : { from: keyAfter(owned.lastKey!) };
      const limits = { rowsMax: Math.ceil(SCAN_ROWS_MAX * share), bytesMax: SCAN_BYTES_MAX * share };
      read({ ...range, ...rest, ...limits }, later);
    };
    replica.host.store({ kind: 'readView', view, ...next, lastOnly: false, done: onPage });
  };
  read(range, FURTHER_READS);
}
