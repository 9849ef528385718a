/**
 * Restores idempotency records, with the steps that links use (docs/internals/backup.md). A record describes a request to
 * certain keys, so none comes with keys that get other names.
 * INVARIANT: records are written after all keys, so a retry is never answered from the record of a write that is missing.
 * INVARIANT: for the same reason, the records of the writes that a restore undoes are deleted before it writes a key.
 */

import type { RingkeepClient } from '../../client/index.ts';
import {
  ownerOf,
  type PartitionMap,
  type Slice,
  sliceOf,
  slicesOf,
} from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { ClusterReader, SlicePages } from '../capture/index.ts';
import {
  type ChangeSorter,
  collapseChanges,
  deletionOf,
  FIRST_RECORD_NAME,
  NameTable,
} from '../files/index.ts';
import { forEachPartition, type Throttle } from '../pacing/index.ts';
import { difference, type PartitionedRows } from './difference.ts';
import { RecordWriter } from './record-writer.ts';
import { type Destination, Selection, splitName } from './selection.ts';
import type { RestoredState } from './state.ts';
import { scopeOfRecord } from './step-items.ts';
import { findUndoneWrites, hasLaterMarker, isLive, type Replacement, scopeOfKey } from './undone-writes.ts';

/** How a restore undoes the cluster's writes: it deletes all keys of its destinations, or overwrites some. */
type Undoing = 'clean' | 'overwrite' | null;

function partitionOfRecord(name: string, map: PartitionMap): number {
  return ownerOf(splitName(scopeOfRecord(name)).key, map);
}

/** Returns the selection of all scopes under which a restore can change keys. A prefix says nothing about their hash tags. */
function areaOf({ options, destination, renames }: Selection): Selection {
  const { partitions, map, keepsRegions } = options;
  return new Selection({
    keyspace: destination?.keyspace,
    keepsRegions,
    ...(!renames && { partitions, map }),
  });
}

/** The idempotency records of one restore. Call `noteKey` for every restored key, and then the other methods in their order. */
export class RecordRestore {
  readonly #client: RingkeepClient;
  readonly #reader: ClusterReader;
  readonly #state: RestoredState;
  readonly #selection: Selection;
  readonly #area: Selection;
  readonly #throttle: Throttle;
  /** For the restore of a prefix: the hash tags of the restored keys, as the names of rows. */
  readonly #tags: NameTable;
  /** Null if this user cannot write records, or this cluster cannot store them. */
  #writer: RecordWriter | null = null;
  #count = 0;
  /** True if the restore deletes all keys of its keyspaces. */
  #emptiesArea = false;
  /** Otherwise, the deletions of the records whose writes it undoes. */
  readonly #undone: ChangeSorter;

  constructor(client: RingkeepClient, state: RestoredState, selection: Selection, throttle: Throttle) {
    this.#client = client;
    this.#reader = new ClusterReader(client.context);
    this.#state = state;
    this.#selection = selection;
    this.#area = areaOf(selection);
    this.#throttle = throttle;
    this.#tags = state.resources.use(new NameTable());
    this.#undone = state.openSorter();
  }

