/** Holds the effects of one turn in lists that later turns reuse. */
import { emptied } from '../../../common/arrays.ts';
import type { Effects } from './effects.ts';
import { PeerQueue } from './peer-queue.ts';

/** The core fills one of these while its caller executes another. */
export class EffectLists implements Effects {
  readonly wal: Effects['wal'] = [];
  readonly walReads: Effects['walReads'] = [];
  walFloors: Effects['walFloors'] = null;
  readonly store: Effects['store'] = [];
  readonly peers: PeerQueue[] = [];
  sealReplies: Effects['sealReplies'] = [];
  reports: Effects['reports'] = [];
  readonly replies: Effects['replies'] = [];
  readonly receipts: number[] = [];
  readonly events: Effects['events'] = [];
  topologyChanged: Effects['topologyChanged'] = null;
  readonly #queues = new Map<string, PeerQueue>();

  /** Returns the queue for a node, to which the caller must add a message. */
  queueFor(node: string): PeerQueue {
    let queue = this.#queues.get(node);
    if (queue === undefined) {
      queue = new PeerQueue(node);
      this.#queues.set(node, queue);
    }
    if (queue.isEmpty) this.peers.push(queue);
    return queue;
  }

  get isEmpty(): boolean {
    const diskCount = this.wal.length + this.walReads.length + this.store.length;
    const sentCount = this.peers.length + this.replies.length + this.receipts.length;
    const otherCount = this.sealReplies.length + this.reports.length + this.events.length;
    return (
      diskCount + sentCount + otherCount === 0 && this.walFloors === null && this.topologyChanged === null
    );
  }

  /** Removes all effects. */
  clear(): void {
    emptied(this.wal);
    emptied(this.walReads);
    this.walFloors = null;
    emptied(this.store);
    while (this.peers.length > 0) this.peers.pop()!.clear();
    // The link to the controller keeps these arrays until it has sent them.
    if (this.sealReplies.length + this.reports.length > 0) {
      this.sealReplies = [];
      this.reports = [];
    }
    emptied(this.replies);
    emptied(this.receipts);
    emptied(this.events);
    this.topologyChanged = null;
  }
}
