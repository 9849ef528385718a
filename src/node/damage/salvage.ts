/**
 * A damaged replica that is its partition's only one has nobody to ask. Before the node runs, it is made anew from its log if that
 * has every entry. Else it goes on with what is left, like a snapshot behind the end of its log, and names the keys in doubt.
 * INVARIANT: a key that is not named holds what the last acknowledged write has left.
 * INVARIANT: the new applied mark is the first write, so that a start after a crash in here finds the store ahead of the log, and
 * names all keys.
 */
import { keyAfter, NO_BYTES } from '../../common/bytes.ts';
import {
  behindApplied,
  blankState,
  DamagedRowError,
  type DedupLimits,
  DedupTable,
  decodeApplied,
  decodeEntry,
  decodeValue,
  EpochStarts,
  encodeApplied,
  expiryRow,
  type MachineState,
  openRow,
  relativeKey,
  replayDedup,
  SaltSets,
  type StoredValue,
  sealRow,
  storeKey,
  storeRange,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_META,
  TABLE_VALUES,
  verifyRow,
} from '../core/index.ts';
import { type NodeStore, overlap, type RowRange, type StoreRow, type StoreWrite } from '../store/index.ts';
import type { RecoveredReplica, ReplicaMeta, WalEntry } from '../wal/index.ts';
import { Doubts } from './doubts.ts';
import { redo, write } from './redo.ts';

const PAGE_BYTES = 1024 * 1024;
/** Where the end of a log is not known, versions go on so much higher: none that a client holds, as a fence, comes again. */
const UNKNOWN_ENTRIES = 2 ** 32;

/** What is left of a replica. */
export interface Remains extends RecoveredReplica {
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
  return (bytes && unlessBad(() => decodeApplied(openRow(NO_BYTES, bytes)).index)) ?? 0;
}

/** Tells whether the log has every entry that there ever was. One whose end is cut off looks whole, but to the store. */
export function hasWholeLog(remains: Remains): boolean {
  const { meta, firstIndex, lastIndex, endIndex, store } = remains;
  return (
    meta.baseIndex === 0 &&
    firstIndex <= 1 &&
    lastIndex === endIndex &&
    storedIndex(store, remains) <= lastIndex
  );
}

/** Makes all rows anew under an unused generation. Resolves with the meta that switches to them, once the store is synced. */
export async function rebuild(remains: Remains, generation: number): Promise<ReplicaMeta> {
  await redo({ ...remains, generation }, blankState(remains.limits), remains.entries(1));
  return { ...remains.meta, generation, damaged: false };
}

/** Null where a row fails its own checksum: an earlier build has compacted it unchecked. */
function unlessBad<T>(decode: () => T): T | null {
  try {
    return decode();
  } catch (error) {
    if (error instanceof DamagedRowError) return null;
    throw error;
  }
}

class Salvage {
  readonly #remains: Remains;
  readonly #doubts: Doubts;
  /** Deletions of rows that fail their checksums. */
  readonly #bad: StoreWrite[] = [];

  constructor(remains: Remains) {
    this.#remains = remains;
    const { partition, meta, lost } = remains;
    this.#doubts = new Doubts(meta.lost ?? []);
    const values = storeRange(partition, meta.generation, TABLE_VALUES);
    for (const rows of lost) this.#doubts.addRows(rows, values);
  }

