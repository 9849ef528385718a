/**
 * A damaged replica that is its partition's only one has nobody to ask. Before the node runs, it is made anew from its log if that
 * has every entry. Else it goes on with what is left, like a snapshot behind the end of its log, and names the keys in doubt.
 * INVARIANT: a key that is not named holds what the last acknowledged write has left.
 * INVARIANT: the new applied mark is the first write, so that a start after a crash in here finds the store ahead of the log, and
 * names all keys.
 */
import { keyAfter, NO_BYTES } from '../../common/bytes.ts';
import {
  addRowChecksum,
  appliedMarkTrailer,
  DamagedRowError,
  type DedupLimits,
  DedupTable,
  decodeApplied,
  decodeEntry,
  decodeValue,
  EpochStarts,
  encodeApplied,
  expiryRow,
  initialState,
  type MachineState,
  relativeKey,
  replayDedup,
  SaltSets,
  type StoredValue,
  storeKey,
  storeRange,
  stripRowChecksum,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_META,
  TABLE_VALUES,
  verifyRow,
} from '../core/index.ts';
import {
  type NodeStore,
  type RowRange,
  rangesOverlap,
  type StoreRow,
  type StoreWrite,
} from '../store/index.ts';
import type { RecoveredReplica, ReplicaMeta, WalEntry } from '../wal/index.ts';
import { redo, writeBatch } from './redo.ts';
import { SuspectKeys } from './suspect-keys.ts';

const PAGE_BYTES = 1024 * 1024;
/** Where the end of a log is not known, versions go on so much higher: none that a client holds, as a fence, comes again. */
const UNKNOWN_END_INDEX_GAP = 2 ** 32;

/** What is left of a replica. */
export interface DamagedReplica extends RecoveredReplica {
  readonly store: NodeStore;
  /** Where the store has lost rows. */
  readonly lost: readonly RowRange[];
  /** Where its log really ended; null: not known. */
  readonly endIndex: number | null;
  readonly entries: (from: number) => Iterable<WalEntry>;
  readonly limits: DedupLimits;
}

/** Returns how far the store says that it has applied a replica's log; 0 if it does not. */
export function storedIndex(store: NodeStore, { partition, meta }: RecoveredReplica): number {
  const bytes = store.getSync(storeKey(partition, meta.generation, TABLE_META, NO_BYTES));
  return (bytes && tryDecode(() => decodeApplied(stripRowChecksum(NO_BYTES, bytes)).index)) ?? 0;
}

/** Tells whether the log has every entry that there ever was. One whose end is cut off looks whole, but to the store. */
export function hasCompleteLog(replica: DamagedReplica): boolean {
  const { meta, firstIndex, lastIndex, endIndex, store } = replica;
  return (
    meta.baseIndex === 0 &&
    firstIndex <= 1 &&
    lastIndex === endIndex &&
    storedIndex(store, replica) <= lastIndex
  );
}

/** Makes all rows anew under an unused generation. Resolves with the meta that switches to them, once the store is synced. */
export async function rebuild(replica: DamagedReplica, generation: number): Promise<ReplicaMeta> {
  await redo({ ...replica, generation }, initialState(replica.limits), replica.entries(1));
  return { ...replica.meta, generation, damaged: false };
}

/** Null where a row fails its own checksum: an earlier build has compacted it unchecked. */
function tryDecode<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DamagedRowError) return null;
    throw error;
  }
}

class Salvage {
  readonly #replica: DamagedReplica;
  readonly #suspectKeys: SuspectKeys;
  /** Deletions of rows that fail their checksums. */
  readonly #corruptRowDeletions: StoreWrite[] = [];

  constructor(replica: DamagedReplica) {
    this.#replica = replica;
    const { partition, meta, lost } = replica;
    this.#suspectKeys = new SuspectKeys(meta.lost ?? []);
    const values = storeRange(partition, meta.generation, TABLE_VALUES);
    for (const rows of lost) this.#suspectKeys.addRows(rows, values);
  }

