/**
 * Implements a node's `Store` in memory. As with the LevelDB store, writes that were not synced are lost when
 * the store is reopened.
 */
import { createRequire } from 'node:module';
import { detachFields, toLatin1 } from '../common/bytes/bytes.ts';
import { RowBatch } from '../common/bytes/row-batch.ts';
import type { Callback } from '../disk/disk.ts';
import {
  assertOutside,
  BatchTimes,
  type ClearedRange,
  type ClearOptions,
  closedError,
  EMPTY_VIEW_STATS,
  type LevelStoreStats,
  type NodeStore,
  type Page,
  type PageRange,
  type StoreRow,
  type StoreView,
  type StoreWrite,
  type Writes,
} from '../node/store/index.ts';

// Load sorted-btree with `require`, because module loaders disagree about its default export.
const { default: BTree, simpleComparator }: typeof import('sorted-btree') = createRequire(import.meta.url)(
  'sorted-btree',
);

/**
 * Rows sorted by key, with keys as latin1 strings. Clones are cheap because they share unchanged tree nodes.
 */
type Rows = InstanceType<typeof BTree<string, StoreRow>>;

function pageOf(all: Rows, range: PageRange): Page {
  const [from, to] = [toLatin1(range.from), toLatin1(range.to)];
  const rows: StoreRow[] = [];
  let bytes = 0;
  for (const [name, row] of range.reverse ? all.entriesReversed(to, [], true) : all.entries(from, [])) {
    if (name < from || name >= to) break;
    if (rows.length === range.rowsMax || (rows.length > 0 && bytes >= range.bytesMax))
      return { rows, more: true };
    rows.push(row);
    bytes += row.key.length + row.value.length;
  }
  return { rows, more: false };
}

export class MemoryStore implements NodeStore {
  readonly checked = { tables: 0, ms: 0, fileRepairs: [], lost: [], repair: null };
  readonly heldBytes = 0;
  readonly workingBytes = 0;
  readonly borrowedBytes = 0;
  readonly onDiskFull = (): void => {};
  readonly #clearing = new Set<ClearedRange>();
  readonly #sorted: Rows;
  /**
   * Writes that are not yet merged into `#sorted`. They are merged only when sorted order is needed, which is
   * rare on a follower.
   */
  readonly #recent = new Map<string, StoreWrite>();
  #synced: Rows;
  readonly #batches = new BatchTimes();
  #isOpen = true;

  /** Creates an empty store or, if `previous` is given, a store with the rows that `previous` had synced. */
  constructor(previous?: MemoryStore) {
    this.#synced =
      previous === undefined ? new BTree<string, StoreRow>(undefined, simpleComparator) : previous.#synced;
    this.#sorted = this.#synced.clone();
  }

  get clearing(): number {
    return this.#clearing.size;
  }

  write(batch: Writes, done: Callback): void {
    for (const range of this.#clearing) assertOutside(RowBatch.of(batch), range);
    this.#complete(done, () => {
      let bytes = 0;
      for (const write of batch) {
        bytes += write.key.length + (write.value?.length ?? 0);
        detachFields(write);
        this.#recent.set(toLatin1(write.key), write);
      }
      this.#batches.add(bytes, 0);
    });
  }

  get(key: Uint8Array, done: Callback<Uint8Array | undefined>): void {
    this.#complete(done, () => this.getSync(key));
  }

  getSync(key: Uint8Array): Uint8Array | undefined {
    const name = toLatin1(key);
    return (this.#recent.get(name) ?? this.#sorted.get(name))?.value ?? undefined;
  }

  getMany(keys: readonly Uint8Array[], done: Callback<(Uint8Array | undefined)[]>): void {
    this.#complete(done, () => keys.map((key) => this.getSync(key)));
  }

  openView(done: Callback<StoreView>): void {
    this.#complete<StoreView>(done, () => {
      const rows = this.#rows.clone();
      let isOpen = true;
      return {
        isRevoked: false,
        read: (range, read) => this.#complete(read, () => pageOf(rows, range), isOpen),
        close: () => {
          isOpen = false;
        },
      };
    });
  }

  clear(from: Uint8Array, to: Uint8Array, done: Callback, options?: ClearOptions): void {
    const range = { ...options, from, to };
    this.#clearing.add(range);
    setImmediate(() => {
      this.#clearing.delete(range);
      this.#complete(done, () => {
        this.#rows.editRange(toLatin1(from), toLatin1(to), false, (_, { key }) => ({
          delete: range.filter?.(key) ?? true,
        }));
      });
    });
  }

  sync(done: Callback): void {
    this.#complete(done, () => {
      this.#synced = this.#rows.clone();
    });
  }

  /** Closes the store without syncing it. The node's next start recovers the unsynced writes from the WAL. */
  close(done: Callback): void {
    this.#complete(done, () => {
      this.#isOpen = false;
    });
  }

  async page(range: PageRange): Promise<Page> {
    return pageOf(this.#rows, range);
  }

  async sizeOf(from: Uint8Array, to: Uint8Array): Promise<number> {
    let bytes = 0;
    this.#rows.forRange(toLatin1(from), toLatin1(to), false, (name, { value }) => {
      bytes += name.length + value.length;
    });
    return bytes;
  }

  /** Does nothing, because an in-memory store never loses key ranges to damage. */
  async forgetLost(): Promise<void> {}

  stats(): LevelStoreStats {
    const tables = { level0Files: 0, tableBytes: 0, deepestBytes: 0, tableBytesWritten: 0 };
    const valueLog = {
      valueLogBytes: 0,
      valueLogBytesWritten: 0,
      valueLogFiles: 0,
    };
    return { ...tables, ...valueLog, ...this.#batches.stats, ...EMPTY_VIEW_STATS, queuedBytes: 0 };
  }

  get #rows(): Rows {
    for (const [name, { key, value }] of this.#recent) {
      if (value === null) this.#sorted.delete(name);
      else this.#sorted.set(name, { key, value });
    }
    this.#recent.clear();
    return this.#sorted;
  }

  #complete<T>(done: Callback<T>, work: () => T, isAllowed = true): void {
    if (this.#isOpen && isAllowed) process.nextTick(done, null, work());
    else process.nextTick(done, closedError());
  }
}
