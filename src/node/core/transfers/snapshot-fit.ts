/**
 * Notices that a voter's snapshot does not fit on the disk beside the rows that it replaces. The voter cannot catch up then.
 * It only reports this. The controller may remove it from the partition and add an empty replica instead.
 * INVARIANT: a shortage needs both an estimate that exceeded the room at the start, and a disk that has then run short.
 */
import { TRANSFER_RESERVE_FACTOR } from '../../../common/limits.ts';

/** The parts of a replica and its node that `SnapshotFit` reads. */
export interface FittedReplica {
  readonly rowsBytes: number;
  readonly snapshotBytes: number | null;
  readonly log: { readonly lastIndex: number };
  readonly host: {
    readonly options: { readonly diskReserveBytes: number };
    readonly disk: {
      readonly transferRoomBytes: number;
      readonly isShortOfSpace: boolean;
      readonly isFull: boolean;
    };
  };
}

/** Tracks whether the snapshots of one voter fit. */
export class SnapshotFit {
  readonly #replica: FittedReplica;
  /** The estimated size of the latest snapshot, and the room for transfers when it started. */
  #bytes = 0;
  #roomBytes = Number.POSITIVE_INFINITY;
  /** The replica's last index when the space ran out, or -1. The shortage is also over once the log has changed. */
  #shortAtIndex = -1;

  constructor(replica: FittedReplica) {
    this.#replica = replica;
  }

  /** Notes the start of a snapshot of about `bytes`. */
  onStarted(bytes: number): void {
    this.#bytes = bytes;
    this.#roomBytes = this.#replica.host.disk.transferRoomBytes;
    if (bytes <= this.#roomBytes) this.#shortAtIndex = -1;
  }

  /** Checks the disk during a snapshot. Returns true if a shortage has just begun or ended. */
  check(): boolean {
    const { host, snapshotBytes, log } = this.#replica;
    const { disk, options } = host;
    if (snapshotBytes === null || this.#bytes <= this.#roomBytes) return false;
    // Unlike a learner, a voter goes on until the disk is full.
    const leftBytes = disk.transferRoomBytes + (TRANSFER_RESERVE_FACTOR - 1) * options.diskReserveBytes;
    const restFits = !disk.isFull && this.#bytes - snapshotBytes <= leftBytes;
    // The disk is measured only now and then, so either sign alone would make the state flap.
    const hasChanged = this.isShort ? restFits && !disk.isShortOfSpace : !restFits && disk.isShortOfSpace;
    if (hasChanged) this.#shortAtIndex = this.isShort ? -1 : log.lastIndex;
    return hasChanged;
  }

  /** True if the voter is behind because its snapshot does not fit. */
  get isShort(): boolean {
    return this.#shortAtIndex === this.#replica.log.lastIndex;
  }

  /** True if `isShort`, and the snapshot would fit if the replica's rows were deleted first. */
  get asksForReplacement(): boolean {
    return this.isShort && this.#bytes <= this.#roomBytes + this.#replica.rowsBytes;
  }
}
