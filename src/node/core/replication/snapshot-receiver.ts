/**
 * Installs a snapshot beside the present state of a replica, under a generation of its own, and asks the replica to
 * switch once everything is in the store and synced. Pulls chunk after chunk; a lost pull is repeated; a snapshot
 * that is gone is given up, and its rows are removed.
 * INVARIANT: until the switch the old state is untouched and goes on answering; a damaged chunk is never installed.
 */
import { bytesEqual, NO_BYTES } from '../../../common/bytes.ts';
import type { SnapshotChunk, SnapshotOffer } from '../../../wire/protocol/index.ts';
import type { StoreWrite } from '../../store/index.ts';
import type { Host, PeerBody } from '../host/index.ts';
import {
  type AppliedMark,
  absoluteKey,
  appliedMarkTrailer,
  DamagedRowError,
  DedupTable,
  decodeApplied,
  dedupLimits,
  EpochStarts,
  type MachineState,
  Outcomes,
  SaltSets,
  storeRange,
  stripRowChecksum,
  TABLE_DEDUP,
  TABLE_EPOCHS,
  TABLE_META,
  TABLE_VALUES,
} from '../state/index.ts';
import { isMove } from '../transfers/index.ts';
import type { Replica } from './replica.ts';
import { chunkChecksum, rowBytes } from './snapshot-sender.ts';

const PULL_RETRY_MS = 1_000;
const STALL_TIMEOUT_MS = 15_000;

/** What a receiver asks of its follower. */
export interface ReceiverHooks {
  /** Sends to the leader that has made the offer. */
  send(body: PeerBody): void;
  abort(reason: string): void;
  /** A complete copy is ready to be switched to. */
  onInstalled(generation: number, state: MachineState): void;
}

/** Pulls and installs one offered snapshot. */
export class SnapshotReceiver {
  readonly #hooks: ReceiverHooks;
  readonly offer: SnapshotOffer;
  readonly #generation: number;
  readonly #replica: Replica;
  readonly #host: Host;
  #cursor: Uint8Array = NO_BYTES;
  /** The node takes no more of moves for now. */
  #waitsForBudget = false;
  /** What was taken of the node's budget for the chunk that is asked for; also when it is asked for again. */
  #reservedBytes = 0;
  #busy = false;
  #closed = false;
  #pulledAt = 0;
  #progressAt: number;
  #mark: AppliedMark | null = null;
  #dedup: DedupTable | null = null;
  #epochs = new EpochStarts();
  #salts = new SaltSets();