  /** Notes a restored key, whose hash tag may lie outside the selected prefix. */
  noteKey(name: string): void {
    if (!this.#selection.options.prefix || this.#selection.renames || !name.includes('{')) return;
    const scope = scopeOfKey(name);
    if (!this.#selection.has(scope)) this.#tags.add(scope);
  }

  get #replacement(): Replacement {
    return { client: this.#client, state: this.#state, selection: this.#selection };
  }

  #isSelected(name: string): boolean {
    const scope = scopeOfRecord(name);
    return this.#selection.has(scope) || this.#tags.has(scope);
  }

  /** Yields the records that the restore writes. */
  async *#saved(images: readonly number[]): AsyncGenerator<BackupRow[]> {
    if (this.#selection.renames) return;
    for (const image of images)
      for await (const rows of this.#state.records(image))
        yield rows.filter((row) => isLive(row) && this.#isSelected(row.name));
  }

  /**
   * Reads the records, and finds out whether the cluster takes them. Resolves with the keyspaces in which the restore may
   * undo a part of a single write or a batch that has an idempotency key.
   * @throws DamagedFileError, or RingkeepError PERMISSION_DENIED if records must change and cannot
   */
  async plan(undoing: Undoing, occupied: readonly Destination[]): Promise<string[]> {
    await forEachPartition(this.#state.partitions, undefined, async (partition) => {
      for await (const rows of this.#saved([partition])) this.#count += rows.length;
    });
    if (this.#count === 0 && undoing === null) return [];
    try {
      this.#writer = await RecordWriter.open(this.#client, this.#throttle);
    } catch (error) {
      if (!(error instanceof RingkeepError && error.code === 'PERMISSION_DENIED')) throw error;
      if (this.#count === 0 && occupied.length === 0) return [];
      throw this.#refusal(error);
    }
    const cleaned = undoing === 'clean' ? this.#selection.destination : null;
    this.#emptiesArea = undoing === 'clean' && !cleaned?.prefix;
    if (undoing === null || this.#emptiesArea) return [];
    const uncertain = await findUndoneWrites(this.#replacement, cleaned, this.#later(), (names) => {
      for (const name of names) this.#undone.add(0, deletionOf(name));
      return this.#undone.spillIfFull();
    });
    await this.#undone.finish();
    return [...uncertain];
  }

  /**
   * Rejects like `ChangeSorter.spillIfFull` if `write` could not sort the records to keep the existing ones. It discards the
   * result, because the cluster gains records until then. For the same reason, it sorts in half of the memory.
   */
  async checkComparison(): Promise<void> {
    if (this.#count === 0) return;
    for await (const _ of this.#missing(this.#state.sortBytes / 2)) return;
  }

  /** Yields the records that the restore has and the cluster lacks. */
  #missing(sortBytes: number, signal?: AbortSignal): AsyncGenerator<BackupRow[]> {
    const { map } = this.#reader;
    const existing: PartitionedRows = {
      partitionOf: (name) => partitionOfRecord(name, map),
      read: (partition) => this.#existing(sliceOf(partition, map), signal),
    };
    return difference(this.#saved(this.#state.partitions), existing, sortBytes);
  }

  /** Resolves with those of the `keyspaces` that have the idempotency key of a transaction that the restored state lacks. */
  async findLaterTransactions(keyspaces: readonly string[]): Promise<string[]> {
    const found: string[] = [];
    for (const keyspace of keyspaces)
      if (await hasLaterMarker(this.#replacement, keyspace)) found.push(keyspace);
    return found;
  }

  #refusal(cause: RingkeepError): RingkeepError {
    const need =
      this.#count > 0
        ? 'these keys come with idempotency keys'
        : 'the writes that it would undo may have idempotency keys';
    const text = `nothing was restored, because ${need}, which only an administrator of the cluster may change; restore as one, or restore a keyspace under a new name with --as-keyspace`;
    return new RingkeepError(cause.code, text, 'not_applied', { cause });
  }

  /** Yields the records that a slice of the cluster has where the restore writes. */
  async *#existing(slice: Slice, signal = new AbortController().signal): AsyncGenerator<BackupRow[]> {
    const options = { signal, timeoutMs: this.#client.context.requestTimeoutMs };
    const pages = new SlicePages(this.#reader, this.#throttle, slice);
    pages.rewind(FIRST_RECORD_NAME);
    while (!pages.isDone) {
      const rows = await pages.read(Number.MAX_SAFE_INTEGER, options);
      yield rows.filter((row) => isLive(row) && this.#area.has(scopeOfRecord(row.name)));
    }
  }

  /** Yields the same records, except those of writes that were backed up without their records. */
  async *#replaceable(slices: readonly Slice[], signal?: AbortSignal): AsyncGenerator<BackupRow[]> {
    const state = this.#state;
    const isOwn = state.point.backup.clusterId === this.#reader.clusterId && !this.#selection.renames;
    // Saved records are the better evidence, because a cluster that was rolled back issues its versions again.
    const goesByVersion = isOwn && state.mayLackRecords;
    for (const slice of slices)
      for await (const rows of this.#existing(slice, signal))
        yield goesByVersion ? rows.filter(({ version }) => !state.hasEntry(slice.partition, version)) : rows;
  }

  /** Yields the cluster's records of the writes that the restored state lacks, in batches. */
  #later(): AsyncGenerator<BackupRow[]> {
    const [state, { renames }] = [this.#state, this.#selection];
    return difference(this.#replaceable(slicesOf(this.#reader.map)), {
      partitionOf: (name) => state.imageOf(scopeOfRecord(name)),
      async *read(image) {
        if (!renames) for await (const rows of state.records(image)) yield rows.filter(isLive);
      },
    });
  }

  /** Deletes the records that `plan` has found. Call it before any key changes: a repeated restore finds them by their keys. */
  async deleteUndone(signal: AbortSignal | undefined): Promise<void> {
    for await (const rows of collapseChanges(this.#undone.sources(0)))
      await this.#writer!.store(rows, signal);
  }

  /** Deletes the records of the keyspaces that the restore has emptied, so that their writes can be repeated. */
  async clear(outer: AbortSignal | undefined): Promise<void> {
    if (!this.#emptiesArea) return;
    const slices = slicesOf(this.#reader.map);
    await forEachPartition([...slices.keys()], outer, async (partition, signal) => {
      for await (const rows of this.#replaceable([slices[partition]!], signal))
        await this.#writer!.store(
          rows.map(({ name }) => deletionOf(name)),
          signal,
        );
    });
  }

  /** Writes the records. With `keepsExisting`, it leaves out those that the cluster has. */
  async write(keepsExisting: boolean, outer: AbortSignal | undefined): Promise<void> {
    if (this.#count === 0) return;
    const { partitions } = this.#state;
    if (!keepsExisting)
      return forEachPartition(partitions, outer, async (partition, signal) => {
        for await (const rows of this.#saved([partition])) await this.#writer!.store(rows, signal);
      });
    for await (const rows of this.#missing(this.#state.sortBytes, outer))
      await this.#writer!.store(rows, outer);
  }
}
