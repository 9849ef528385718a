/**
 * The read views that this node keeps open: partitions as they were at one moment, for pages of scans that name them. A view belongs to the
 * store, so it outlives the leadership under which it was opened, and ends with the process. Its id begins with the node's, by which routers and
 * direct clients find it.
 * INVARIANT: bounded in number; one that nobody has used for READ_VIEW_IDLE_MS is closed, since the store keeps what it shows.
 */
import { RingkeepError } from '../../../common/errors.ts';
import { READ_VIEW_IDLE_MS, READ_VIEWS_MAX } from '../../../common/limits.ts';
import { readViewId } from '../../../wire/protocol/index.ts';
import type { StoreView } from '../../store/index.ts';
import type { Host } from '../host/index.ts';
import type { Replica } from '../replication/index.ts';

/** A replica's state as of an entry. */
export interface StateView {
  readonly replica: Replica;
  readonly view: StoreView;
  /** Copy of the partition that it shows. */
  readonly generation: number;
  /** Last entry that it shows. */
  readonly index: number;
  /** All that may be read in it, if it is kept. */
  readonly keyspace: string;
}

interface RetainedView extends StateView {
  usedAt: number;
  /** Pages that are being read. */
  pinCount: number;
}

/** The read views of one node. */
export class ReadViews {
  readonly #host: Host;
  readonly #views = new Map<string, RetainedView>();
  /** Views that are being opened to be kept. */
  #opening = 0;

  constructor(host: Host) {
    this.#host = host;
  }

  get size(): number {
    return this.#views.size;
  }

  /** Takes a place for a view that is to be kept; returns why there is none. It is given back by `keep`, or `release`. */
  reserve(partition: number): RingkeepError | null {
    if (this.#views.size + this.#opening < READ_VIEWS_MAX) {
      this.#opening++;
      return null;
    }
    const text = `this node has reached its limit of ${READ_VIEWS_MAX} read views; close one and retry`;
    return new RingkeepError('OVERLOADED', text, 'not_applied', { partition, retryAfterMs: 1_000 });
  }

  /** A view for which there is a place is not kept after all. */
  cancelReservation(): void {
    this.#opening--;
  }

  /** Keeps a view open for which a place was reserved, and returns its id. */
  retain(state: StateView): string {
    this.#opening--;
    const id = readViewId(this.#host.options.nodeId, this.#host.uniqueId());
    this.#views.set(id, { ...state, usedAt: this.#host.now, pinCount: 0 });
    return id;
  }

  /** The view of that id, which is in use until `released`; undefined: it is not there any more. */
  pin(id: string): StateView | undefined {
    const retained = this.#views.get(id);
    if (retained === undefined || retained.view.isRevoked) return undefined;
    retained.pinCount++;
    retained.usedAt = this.#host.now;
    return retained;
  }

  /** A page has been read. */
  unpin(id: string): void {
    const retained = this.#views.get(id);
    if (retained === undefined) return;
    retained.pinCount--;
    retained.usedAt = this.#host.now;
  }

  /** Gives a view up. */
  close(id: string): void {
    const retained = this.#views.get(id);
    if (retained === undefined) return;
    this.#views.delete(id);
    this.#host.store({ kind: 'closeView', view: retained.view });
  }

  /** Closes the views that are idle, and those that the store has revoked. */
  tick(): void {
    for (const [id, { view, usedAt, pinCount }] of this.#views)
      if (pinCount === 0 && (view.isRevoked || this.#host.now - usedAt >= READ_VIEW_IDLE_MS)) this.close(id);
  }
}