  constructor(replica: Replica, offer: SnapshotOffer, hooks: ReceiverHooks) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#hooks = hooks;
    this.offer = offer;
    this.#generation = this.#host.nextGeneration();
    this.#progressAt = this.#host.now;
    this.#pull();
  }

  #pull(): void {
    if (!this.#mayPull()) {
      this.#waitsForBudget = true;
      this.#progressAt = this.#host.now;
      return;
    }
    this.#waitsForBudget = false;
    this.#pulledAt = this.#host.now;
    const { snapshot } = this.offer;
    this.#hooks.send({ body: 'snapshotPull', snapshotPull: { snapshot, cursor: this.#cursor } });
  }

  /** Whether the node may take as much as comes by a pull now. */
  #mayPull(): boolean {
    const host = this.#host;
    const replica = this.#replica;
    const record = host.recordOf(replica.partition);
    const selfName = { id: replica.meta.replica, node: host.options.nodeId };
    if (this.#reservedBytes > 0 || record === undefined || !isMove(record, selfName)) return true;
    const chunkBytes = host.transfers.chunkBytes(true);
    if (!host.transfers.reserveReceive(chunkBytes, this)) return false;
    this.#reservedBytes = chunkBytes;
    return true;
  }

  /** The chunk has come, with so many bytes. */
  #releaseReservation(bytes: number): void {
    if (this.#reservedBytes > 0) this.#host.transfers.refundReceive(this.#reservedBytes - bytes);
    this.#reservedBytes = 0;
  }

  /** What has come so far is removed, before the node has to refuse its clients. */
  #abortForDiskSpace(): void {
    this.#host.diskHeadroom.onTransferAborted(this.#replica.snapshotBytes!);
    this.#hooks.abort('not enough disk space to receive a snapshot');
  }

  /** The sender is there, and says so while it has to wait with the next chunk. */
  onRepeatedOffer(): void {
    this.#progressAt = this.#host.now;
  }

  /** Takes a chunk; anything that is not the one asked for is ignored. */
  onChunk(onChunk: SnapshotChunk): void {
    if (this.#closed || this.#busy || onChunk.snapshot !== this.offer.snapshot) return;
    // Pulled again later, or given up: the store must never meet a full disk.
    if (this.#host.diskFull && !onChunk.gone) return;
    if (!onChunk.gone && !this.#replica.hasTransferHeadroom) return this.#abortForDiskSpace();
    if (onChunk.gone) return this.#hooks.abort('the sender has dropped the snapshot');
    if (!bytesEqual(onChunk.cursor, this.#cursor)) return;
    if (onChunk.keys.length !== onChunk.values.length) return;
    if (onChunk.checksum !== chunkChecksum(onChunk.keys, onChunk.values)) {
      this.#replica.event('warn', 'snapshot_chunk_damaged');
      return;
    }
    this.#busy = true;
    this.#progressAt = this.#host.now;
    const bytes = rowBytes(onChunk.keys, onChunk.values);
    this.#replica.snapshotBytes! += bytes;
    this.#host.transfers.receivedBytes += bytes;
    this.#releaseReservation(bytes);
    const batch: StoreWrite[] = onChunk.keys.map((key, i) => ({
      key: absoluteKey(this.#replica.partition, this.#generation, key),
      value: onChunk.values[i]!,
    }));
    try {
      for (const [i, key] of onChunk.keys.entries()) this.#inspectRow(key, onChunk.values[i]!);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      return this.#hooks.abort(error.message);
    }
    this.#host.store({
      kind: 'write',
      batch,
      done: (error) => {
        if (this.#closed) return;
        this.#busy = false;
        if (error !== null) return this.#hooks.abort(`store: ${error.message}`);
        if (onChunk.done) return this.#finish();
        this.#cursor = onChunk.next;
        this.#pull();
      },
    });
  }

  /** Picks the applied mark, the deduplication table and the starts of epochs out of the rows that pass. */
  #inspectRow(relative: Uint8Array, value: Uint8Array): void {
    const table = relative[0];
    if (table === TABLE_VALUES) return;
    const row = relative.subarray(1);
    if (table === TABLE_META) {
      const bytes = stripRowChecksum(row, value);
      this.#mark = decodeApplied(bytes);
      this.#salts = SaltSets.decode(appliedMarkTrailer(bytes));
    }
    if (table === TABLE_EPOCHS) this.#epochs = EpochStarts.decode(stripRowChecksum(row, value));
    if (table !== TABLE_DEDUP) return;
    const { dedup, index } = DedupTable.decode(stripRowChecksum(row, value), dedupLimits(this.#host.options));
    if (index !== this.offer.index)
      throw new DamagedRowError('the snapshot has an unexpected deduplication index');
    this.#dedup = dedup;
  }

  #finish(): void {
    const { offer } = this;
    const mark = this.#mark;
    const dedup = this.#dedup;
    const epochs = this.#epochs;
    const salts = this.#salts;
    const matchesOffer = mark?.index === offer.index && mark.epoch === offer.indexEpoch;
    if (mark === null || dedup === null || !matchesOffer || epochs.lastEpoch !== mark.epoch) {
      return this.#hooks.abort('the snapshot is incomplete');
    }
    this.#busy = true;
    this.#host.store({
      kind: 'sync',
      done: (error) => {
        if (this.#closed) return;
        this.#closed = true;
        if (error !== null) return this.#hooks.abort(`store: ${error.message}`);
        // What led to the snapshot is not known here.
        const outcomes = new Outcomes(mark.index, null);
        const state = { mark, dedup, epochs, salts, outcomes, checkpointIndex: mark.index };
        this.#hooks.onInstalled(this.#generation, state);
      },
    });
  }

  /** Repeats a lost pull; gives up when nothing has come for long. */
  tick(): void {
    if (this.#closed || this.#busy) return;
    if (!this.#replica.hasTransferHeadroom) return this.#abortForDiskSpace();
    if (this.#host.now - this.#progressAt > STALL_TIMEOUT_MS)
      return this.#hooks.abort('the sender stopped responding');
    if (this.#waitsForBudget || this.#host.now - this.#pulledAt > PULL_RETRY_MS) this.#pull();
  }

  /** Gives up and removes what was written. */
  close(): void {
    this.#closed = true;
    this.#releaseReservation(0);
    this.#host.store({ kind: 'clear', ...storeRange(this.#replica.partition, this.#generation) });
  }
}
