/**
 * Runs the node core on real time: feeds it events, carries its effects out in their order, once per event-loop turn,
 * so that everything that arrives in one turn shares WAL groups and messages. It takes no decisions.
 * INVARIANT: an exception out of the core or the WAL ends the node (`fail`): a broken invariant is never run past.
 */
import { performance } from 'node:perf_hooks';
import { assert, FailStop } from '../../common/errors.ts';
import { TICK_MS } from '../../common/limits.ts';
import type { Topology } from '../../common/topology.ts';
import type { PeerMessage, ReplicaReport, Reply, SealReply } from '../../wire/protocol/index.ts';
import type { CoreEvent, Effects, NodeCore, StoreEffect } from '../core/index.ts';
import type { Store } from '../store/index.ts';
import type { Wal, WalListener } from '../wal/index.ts';

/** What takes records, messages and replies. Each feeds the runner as well, so they are made after it. */
export interface RunnerPorts {
  readonly wal: Wal;
  readonly peers: { send(node: string, messages: PeerMessage[]): void };
  readonly streams: { reply(connection: number, replies: Reply[]): void };
}

/** Where the other effects go. */
export interface RunnerOutputs {
  sendController(part: { sealReplies?: SealReply[]; reports?: ReplicaReport[] }): void;
  topologyChanged(change: Topology): void;
  event(event: CoreEvent): void;
  /** Called once. */
  failed(error: Error): void;
}

/** Runs one node core on real time. */
export class CoreRunner implements WalListener {
  readonly core: NodeCore;
  readonly #store: Store;
  readonly #outputs: RunnerOutputs;
  readonly #wall: () => number;
  readonly #timers = new Set<NodeJS.Timeout>();
  #ports: RunnerPorts | null = null;
  #isWalFull = false;
  #isSpaceLow = false;
  #scheduled = false;
  #stopped = false;
  #tickedAt = performance.now();

  constructor(core: NodeCore, store: Store, outputs: RunnerOutputs, wall = Date.now) {
    this.#wall = wall;
    this.core = core;
    this.#store = store;
    this.#outputs = outputs;
  }

  /** Called once, when the WAL is recovered and before the core is restored. */
  attach(ports: RunnerPorts): void {
    this.#ports = ports;
  }

  /** Feeds one event to the core; its effects are carried out at the end of this event-loop turn. */
  run(event: (core: NodeCore) => void): void {
    if (this.#stopped) return;
    try {
      this.core.advance(performance.now(), this.#wall());
      event(this.core);
    } catch (error) {
      return this.fail(error);
    }
    if (this.#scheduled) return;
    this.#scheduled = true;
    setImmediate(() => this.#carryOut());
  }

  /** Called every `TICK_MS`: tells the core how much later than that it is. */
  tick(): void {
    const now = performance.now();
    const lateMs = Math.max(0, now - this.#tickedAt - TICK_MS);
    this.#tickedAt = now;
    this.run((core) => core.tick(lateMs));
  }

  durable(lsn: number): void {
    // Records from before are those that mend the log, not the core's.
    if (this.#ports !== null) this.run((core) => core.durable(lsn));
  }

  full(isFull: boolean): void {
    this.#isWalFull = isFull;
    this.spaceLow(this.#isSpaceLow);
  }

  /** Tells the core whether its disk counts as full: for this, or since the WAL finds no room. */
  spaceLow(isLow: boolean): void {
    this.#isSpaceLow = isLow;
    this.run((core) => core.diskFullChanged(this.#isWalFull || isLow));
  }

  failed(error: Error): void {
    this.fail(new FailStop('the WAL cannot be made durable', error));
  }

  /** The WAL's timers. They run after `stop` too, since the WAL is closed later. */
  readonly schedule = (delayMs: number, run: () => void): void => {
    const timer = setTimeout(() => {
      this.#timers.delete(timer);
      run();
    }, delayMs);
    this.#timers.add(timer.unref());
  };

  clearTimers(): void {
    for (const timer of this.#timers) clearTimeout(timer);
  }

  /** Ends the node for good. */
  fail(error: unknown): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#outputs.failed(error instanceof Error ? error : new Error(String(error)));
  }

  /** Takes no more events; what is scheduled is dropped. */
  stop(): void {
    this.#stopped = true;
  }

  #carryOut(): void {
    this.#scheduled = false;
    if (this.#stopped) return;
    try {
      this.#perform(this.core.take());
    } catch (error) {
      this.fail(error);
    }
  }

  #perform(effects: Effects): void {
    const wal = this.#ports?.wal;
    const outputs = this.#outputs;
    if (wal !== undefined) {
      let lsn = 0;
      for (const record of effects.wal) lsn = wal.append(record);
      assert(lsn === 0 || lsn === this.core.appendedLsn, 'the WAL and the core count records alike');
      if (lsn > 0) wal.flush();
      for (const { partition, from, countMax, bytesMax, done } of effects.walReads) {
        wal.read(partition, from, countMax, bytesMax, (error, result) => this.run(() => done(error, result)));
      }
      if (effects.walFloors !== null) wal.truncateHead(effects.walFloors.floors, effects.walFloors.keepBytes);
    }
    for (const effect of effects.store) this.#performStore(effect);
    this.#sendPeers(effects.peers);
    const { sealReplies, reports } = effects;
    if (sealReplies.length > 0 || reports.length > 0) outputs.sendController({ sealReplies, reports });
    this.#reply(effects.replies);
    for (const event of effects.events) outputs.event(event);
    if (effects.topologyChanged !== null) outputs.topologyChanged(effects.topologyChanged);
  }

  #sendPeers(peers: Effects['peers']): void {
    if (peers.length === 0) return;
    const batches = new Map<string, PeerMessage[]>();
    for (const { node, message } of peers) {
      const batch = batches.get(node);
      if (batch === undefined) batches.set(node, [message]);
      else batch.push(message);
    }
    for (const [node, batch] of batches) this.#ports!.peers.send(node, batch);
  }

  #reply(replies: Effects['replies']): void {
    if (replies.length === 0) return;
    const batches = new Map<number, Reply[]>();
    for (const { connection, reply } of replies) {
      const batch = batches.get(connection);
      if (batch === undefined) batches.set(connection, [reply]);
      else batch.push(reply);
    }
    for (const [connection, batch] of batches) this.#ports!.streams.reply(connection, batch);
  }

  #performStore(effect: StoreEffect): void {
    const store = this.#store;
    switch (effect.kind) {
      case 'write':
        return store.write(effect.batch, (error) => this.run(() => effect.done(error)));
      case 'get':
        return store.get(effect.key, (error, value) => this.run(() => effect.done(error, value)));
      case 'openView':
        return store.openView((error, view) => this.run(() => effect.done(error, view)));
      case 'readView':
        return effect.view.read(effect, (error, result) => this.run(() => effect.done(error, result)));
      case 'closeView':
        return effect.view.close();
      case 'sync':
        return store.sync((error) => this.run(() => effect.done(error)));
      case 'clear':
        return store.clear(effect.from, effect.to, (error) => {
          if (error !== null) this.fail(error);
        });
    }
  }
}
