/** Stores the rows of a new layer in chunks, each as a `.rows` and a `.keys` file. */

import { BACKUP_FILE_BYTES } from '../../common/limits.ts';
import { type BackupRow, backupRowBytes, omitValue, packBackupRows } from '../../wire/protocol/index.ts';
import { type Chunk, type Image, isInternalName, type Repository, ValueSlabs } from '../files/index.ts';

/** Where the layers of a backup are stored. */
export interface LayerFiles {
  readonly repository: Repository;
  /** Returns an unused name for a data file of the backup. */
  newFileName(): string;
}

/** Receives the rows of one layer in the order of their names. */
export class LayerWriter {
  readonly #files: LayerFiles;
  readonly #chunks: Chunk[] = [];
  readonly #values = new ValueSlabs();
  #rows: BackupRow[] = [];
  #bytes = 0;

  constructor(files: LayerFiles) {
    this.#files = files;
  }

  /** Returns the layers of `base`, followed by what has been stored of this one, if anything. */
  addedTo({ layers }: Image): Image['layers'] {
    return this.#chunks.length > 0 ? [...layers, [...this.#chunks]] : layers;
  }

  /** Adds a row. Returns true if the chunk is full, and `flush` must be awaited. */
  add(row: BackupRow): boolean {
    // The few changed values of an incremental backup must not keep their whole pages or blocks in memory.
    this.#rows.push({ ...row, value: this.#values.copy(row.value) });
    this.#bytes += backupRowBytes(row);
    return this.#bytes >= BACKUP_FILE_BYTES;
  }

  /** Stores the rows that have been added since the last call. */
  async flush(): Promise<void> {
    const added = this.#rows;
    this.#rows = [];
    this.#bytes = 0;
    const keyCount = added.findLastIndex(({ name }) => !isInternalName(name)) + 1;
    await this.#storeChunk(added.slice(0, keyCount));
    await this.#storeChunk(added.slice(keyCount));
  }

  async #storeChunk(added: readonly BackupRow[]): Promise<void> {
    const { repository, newFileName } = this.#files;
    if (added.length === 0) return;
    const name = newFileName();
    const [rows, keys] = await Promise.all([
      repository.write(`${name}.rows`, packBackupRows(added)),
      repository.write(`${name}.keys`, packBackupRows(added.map(omitValue))),
    ]);
    this.#chunks.push({ rows, keys, count: added.length, first: added[0]!.name, last: added.at(-1)!.name });
  }
}
