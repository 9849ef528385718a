/**
 * Adds archived changes to an image as a new layer. Of the older layers it reads only the `.keys` files in which a
 * changed key would be, to count the keys and to leave out those that have come and gone between two backups.
 * INVARIANT: a derived row has the fingerprint 0, because the archive lacks the node's checksum. The next comparison
 * therefore stores it again, and never takes it for another row of the same version. The image keeps its `startIndex`,
 * so the nodes send that row's value at the first request.
 * INVARIANT: a layer has a touch only for a key that the older layers have.
 */

import { type BackupRow, indexBackupRows } from '../../wire/protocol/index.ts';
import {
  type Chunk,
  deletionOf,
  fetchFile,
  type Image,
  isInternalName,
  mergeRows,
  type Repository,
  readLayer,
} from '../files/index.ts';
import { checkSignal } from '../pacing/index.ts';
import { type LayerFiles, LayerWriter } from './layer-writer.ts';

/** Looks names up in a layer, in ascending order. It holds the keys of one chunk in memory. */
class LayerKeys {
  readonly #repository: Repository;
  readonly #chunks: readonly Chunk[];
  #at = 0;
  #find: ReturnType<typeof indexBackupRows> | null = null;

  constructor(repository: Repository, chunks: readonly Chunk[]) {
    this.#repository = repository;
    this.#chunks = chunks;
  }

  /** Resolves with the kind of the layer's row for a name, if it has one. */
  async kindOf(name: string): Promise<BackupRow['kind'] | undefined> {
    for (; this.#at < this.#chunks.length && this.#chunks[this.#at]!.last < name; this.#at++)
      this.#find = null;
    const chunk = this.#chunks[this.#at];
    if (chunk === undefined || name < chunk.first) return undefined;
    if (this.#find === null) {
      const stored = await fetchFile(this.#repository.target, chunk.keys.name);
      this.#find = await this.#repository.open(chunk.keys.name, stored, indexBackupRows);
    }
    return this.#find(name);
  }
}

async function hasKey(newestFirst: readonly LayerKeys[], name: string): Promise<boolean> {
  for (const layer of newestFirst) {
    const kind = await layer.kindOf(name);
    if (kind !== undefined) return kind !== 'delete';
  }
  return false;
}

/**
 * Stores `changes`, which are sorted and have each name once, as a layer on top of `base`. Resolves with the new image,
 * and the number by which its keys have grown. Rejects with `DamagedFileError` if the older keys cannot be read.
 */
export async function deriveImage(
  files: LayerFiles,
  base: Image,
  changes: AsyncIterable<readonly BackupRow[]>,
  signal: AbortSignal,
): Promise<{ image: Image; addedKeys: number }> {
  const older = base.layers.map((chunks) => new LayerKeys(files.repository, chunks)).reverse();
  const layer = new LayerWriter(files);
  let addedKeys = 0;
  for await (const batch of changes)
    for (const change of batch) {
      checkSignal(signal);
      const { kind, name } = change;
      const hadKey = await hasKey(older, name);
      if (!hadKey && kind !== 'put') continue;
      if (!isInternalName(name)) addedKeys += Number(kind !== 'delete') - Number(hadKey);
      const row = kind === 'delete' ? deletionOf(name) : { ...change, fingerprint: 0 };
      if (layer.add(row)) await layer.flush();
    }
  await layer.flush();
  return { image: { ...base, layers: layer.addedTo(base) }, addedKeys };
}

/** Resolves with the number of keys in an image. Rejects like `deriveImage`. */
export async function countKeys(
  repository: Repository,
  { layers }: Image,
  signal: AbortSignal,
): Promise<number> {
  let count = 0;
  for await (const rows of mergeRows(layers.map((layer) => readLayer(repository, layer, 'keys')))) {
    checkSignal(signal);
    count += rows.filter(({ name }) => !isInternalName(name)).length;
  }
  return count;
}