  async run(): Promise<ReplicaMeta> {
    const { store, partition, meta, lastIndex, endIndex, entries, epochs: epochRuns } = this.#replica;
    const { state, known } = await this.#findStartingState();
    const highestIndex = Math.max(state.mark.index, lastIndex);
    if (highestIndex !== endIndex) this.#suspectKeys.addAll();
    for (const { payload } of entries(state.mark.index + 1))
      this.#suspectKeys.addCommand(decodeEntry(payload).command, known);
    const index =
      highestIndex === endIndex
        ? highestIndex + 1
        : Math.max(highestIndex, endIndex ?? 0) + UNKNOWN_END_INDEX_GAP;
    const epoch = Math.max(state.mark.epoch, epochRuns.at(-1)?.epoch ?? 0, meta.baseEpoch, 1);
    const markRow = (logTime: number): StoreWrite =>
      this.#checksummedWrite(
        TABLE_META,
        encodeApplied({ index, epoch, logTime }, state.salts.size === 0 ? NO_BYTES : state.salts.encoded),
      );
    await writeBatch(store, [...this.#corruptRowDeletions, markRow(state.mark.logTime)]);
    const isNotMarkRow = ({ key }: StoreWrite): boolean => relativeKey(key)[0] !== TABLE_META;
    const { mark, epochs, dedup } = await redo(
      { store, partition, generation: meta.generation },
      state,
      entries(state.mark.index + 1),
      isNotMarkRow,
    );
    if (epochs.lastEpoch < epoch) epochs.add(index, epoch);
    const now = Math.max(mark.logTime, Date.now());
    await writeBatch(store, [
      markRow(now + 1),
      this.#checksummedWrite(TABLE_EPOCHS, epochs.encode()),
      this.#checksummedWrite(TABLE_DEDUP, dedup.encode(index)),
    ]);
    const lost = this.#suspectKeys.ranges();
    const { broken: _, ...keptMeta } = meta;
    return {
      ...keptMeta,
      ...{
        promiseEpoch: Math.max(meta.promiseEpoch, epoch),
        baseIndex: index,
        baseEpoch: epoch,
        damaged: false,
      },
      ...(lost.length > 0 ? { lost } : {}),
      ...(known.sessions && lastIndex === endIndex && highestIndex === endIndex ? {} : { forgotAt: now }),
    };
  }

  /**
   * The last entry that the store has surely applied, with the state as of it. An earlier version of the mark looks like the newest
   * one; earlier tables of sessions and of epochs are as good as the log reaches back, or give themselves away.
   */
  async #findStartingState(): Promise<{ state: MachineState; known: { mark: boolean; sessions: boolean } }> {
    const { lost, limits, firstIndex, entries } = this.#replica;
    const blank = initialState(limits);
    const applied = this.#readRow(TABLE_META);
    const mark = applied ? decodeApplied(applied) : blank.mark;
    const table = this.#readRow(TABLE_DEDUP);
    const { dedup, index: tableIndex } = table ? DedupTable.decode(table, limits) : { ...blank, index: 0 };
    const provenIndex = Math.max(mark.index, tableIndex, await this.#scanRows(mark.index));
    const from = this.#key(TABLE_META);
    const isMarkDamaged =
      applied === null || lost.some((rows) => rangesOverlap(rows, { from, to: keyAfter(from) }));
    // The log's head went only when the store had it. If a whole mark says otherwise, the store has gone back.
    const index = Math.max(provenIndex, firstIndex - 1);
    if (index > mark.index && !isMarkDamaged) this.#suspectKeys.addAll();
    replayDedup(dedup, entries(tableIndex + 1), index);
    const epochs = EpochStarts.decode(this.#readRow(TABLE_EPOCHS) ?? NO_BYTES);
    const state = {
      ...blank,
      mark: { ...mark, index },
      dedup,
      salts: applied ? SaltSets.decode(appliedMarkTrailer(applied)) : blank.salts,
      epochs: index === mark.index && epochs.lastEpoch === mark.epoch ? epochs : blank.epochs,
    };
    return { state, known: { mark: !isMarkDamaged, sessions: firstIndex <= tableIndex + 1 } };
  }

  /** Reads every row, and writes the times of values to expire again. Resolves with the highest version. */
  async #scanRows(markIndex: number): Promise<number> {
    const { store, partition, meta } = this.#replica;
    const range = { ...storeRange(partition, meta.generation), bytesMax: PAGE_BYTES };
    let highest = 0;
    for (let from: Uint8Array | null = range.from; from !== null; ) {
      const { rows, more } = await store.page({ ...range, from });
      const expiries: StoreWrite[] = [];
      for (const [key, { kind, version, expiresAt }] of this.#valuesIn(rows)) {
        highest = Math.max(highest, version);
        if (expiresAt > 0)
          expiries.push(this.#checksummedWrite(TABLE_EXPIRIES, NO_BYTES, expiryRow(expiresAt, key)));
        // The mark that is gone may have said that it is salted, and only a part of a sum.
        if (kind === 'counter' && version > markIndex) this.#suspectKeys.addKey(key);
      }
      await writeBatch(store, expiries);
      from = more ? keyAfter(rows.at(-1)!.key) : null;
    }
    return highest;
  }

  *#valuesIn(rows: readonly StoreRow[]): Generator<[Uint8Array, StoredValue]> {
    for (const { key, value } of rows) {
      const relative = relativeKey(key);
      const row = relative.subarray(1);
      if (tryDecode(() => verifyRow(relative, value)) === null) {
        // Its key may be what is wrong with it: then any other one may be missing.
        this.#suspectKeys.addAll();
        this.#corruptRowDeletions.push({ key, value: null });
      } else if (relative[0] === TABLE_VALUES) yield [row, decodeValue(row, value)];
    }
  }

  #key(table: number, row = NO_BYTES): Buffer {
    return storeKey(this.#replica.partition, this.#replica.meta.generation, table, row);
  }

  /** The only row of a table; undefined: there is none; null: it is bad. */
  #readRow(table: number): Buffer | null | undefined {
    const bytes = this.#replica.store.getSync(this.#key(table));
    return bytes && tryDecode(() => stripRowChecksum(NO_BYTES, bytes));
  }

  #checksummedWrite(table: number, bytes: Uint8Array, row = NO_BYTES): StoreWrite {
    return { key: this.#key(table, row), value: addRowChecksum(row, bytes) };
  }
}

/**
 * Makes a state of what is left. Resolves with the meta of an empty log behind it, to be written once the store is synced. Rejects
 * with `UnknownEntryError` before anything has changed.
 */
export function salvage(replica: DamagedReplica): Promise<ReplicaMeta> {
  return new Salvage(replica).run();
}
