/** Finds the position row of a restored state, which tells what a standby held then. No selection of keys affects it. */

import { ownerOf } from '../../common/cluster/partition-map.ts';
import type { Holding } from '../../common/links/link-history.ts';
import { POSITION_KEY } from '../../common/links/link-position.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import {
  holdingOf,
  type Manifest,
  mapOfList,
  POSITION_NAME,
  type Repository,
  readLayer,
} from '../files/index.ts';
import type { Frontier } from './frontier.ts';

/** Receives the changes of a restore in the order of their logs. */
export class PositionFinder {
  readonly #frontier: Frontier;
  /** The last change of the row that the restore is known to include, and the later ones. */
  #included: BackupRow | undefined;
  readonly #later: { readonly partition: number; readonly row: BackupRow }[] = [];

  constructor(frontier: Frontier) {
    this.#frontier = frontier;
  }

  add(partition: number, rows: readonly BackupRow[]): void {
    const row = rows.find(({ name }) => name === POSITION_NAME);
    if (row === undefined) return;
    this.#settle();
    // The copy lets go of the segment.
    this.#later.push({ partition, row: { ...row, value: new Uint8Array(row.value) } });
  }

  #settle(): void {
    const later = this.#later;
    while (later.length > 0 && this.#frontier.includes(later[0]!.partition, later[0]!.row.version))
      this.#included = later.shift()!.row;
  }

  /** Resolves with the state of the restored copy, or with null if the data is not that of a standby. */
  async find(repository: Repository, backup: Manifest): Promise<Holding | null> {
    this.#settle();
    if (this.#included !== undefined) return holdingOf(this.#included);
    if (backup.primaryTime !== undefined) return { incomplete: null, completeBefore: backup.primaryTime };
    const { layers } = backup.images[ownerOf(Buffer.from(POSITION_KEY), mapOfList(backup, backup.images))]!;
    for (const layer of layers.toReversed()) {
      const chunks = layer.filter(({ first, last }) => first <= POSITION_NAME && POSITION_NAME <= last);
      // The restore reports damage itself, if it needs the chunk.
      for await (const rows of readLayer(repository, chunks, 'rows', () => undefined)) {
        const row = rows.find(({ name }) => name === POSITION_NAME);
        if (row !== undefined) return holdingOf(row);
      }
    }
    return null;
  }
}