  async run(): Promise<ReplicaMeta> {
    const { store, partition, meta, lastIndex, endIndex, entries, epochs: runs } = this.#remains;
    const { state, known } = await this.#startingPoint();
    const reached = Math.max(state.mark.index, lastIndex);
    if (reached !== endIndex) this.#doubts.addAll();
    for (const { payload } of entries(state.mark.index + 1))
      this.#doubts.addCommand(decodeEntry(payload).command, known);
    const index = reached === endIndex ? reached + 1 : Math.max(reached, endIndex ?? 0) + UNKNOWN_ENTRIES;
    const epoch = Math.max(state.mark.epoch, runs.at(-1)?.epoch ?? 0, meta.baseEpoch, 1);
    const markRow = (logTime: number): StoreWrite =>
      this.#sealed(
        TABLE_META,
        encodeApplied({ index, epoch, logTime }, state.salts.size === 0 ? NO_BYTES : state.salts.encoded),
      );
    await write(store, [...this.#bad, markRow(state.mark.logTime)]);
    const isNoMark = ({ key }: StoreWrite): boolean => relativeKey(key)[0] !== TABLE_META;
    const { mark, epochs, dedup } = await redo(
      { store, partition, generation: meta.generation },
      state,
      entries(state.mark.index + 1),
      isNoMark,
    );
    if (epochs.lastEpoch < epoch) epochs.add(index, epoch);
    const now = Math.max(mark.logTime, Date.now());
    await write(store, [
      markRow(now + 1),
      this.#sealed(TABLE_EPOCHS, epochs.encode()),
      this.#sealed(TABLE_DEDUP, dedup.encode(index)),
    ]);
    const lost = this.#doubts.ranges();
    const { broken: _, ...promise } = meta;
    return {
      ...promise,
      ...{
        promiseEpoch: Math.max(meta.promiseEpoch, epoch),
        baseIndex: index,
        baseEpoch: epoch,
        damaged: false,
      },
      ...(lost.length > 0 ? { lost } : {}),
      ...(known.sessions && lastIndex === endIndex && reached === endIndex ? {} : { forgotAt: now }),
    };
  }

  /**
   * The last entry that the store has surely applied, with the state as of it. An earlier version of the mark looks like the newest
   * one; earlier tables of sessions and of epochs are as good as the log reaches back, or give themselves away.
   */
  async #startingPoint(): Promise<{ state: MachineState; known: { mark: boolean; sessions: boolean } }> {
    const { lost, limits, firstIndex, entries } = this.#remains;
    const blank = blankState(limits);
    const applied = this.#row(TABLE_META);
    const mark = applied ? decodeApplied(applied) : blank.mark;
    const table = this.#row(TABLE_DEDUP);
    const { dedup, index: tableIndex } = table ? DedupTable.decode(table, limits) : { ...blank, index: 0 };
    const shown = Math.max(mark.index, tableIndex, await this.#survey(mark.index));
    const from = this.#key(TABLE_META);
    const isMarkHit = applied === null || lost.some((rows) => overlap(rows, { from, to: keyAfter(from) }));
    // The log's head went only when the store had it. If a whole mark says otherwise, the store has gone back.
    const index = Math.max(shown, firstIndex - 1);
    if (index > mark.index && !isMarkHit) this.#doubts.addAll();
    replayDedup(dedup, entries(tableIndex + 1), index);
    const epochs = EpochStarts.decode(this.#row(TABLE_EPOCHS) ?? NO_BYTES);
    const state = {
      ...blank,
      mark: { ...mark, index },
      dedup,
      salts: applied ? SaltSets.decode(behindApplied(applied)) : blank.salts,
      epochs: index === mark.index && epochs.lastEpoch === mark.epoch ? epochs : blank.epochs,
    };
    return { state, known: { mark: !isMarkHit, sessions: firstIndex <= tableIndex + 1 } };
  }

  /** Reads every row, and writes the times of values to expire again. Resolves with the highest version. */
  async #survey(markIndex: number): Promise<number> {
    const { store, partition, meta } = this.#remains;
    const range = { ...storeRange(partition, meta.generation), bytesMax: PAGE_BYTES };
    let highest = 0;
    for (let from: Uint8Array | null = range.from; from !== null; ) {
      const { rows, more } = await store.page({ ...range, from });
      const expiries: StoreWrite[] = [];
      for (const [key, { kind, version, expiresAt }] of this.#valuesIn(rows)) {
        highest = Math.max(highest, version);
        if (expiresAt > 0) expiries.push(this.#sealed(TABLE_EXPIRIES, NO_BYTES, expiryRow(expiresAt, key)));
        // The mark that is gone may have said that it is salted, and only a part of a sum.
        if (kind === 'counter' && version > markIndex) this.#doubts.addKey(key);
      }
      await write(store, expiries);
      from = more ? keyAfter(rows.at(-1)!.key) : null;
    }
    return highest;
  }

  *#valuesIn(rows: readonly StoreRow[]): Generator<[Uint8Array, StoredValue]> {
    for (const { key, value } of rows) {
      const relative = relativeKey(key);
      const row = relative.subarray(1);
      if (unlessBad(() => verifyRow(relative, value)) === null) {
        // Its key may be what is wrong with it: then any other one may be missing.
        this.#doubts.addAll();
        this.#bad.push({ key, value: null });
      } else if (relative[0] === TABLE_VALUES) yield [row, decodeValue(row, value)];
    }
  }

  #key(table: number, row = NO_BYTES): Buffer {
    return storeKey(this.#remains.partition, this.#remains.meta.generation, table, row);
  }

  /** The only row of a table; undefined: there is none; null: it is bad. */
  #row(table: number): Buffer | null | undefined {
    const bytes = this.#remains.store.getSync(this.#key(table));
    return bytes && unlessBad(() => openRow(NO_BYTES, bytes));
  }

  #sealed(table: number, bytes: Uint8Array, row = NO_BYTES): StoreWrite {
    return { key: this.#key(table, row), value: sealRow(row, bytes) };
  }
}

/**
 * Makes a state of what is left. Resolves with the meta of an empty log behind it, to be written once the store is synced. Rejects
 * with `UnknownEntryError` before anything has changed.
 */
export function salvage(remains: Remains): Promise<ReplicaMeta> {
  return new Salvage(remains).run();
}
