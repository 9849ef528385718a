/**
 * Restores a cluster that the chaos run started itself after faults, as a supervisor would. It restarts
 * processes that have exited, and runs scrubs to find damage that has not been detected yet.
 * INVARIANT: a fault that destroys data begins only when every replica is healthy and no damage remains from
 * an earlier fault. Two damaged replicas of a partition are more than assumption A2 in docs/concepts/guarantees.md
 * allows.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { parseStatus } from '#src/admin/model/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { badReplicas, type ScrubReply } from '#src/wire/protocol/index.ts';
import type { ProcessCluster } from './process-cluster.ts';
import type { FaultImpact, Recovery } from './target.ts';

const HEALTH_CHECK_MS = 2_000;
const SCRUB_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

/** Restores a cluster that the chaos run started itself to health after faults. */
export class ManagedRecovery implements Recovery {
  /** The unexpected process exits since the last call of `takeUnexplainedExits`. */
  #exits: { readonly name: string; readonly how: string }[] = [];
  readonly #cluster: ProcessCluster;
  /**
   * The nodes whose data directory a fault has damaged. They may exit at any time until a scrub has found no
   * more damage.
   */
  readonly #damaged = new Set<string>();
  /** The nodes targeted by an active fault that may make them exit. */
  readonly #targeted = new Set<string>();

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    for (const process of [...cluster.processes, ...cluster.spares, ...cluster.etcd]) {
      const { name } = process;
      process.onUnexpectedExit = (how) => void this.#exits.push({ name, how });
    }
  }

  /**
   * Records that a fault is active on the nodes that are named in the text `target`. Only disk faults and
   * resource limit faults may make such a node exit on its own.
   */
  onFault(target: string, { family, destroys }: FaultImpact): void {
    if (family !== 'disk' && family !== 'limits') return;
    for (const { name } of this.#cluster.nodes) {
      if (!new RegExp(`\\b${name}\\b`).test(target)) continue;
      this.#targeted.add(name);
      if (destroys === true) this.#damaged.add(name);
    }
  }

  /**
   * Returns a message for each unexpected process exit since the last call that no fault in that time
   * explains. Call it after the faults have ended.
   */
  takeUnexplainedExits(): string[] {
    const findings = this.#exits.filter(({ name }) => !this.#targeted.has(name) && !this.#damaged.has(name));
    this.#exits = [];
    this.#targeted.clear();
    return findings.map(({ name, how }) => `${name} exited unexpectedly, ${how}`);
  }

  /**
   * Restarts exited processes and waits until every replica is healthy. Call it after the faults have ended.
   * Resolves with the time taken, in ms. Rejects with RingkeepError NOT_READY on timeout.
   */
  async waitUntilHealthy(timeoutMs: number): Promise<number> {
    const start = performance.now();
    for (;;) {
      try {
        // Restart exited processes on every attempt, because a node may exit on its own more than once, for
        // example after a disk failure or when its data directory gets a new incarnation id.
        await this.#startAll();
        await this.#cluster.whenHealthy(HEALTH_CHECK_MS);
        return performance.now() - start;
      } catch (error) {
        if (!(error instanceof RingkeepError) || performance.now() - start > timeoutMs) throw error;
      }
    }
  }

  async #startAll(): Promise<void> {
    for (const member of this.#cluster.etcd) member.start();
    const stopped = this.#cluster.processes.filter(({ running }) => !running);
    // A damaged data directory is left alone, because the node must repair it by itself (docs/operate/damage.md).
    await Promise.all(stopped.map((process) => process.ensureRunning()));
  }

  /**
   * Scrubs until all replicas agree and every bad replica has been replaced. Resolves with the number of bad
   * replicas. Rejects with RingkeepError NOT_READY on timeout.
   */
  async scrub(): Promise<number> {
    const until = performance.now() + SCRUB_TIMEOUT_MS;
    let bad = 0;
    let lastProblem = 'no scrub has finished';
    while (performance.now() < until) {
      try {
        const { partitions } = await this.#scrubOnce(until);
        const found = partitions.reduce((sum, each) => sum + badReplicas(each).length, 0);
        bad += found;
        if (found === 0 && partitions.every(({ state }) => state === 'SCRUB_AGREED')) {
          if (await this.#areReplacedReplicasRemoved()) {
            // Nodes with injected damage were allowed to exit until this scrub succeeded, so their exits are
            // not reported.
            this.#exits = this.#exits.filter(({ name }) => !this.#damaged.has(name));
            this.#damaged.clear();
            return bad;
          }
          lastProblem = 'a damaged node has not yet removed the data of its replaced replicas';
          await delay(POLL_MS);
          continue;
        }
        lastProblem = partitions
          .map(({ partition, state, reason }) => `${partition} ${state} ${reason}`)
          .join('; ');
      } catch (error) {
        // The scrub request may fail because a node exits when its store reads the damaged data.
        if (!(error instanceof RingkeepError)) throw error;
        lastProblem = error.message;
      }
      await this.waitUntilHealthy(Math.max(HEALTH_CHECK_MS, until - performance.now()));
    }
    throw new RingkeepError('NOT_READY', `the scrub did not finish: ${lastProblem}`);
  }

  /**
   * Resolves with whether the damaged nodes have deleted the data of their replaced replicas. Until they
   * have, they may encounter the damage and exit.
   */
  async #areReplacedReplicasRemoved(): Promise<boolean> {
    const nodes = this.#cluster.nodes.filter(({ name }) => this.#damaged.has(name));
    const replies = await Promise.all(nodes.map((node) => this.#cluster.status(node)));
    return replies.every((reply) => parseStatus(reply).clearing === 0);
  }

  async #scrubOnce(until: number): Promise<ScrubReply> {
    let reply = await this.#cluster.scrub({ run: 0, partitions: [] });
    while (reply.partitions.some(({ state }) => state === 'SCRUB_RUNNING') && performance.now() < until) {
      await delay(POLL_MS);
      reply = await this.#cluster.scrub({ run: reply.run, partitions: [] });
    }
    return reply;
  }
}
