/**
 * Copies one partition into a new layer of its image. It compares each key's version and fingerprint with the older
 * layers, and stores only the differences. The nodes omit the values that are older than those layers.
 * INVARIANT: `image` is valid at any time, even in the middle of the copy: any image can be the base of a backup,
 * because that backup corrects it. This is how an interrupted backup is resumed.
 */

import type { Slice } from '../../common/cluster/partition-map.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import {
  deletionOf,
  type Image,
  isInternalName,
  mergeRows,
  type Repository,
  readLayer,
} from '../files/index.ts';
import type { Throttle } from '../pacing/index.ts';
import type { ClusterReader, PageOptions } from './cluster-reader.ts';
import { type LayerFiles, LayerWriter } from './layer-writer.ts';
import { SlicePages } from './slice-pages.ts';

/** The reader, throttle and files that the copies of all partitions share. */
export interface CopyContext extends LayerFiles {
  readonly reader: ClusterReader;
  readonly throttle: Throttle;
}

/** The rows of the older layers, one at a time. */
class OldRows {
  readonly #batches: AsyncIterator<BackupRow[]>;
  #rows: BackupRow[] = [];
  #at = 0;
  #isDone = false;

  constructor(repository: Repository, { layers }: Image) {
    this.#batches = mergeRows(layers.map((layer) => readLayer(repository, layer, 'keys')));
  }

  /** True if `load` must be awaited before `current` is read. */
  get needsLoad(): boolean {
    return this.#at === this.#rows.length && !this.#isDone;
  }

  /** Undefined after the last row. */
  get current(): BackupRow | undefined {
    return this.#rows[this.#at];
  }

  async load(): Promise<void> {
    const next = await this.#batches.next();
    this.#isDone = next.done === true;
    this.#rows = next.done ? [] : next.value;
    this.#at = 0;
  }

  skip(): void {
    this.#at++;
  }
}

/** One copy of the keys that a partition had at some time, wherever splits have moved them since. */
export class PartitionCopy {
  readonly #context: CopyContext;
  readonly #slice: Slice;
  readonly #base: Image;
  readonly #startIndex: number;
  readonly #layer: LayerWriter;
  /** The number of keys that the copy has seen. */
  keys = 0;
  isDone = false;

  constructor(context: CopyContext, slice: Slice, base: Image, startIndex: number) {
    this.#context = context;
    this.#slice = slice;
    this.#base = base;
    this.#startIndex = startIndex;
    this.#layer = new LayerWriter(context);
  }

  /** The older layers, and the stored part of the new one. */
  get image(): Image {
    const layers = this.#layer.addedTo(this.#base);
    return {
      layers,
      startIndex:
        this.isDone || layers.length > this.#base.layers.length ? this.#startIndex : this.#base.startIndex,
    };
  }

  /** Copies the partition. Rejects with `DamagedFileError` if the keys of an older layer cannot be read. */
  async run(options: PageOptions): Promise<void> {
    const { reader, repository, throttle } = this.#context;
    const old = new OldRows(repository, this.#base);
    const pages = new SlicePages(reader, throttle, this.#slice);
    let needsOldValues = false;
    while (!pages.isDone) {
      const rows = await pages.read(needsOldValues ? 0 : this.#base.startIndex, options);
      if (rows.length === 0) continue;
      needsOldValues = false;
      for (const row of rows) {
        if (old.needsLoad || (old.current !== undefined && old.current.name < row.name))
          await this.#deleteBefore(old, row.name);
        const before = old.current?.name === row.name ? old.current : undefined;
        if (before?.version !== row.version || before.fingerprint !== row.fingerprint) {
          // The base lacks an old value where an interrupted copy ended. Ask for all values while that goes on.
          needsOldValues ||= row.version <= this.#base.startIndex;
          if (row.kind === 'omitted') {
            pages.rewind(row.name);
            break;
          }
          if (this.#layer.add(row)) await this.#layer.flush();
        }
        if (before !== undefined) old.skip();
        if (!isInternalName(row.name)) this.keys++;
      }
    }
    await this.#deleteBefore(old, null);
    await this.#layer.flush();
    this.isDone = true;
  }

  /** Adds a delete for each old row before `name`, or for all that are left. */
  async #deleteBefore(old: OldRows, name: string | null): Promise<void> {
    for (; ; old.skip()) {
      if (old.needsLoad) await old.load();
      const row = old.current;
      if (row === undefined || (name !== null && row.name >= name)) return;
      if (this.#layer.add(deletionOf(row.name))) await this.#layer.flush();
    }
  }
}
