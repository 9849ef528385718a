/**
 * TopologyService.Watch on a router: every watcher gets the full topology first, then the changes.
 * INVARIANT: a slow watcher costs at most BEHIND_BYTES and one message: while it is behind, changes are not queued for it;
 * once it has caught up it gets the newest full topology, which carries everything that it missed.
 */
import { RingkeepError } from '../../common/errors.ts';
import type { RouterRecord, Topology } from '../../common/topology.ts';
import type { EndSink, Peer, TopologyHandler, TopologyPush } from '../../wire/protocol/index.ts';

/** Unread bytes from which on a watcher is behind. */
const BEHIND_BYTES = 1024 * 1024;
const NOT_READY_RETRY_MS = 200;

interface Watcher {
  readonly push: TopologyPush;
  /** Who it is, if it is a router. */
  readonly router: RouterRecord | null;
  behind: boolean;
}

/** All who watch the topology at this router. */
export class TopologyWatchers implements TopologyHandler {
  readonly #full: () => Topology | null;
  readonly #onRouters: () => void;
  readonly #watchers = new Set<Watcher>();

  /** `full` returns the newest whole topology, or null before the cluster is formed. `onRouters`: one has come or gone. */
  constructor(full: () => Topology | null, onRouters: () => void = () => {}) {
    this.#full = full;
    this.#onRouters = onRouters;
  }

  /** Returns the routers among them, the one that came last at the end. */
  routers(): RouterRecord[] {
    return [...this.#watchers].flatMap(({ router }) => router ?? []);
  }

  get watchers(): number {
    return this.#watchers.size;
  }

  /** @throws RingkeepError NOT_READY before the cluster is formed */
  onWatch({ hello }: Peer, push: TopologyPush): EndSink {
    const full = this.#full();
    if (full === null) {
      const details = { retryAfterMs: NOT_READY_RETRY_MS };
      throw new RingkeepError('NOT_READY', 'the cluster is not formed yet', 'not_applied', details);
    }
    const router = (hello.role === 'router' && hello.router) || null;
    const watcher: Watcher = { push, router, behind: false };
    this.#watchers.add(watcher);
    push.send(full);
    if (router !== null) this.#onRouters();
    return {
      onEnd: () => {
        this.#watchers.delete(watcher);
        if (router !== null) this.#onRouters();
      },
    };
  }

  /** Sends a change to everybody who keeps up. */
  broadcast(change: Topology): void {
    for (const watcher of this.#watchers) {
      if (watcher.push.bufferedBytes > BEHIND_BYTES) watcher.behind = true;
      if (!watcher.behind) watcher.push.send(change);
    }
  }

  /** Sends the full topology to watchers that have caught up. To be called now and then. */
  tick(): void {
    for (const watcher of this.#watchers) {
      if (!watcher.behind || watcher.push.bufferedBytes > 0) continue;
      const full = this.#full();
      if (full === null) return;
      watcher.behind = false;
      watcher.push.send(full);
    }
  }
}
