/**
 * Holds what a node knows about its disk: whether it is full, and how much room is left for writes and for replica
 * transfers. The shell reports its measurements here. `probe` writes a record so that the disk can be timed.
 */
import type { Host } from './host/index.ts';
import type { ReplicaSet } from './replica-set.ts';

/** The parts of the node that the disk's status affects. */
export interface DiskStatusNode
  extends Pick<
    Host,
    'now' | 'event' | 'appendWal' | 'diskReserve' | 'diskHeadroom' | 'diskLedger' | 'valueBudget'
  > {
  readonly replicas: ReplicaSet;
}

/** The status of one node's disk. */
export class DiskStatus {
  /** True if the disk is too full for further values. */
  isFull = false;
  /** The time at which `isFull` last became true. */
  #fullAt = 0;
  readonly #node: DiskStatusNode;

  constructor(node: DiskStatusNode) {
    this.#node = node;
  }

  /** How long the disk has been full, in ms. 0 if it is not full. */
  get fullForMs(): number {
    return this.isFull ? this.#node.now - this.#fullAt : 0;
  }

  /** Records whether the disk is too full for new values, and if so, whether it has room for deletes and expiry. */
  setFull(isFull: boolean, hasRoomForRemovals = false): void {
    const node = this.#node;
    if (isFull !== this.isFull)
      node.event({ level: isFull ? 'error' : 'info', event: isFull ? 'disk_full' : 'disk_ok' });
    if (isFull && !this.isFull) this.#fullAt = node.now;
    this.isFull = isFull;
    if (node.diskReserve.update(isFull, hasRoomForRemovals, node.now))
      for (const { follower } of node.replicas.drivers.values()) follower.repeatReply();
  }

  /** Handles the periodic report of free disk space, which determines whether replica transfers are accepted. */
  onFreeSpace(freeBytes: number): void {
    const { diskHeadroom } = this.#node;
    const wasExhausted = diskHeadroom.isExhausted;
    diskHeadroom.update(freeBytes);
    if (wasExhausted === diskHeadroom.isExhausted) return;
    this.#node.event({
      level: wasExhausted ? 'info' : 'warn',
      event: wasExhausted ? 'room_for_copies' : 'no_room_for_copies',
    });
  }

  /**
   * Handles a measurement of the free disk space above the disk reserve, which limits the writes in progress. Deletes may
   * also use `usableReserveBytes` of the reserve.
   */
  onRoom(roomBytes: number, usableReserveBytes: number): void {
    const { diskLedger, replicas, valueBudget } = this.#node;
    const otherBytes = valueBudget.rewrittenBytes + valueBudget.snapshotBytes;
    diskLedger.measure(roomBytes, replicas.byPartition, otherBytes, usableReserveBytes);
  }

  /** Writes one replica's metadata again, unchanged, so that the disk can be timed. Returns false if there is no replica. */
  probe(): boolean {
    const replica = [...this.#node.replicas.byPartition.values()].find(({ isDropped }) => !isDropped);
    if (replica === undefined) return false;
    this.#node.appendWal({ type: 'meta', partition: replica.partition, meta: replica.meta });
    return true;
  }
}
