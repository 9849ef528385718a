/**
 * Restores idempotency records, with the steps that links use (docs/internals/backup.md). A record describes a request to
 * certain keys, so none comes with keys that get other names.
 * INVARIANT: records are written after all keys, so a retry is never answered from the record of a write that is missing.
 * INVARIANT: for the same reason, the records of the writes that a restore undoes are deleted before it writes a key.
 */

import type { RingkeepClient } from '../../client/index.ts';
import { NO_BYTES } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { slicesOf } from '../../common/partition-map.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { ClusterReader, SlicePages } from '../capture/index.ts';
import { FIRST_RECORD_NAME } from '../files/index.ts';
import { forEachPartition, type Throttle } from '../pacing/index.ts';
import { RecordWriter } from './record-writer.ts';
import { type Destination, Selection } from './selection.ts';
import type { RestoredState } from './state.ts';
import { type Row, scopeOfRecord } from './step-items.ts';
import { findUndoneWrites, scopeOfKey } from './undone-writes.ts';

/** How a restore undoes the cluster's writes: it deletes all keys of its destinations, or overwrites some. */
type Undoing = 'clean' | 'overwrite' | null;

function deletionOf(name: string): Row {
  return { kind: 'delete', name, codec: 0, value: NO_BYTES, expiresAt: 0 };
}

/** The idempotency records of one restore. Call `noteKey` for every restored key, and then `plan`, `clear` and `write`. */
export class RecordRestore {
  readonly #client: RingkeepClient;
  readonly #reader: ClusterReader;
  readonly #state: RestoredState;
  readonly #selection: Selection;
  readonly #throttle: Throttle;
  /** For the restore of a prefix: the hash tags of the restored keys, as the names of rows. */
  readonly #tags = new Set<string>();
  /** Null if this user cannot write records, or this cluster cannot store them. */
  #writer: RecordWriter | null = null;
  #count = 0;
  #undoing: Undoing = null;
  /** The names of the records whose writes are overwritten. */
  #overwritten: readonly string[] = [];

  constructor(client: RingkeepClient, state: RestoredState, selection: Selection, throttle: Throttle) {
    this.#client = client;
    this.#reader = new ClusterReader(client.context);
    this.#state = state;
    this.#selection = selection;
    this.#throttle = throttle;
  }

  /** Notes a restored key, whose hash tag may lie outside the selected prefix. */
  noteKey(name: string): void {
    if (!this.#selection.options.prefix || this.#selection.renames || !name.includes('{')) return;
    this.#tags.add(scopeOfKey(name));
  }

  #belongsTo(selection: Selection, name: string): boolean {
    const scope = scopeOfRecord(name);
    return selection.has(scope) || this.#tags.has(scope);
  }

  async *#saved(partition: number): AsyncGenerator<BackupRow[]> {
    if (this.#selection.renames) return;
    for await (const rows of this.#state.records(partition)) {
      const now = Date.now();
      yield rows.filter(({ name, expiresAt }) => expiresAt > now && this.#belongsTo(this.#selection, name));
    }
  }

  /**
   * Reads the records, and finds out whether the cluster takes them. Resolves with the keyspaces in which overwriting may
   * undo a part of a write that has an idempotency key.
   * @throws DamagedFileError, or RingkeepError PERMISSION_DENIED or VERSION_MISMATCH if records must change and cannot
   */
  async plan(undoing: Undoing, occupied: readonly Destination[]): Promise<readonly string[]> {
    this.#undoing = undoing;
    await forEachPartition(this.#state.partitions, undefined, async (partition) => {
      for await (const rows of this.#saved(partition)) this.#count += rows.length;
    });
    if (this.#count === 0 && undoing === null) return [];
    try {
      this.#writer = await RecordWriter.open(this.#client, this.#throttle);
    } catch (error) {
      if (!(error instanceof RingkeepError && /^(PERMISSION_DENIED|VERSION_MISMATCH)$/.test(error.code)))
        throw error;
      if (this.#count === 0 && occupied.length === 0) return [];
      throw this.#refusal(error);
    }
    if (undoing !== 'overwrite') return [];
    const source = { state: this.#state, selection: this.#selection };
    const { records, uncertain } = await findUndoneWrites(
      this.#client,
      source,
      occupied,
      await this.#readLater(),
    );
    this.#overwritten = records;
    return uncertain;
  }

  #refusal(cause: RingkeepError): RingkeepError {
    const need =
      this.#count > 0
        ? 'these keys come with idempotency keys'
        : 'the writes that it would undo may have idempotency keys';
    const remedy =
      cause.code === 'PERMISSION_DENIED'
        ? 'only an administrator of the cluster may change; restore as one'
        : 'this cluster is too old to let a restore change; upgrade all its nodes and routers';
    const text = `nothing was restored, because ${need}, which ${remedy}, or restore a keyspace under a new name with --as-keyspace`;
    return new RingkeepError(cause.code, text, 'not_applied', { cause });
  }

  /** Resolves with the names of the records that the cluster has and that have not expired. */
  async #readExisting(signal: AbortSignal | undefined): Promise<Set<string>> {
    const names = new Set<string>();
    await this.#scan(signal, (rows) => {
      for (const { name, expiresAt } of rows) if (expiresAt > Date.now()) names.add(name);
    });
    return names;
  }

  /** Resolves with the names of the cluster's records that the restore does not write. */
  async #readLater(): Promise<string[]> {
    const names = await this.#readExisting(undefined);
    await forEachPartition(this.#state.partitions, undefined, async (partition) => {
      for await (const rows of this.#saved(partition)) for (const { name } of rows) names.delete(name);
    });
    return [...names];
  }

  /** Passes the records that the cluster has to `visit`, page by page. */
  #scan(
    outer: AbortSignal | undefined,
    visit: (rows: BackupRow[], signal: AbortSignal) => unknown,
  ): Promise<void> {
    const slices = slicesOf(this.#reader.map);
    const timeoutMs = this.#client.context.requestTimeoutMs;
    return forEachPartition([...slices.keys()], outer, async (partition, signal) => {
      const pages = new SlicePages(this.#reader, this.#throttle, slices[partition]!);
      pages.rewind(FIRST_RECORD_NAME);
      while (!pages.isDone)
        await visit(await pages.read(Number.MAX_SAFE_INTEGER, { signal, timeoutMs }), signal);
    });
  }

  /** Deletes the cluster's records where the restore deletes or overwrites the keys, so that those writes can be repeated. */
  async clear(signal: AbortSignal | undefined): Promise<void> {
    if (this.#writer === null) return;
    if (this.#undoing !== 'clean') return this.#writer.store(this.#overwritten.map(deletionOf), signal);
    const { destination } = this.#selection;
    const cleared = destination === null ? this.#selection : new Selection(destination);
    await this.#scan(signal, (rows, stopped) => {
      const undone = rows.filter(({ name }) => this.#belongsTo(cleared, name));
      return this.#writer!.store(
        undone.map(({ name }) => deletionOf(name)),
        stopped,
      );
    });
  }

  /** Writes the records. With `keepsExisting`, it leaves out those that the cluster has. */
  async write(keepsExisting: boolean, signal: AbortSignal | undefined): Promise<void> {
    if (this.#count === 0) return;
    const existing = keepsExisting ? await this.#readExisting(signal) : new Set<string>();
    await forEachPartition(this.#state.partitions, signal, async (partition, stopped) => {
      for await (const rows of this.#saved(partition))
        await this.#writer!.store(
          rows.filter(({ name }) => !existing.has(name)),
          stopped,
        );
    });
  }
}
