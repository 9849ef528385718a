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

interface Kept extends StateView {
  usedAt: number;
  /** Pages that are being read. */
  reading: number;
}

/** The read views of one node. */
export class ReadViews {
  readonly #host: Host;
  readonly #kept = new Map<string, Kept>();
  /** Views that are being opened to be kept. */
  #opening = 0;

  constructor(host: Host) {
    this.#host = host;
  }

  get size(): number {
    return this.#kept.size;
  }

  /** Takes a place for a view that is to be kept; returns why there is none. It is given back by `keep`, or `release`. */
  reserve(partition: number): RingkeepError | null {
    if (this.#kept.size + this.#opening < READ_VIEWS_MAX) {
      this.#opening++;
      return null;
    }
    const text = `this node keeps ${READ_VIEWS_MAX} read views, and no more`;
    return new RingkeepError('OVERLOADED', text, 'not_applied', { partition, retryAfterMs: 1_000 });
  }

  /** A view for which there is a place is not kept after all. */
  release(): void {
    this.#opening--;
  }

  /** Keeps a view open for which a place was reserved, and returns its id. */
  keep(state: StateView): string {
    this.#opening--;
    const id = readViewId(this.#host.options.nodeId, this.#host.uniqueId());
    this.#kept.set(id, { ...state, usedAt: this.#host.now, reading: 0 });
    return id;
  }

  /** The view of that id, which is in use until `released`; undefined: it is not there any more. */
  use(id: string): StateView | undefined {
    const kept = this.#kept.get(id);
    if (kept === undefined || kept.view.isRevoked) return undefined;
    kept.reading++;
    kept.usedAt = this.#host.now;
    return kept;
  }

  /** A page has been read. */
  released(id: string): void {
    const kept = this.#kept.get(id);
    if (kept === undefined) return;
    kept.reading--;
    kept.usedAt = this.#host.now;
  }

  /** Gives a view up. */
  close(id: string): void {
    const kept = this.#kept.get(id);
    if (kept === undefined) return;
    this.#kept.delete(id);
    this.#host.store({ kind: 'closeView', view: kept.view });
  }

  /** Closes the views that are idle, and those that the store has revoked. */
  tick(): void {
    for (const [id, { view, usedAt, reading }] of this.#kept)
      if (reading === 0 && (view.isRevoked || this.#host.now - usedAt >= READ_VIEW_IDLE_MS)) this.close(id);
  }
}
