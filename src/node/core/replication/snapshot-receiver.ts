/**
 * Installs a snapshot in the store under a new generation number, next to the replica's current rows, and
 * asks the replica to switch to the new rows once all of them are written and synced. The receiver pulls one
 * chunk at a time and retries lost pulls. If the sender no longer has the snapshot, the receiver aborts and
 * deletes the rows that it has written.
 * INVARIANT: until the switch, the old state is unchanged and keeps serving requests; a damaged chunk is
 * never installed.
 */
import { bytesEqual, detached, NO_BYTES, ownCopy } from '../../../common/bytes/bytes.ts';
import type { PeerBody, SnapshotChunk, SnapshotOffer } from '../../../wire/protocol/index.ts';
import type { StoreWrite } from '../../store/index.ts';
import type { Host } from '../host/index.ts';
import {
  type AppliedMark,
  absoluteKey,
  appliedMarkTrailer,
  DamagedRowError,
  DedupTable,
  decodeApplied,
  decodeTrailer,
  dedupLimits,
  EpochStarts,
  type MachineState,
  Outcomes,
  stripRowChecksum,
  TABLE_DEDUP,
  TABLE_EPOCH_TIMES,
  TABLE_EPOCHS,
  TABLE_META,
  TABLE_VALUES,
} from '../state/index.ts';
import { isMove } from '../transfers/index.ts';
import type { Replica } from './replica.ts';
import { chunkChecksum, rowBytes } from './snapshot-sender.ts';

const PULL_RETRY_MS = 1_000;
const STALL_TIMEOUT_MS = 15_000;

/** The callbacks that a snapshot receiver needs from its `Follower`. */
export interface ReceiverHooks {
  /** Sends a message to the leader that offered the snapshot. */
  send(body: PeerBody): void;
  abort(reason: string): void;
  /** Called when the snapshot is complete and synced, so that the replica can switch to it. */
  onInstalled(generation: number, state: MachineState): void;
}

/** Pulls and installs one offered snapshot. */
export class SnapshotReceiver {
  readonly #hooks: ReceiverHooks;
  readonly offer: SnapshotOffer;
  readonly #generation: number;
  readonly #replica: Replica;
  readonly #host: Host;
  /**
   * The store key at which the next chunk starts, without its partition and generation prefix. Empty for the
   * first chunk.
   */
  #cursor: Uint8Array = NO_BYTES;
  /**
   * True while the request for the next chunk is delayed by the node's limit on incoming bandwidth for
   * replica moves.
   */
  #waitsForBudget = false;
  /**
   * The bytes of the node's incoming bandwidth for replica moves that are reserved for the requested chunk. A
   * retry reuses them.
   */
  #reservedBytes = 0;
  /** True while the store is writing a chunk or syncing the completed snapshot. */
  #isWritingToStore = false;
  #closed = false;
  #pulledAt = 0;
  #progressAt: number;
  #mark: AppliedMark | null = null;
  #dedup: DedupTable | null = null;
  #epochs = new EpochStarts();
  /** This row precedes that of the epochs. */
  #epochTimes: Uint8Array = NO_BYTES;
  #trailer = decodeTrailer();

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

  /**
   * Returns true if the next chunk may be requested now. If the replica is being moved, this requires
   * incoming bandwidth for moves, which the call reserves.
   */
  #mayPull(): boolean {
    const host = this.#host;
    const replica = this.#replica;
    const record = host.recordOf(replica.sourcePartition);
    const selfName = { id: replica.meta.replica, node: host.options.nodeId };
    if (this.#reservedBytes > 0 || record === undefined || !isMove(record, selfName)) return true;
    const chunkBytes = host.transfers.chunkBytes(true);
    if (!host.transfers.reserveReceive(chunkBytes, this)) return false;
    this.#reservedBytes = chunkBytes;
    return true;
  }

  /**
   * Ends the bandwidth reservation for a chunk, and refunds or charges the difference from the `bytes` that
   * were actually received.
   */
  #releaseReservation(bytes: number): void {
    if (this.#reservedBytes > 0) this.#host.transfers.refundReceive(this.#reservedBytes - bytes);
    this.#reservedBytes = 0;
  }

  /**
   * Aborts the install and deletes its rows, before low disk space forces the node to reject client writes.
   */
  #abortForDiskSpace(): void {
    this.#host.disk.onTransferAborted(this.#replica.snapshotBytes!);
    this.#hooks.abort('not enough disk space to receive a snapshot');
  }

  /**
   * Resets the timeout after which the install is aborted for lack of progress. The sender repeats its
   * snapshot offer as a keepalive while it delays the next chunk.
   */
  onRepeatedOffer(): void {
    this.#progressAt = this.#host.now;
  }

  /** Verifies a chunk and writes it to the store. Any chunk other than the requested one is ignored. */
  onChunk(chunk: SnapshotChunk): void {
    if (this.#closed || this.#isWritingToStore || chunk.snapshot !== this.offer.snapshot) return;
    // The store must never run out of disk space, so ignore the chunk. It is requested again later, or the
    // install times out.
    if (this.#host.disk.isFull && !chunk.gone) return;
    if (!chunk.gone && !this.#replica.hasTransferHeadroom) return this.#abortForDiskSpace();
    if (chunk.gone) return this.#hooks.abort('the sender has dropped the snapshot');
    if (!bytesEqual(chunk.cursor, this.#cursor)) return;
    if (chunk.keys.length !== chunk.values.length) return;
    if (chunk.checksum !== chunkChecksum(chunk.keys, chunk.values)) {
      this.#replica.event('warn', 'snapshot_chunk_damaged');
      return;
    }
    this.#progressAt = this.#host.now;
    // The chunks of other partitions fill the store's queue. This one is requested again later.
    const { valueBudget } = this.#host;
    if (!valueBudget.mayWriteSnapshot) return;
    this.#isWritingToStore = true;
    const bytes = rowBytes(chunk.keys, chunk.values);
    this.#replica.snapshotBytes! += bytes;
    this.#host.transfers.receivedBytes += bytes;
    this.#host.disk.onSnapshotChunk(bytes);
    this.#releaseReservation(bytes);
    const batch: StoreWrite[] = chunk.keys.map((key, i) => ({
      key: absoluteKey(this.#replica.partition, this.#generation, key),
      value: chunk.values[i]!,
    }));
    try {
      for (const [i, key] of chunk.keys.entries()) this.#inspectRow(key, chunk.values[i]!);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      return this.#hooks.abort(error.message);
    }
    valueBudget.snapshotBytes += bytes;
    this.#host.store({
      kind: 'write',
      batch,
      done: (error) => {
        valueBudget.snapshotBytes -= bytes;
        if (this.#closed) return;
        this.#isWritingToStore = false;
        if (error !== null) return this.#hooks.abort(`store: ${error.message}`);
        if (chunk.done) return this.#finish();
        this.#cursor = detached(chunk.next);
        this.#pull();
      },
    });
  }

  /**
   * Decodes a received row if it holds state that the state machine keeps in memory: the applied index, the
   * locks and salted keys stored with it, the dedup table or the start of each epoch.
   */
  #inspectRow(relative: Uint8Array, value: Uint8Array): void {
    const table = relative[0];
    if (table === TABLE_VALUES) return;
    const row = relative.subarray(1);
    if (table === TABLE_META) {
      const bytes = stripRowChecksum(row, value);
      this.#mark = decodeApplied(bytes);
      this.#trailer = decodeTrailer(appliedMarkTrailer(bytes));
    }
    if (table === TABLE_EPOCH_TIMES) this.#epochTimes = ownCopy(stripRowChecksum(row, value));
    if (table === TABLE_EPOCHS)
      this.#epochs = EpochStarts.decode(stripRowChecksum(row, value), this.#epochTimes);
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
    const matchesOffer = mark?.index === offer.index && mark.epoch === offer.indexEpoch;
    if (mark === null || dedup === null || !matchesOffer || epochs.lastEpoch !== mark.epoch) {
      return this.#hooks.abort('the snapshot is incomplete');
    }
    this.#isWritingToStore = true;
    this.#host.store({
      kind: 'sync',
      done: (error) => {
        if (this.#closed) return;
        this.#closed = true;
        if (error !== null) return this.#hooks.abort(`store: ${error.message}`);
        // A snapshot does not contain the outcomes table, so watches cannot get the changes of the entries up
        // to the snapshot's index.
        const outcomes = new Outcomes(mark.index, null);
        const state = { mark, dedup, epochs, ...this.#trailer, outcomes, checkpointIndex: mark.index };
        this.#hooks.onInstalled(this.#generation, state);
      },
    });
  }

  /**
   * Requests the next chunk again if the request was lost or delayed. Aborts the install if the sender has
   * stalled or disk space is low.
   */
  tick(): void {
    if (this.#closed || this.#isWritingToStore) return;
    if (!this.#replica.hasTransferHeadroom) return this.#abortForDiskSpace();
    if (this.#host.now - this.#progressAt > STALL_TIMEOUT_MS)
      return this.#hooks.abort('the sender stopped responding');
    if (this.#waitsForBudget || this.#host.now - this.#pulledAt > PULL_RETRY_MS) this.#pull();
  }

  /** Stops the install and deletes the rows that it has written. */
  close(): void {
    this.#closed = true;
    this.#releaseReservation(0);
    this.#replica.deleteGeneration(this.#generation);
  }
}
