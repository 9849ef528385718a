/**
 * What brings a cluster back after faults, as whoever watches over it would: processes that have ended are started again,
 * and damage that nobody has met is looked for by a scrub.
 * INVARIANT: a fault that takes data begins only when every replica is whole and no damage is left over from an earlier one: two
 * damaged replicas of a partition are more than docs/GUARANTEES.md (A2) allows.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import { badReplicas, type ScrubReply } from '#src/wire/protocol/index.ts';
import type { ClusterProcess } from './process.ts';
import type { ProcessCluster } from './process-cluster.ts';
import type { FaultImpact, Recovery } from './target.ts';

const STARTS_MAX = 3;
const HEALTH_CHECK_MS = 2_000;
const SCRUB_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

/** Starts a node until it keeps running. Nothing is done to its directory: it has to mend that by itself (docs/DAMAGE.md). */
export async function restartUntilRunning(node: ClusterProcess): Promise<void> {
  for (let tries = 0; tries < STARTS_MAX && !node.running; tries += 1) await node.start().catch(() => {});
  if (!node.running) await node.start();
}

/** Brings a cluster of the run's own back. */
export class ManagedRecovery implements Recovery {
  /** Processes that have ended and were not asked to. */
  #exits: { readonly name: string; readonly how: string }[] = [];
  readonly #cluster: ProcessCluster;
  /** Nodes whose directory was damaged: they may end at any time until the scrub is through. */
  readonly #damaged = new Set<string>();
  /** Nodes that a fault hits at present: it may end them. */
  readonly #targeted = new Set<string>();

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    for (const process of [...cluster.processes, ...cluster.spares, ...cluster.etcd]) {
      const { name } = process;
      process.onUnexpectedExit = (how) => void this.#exits.push({ name, how });
    }
  }

  /** A fault is on. Those of disks and limits may end the node that they hit, and no others may. */
  onFault(target: string, { family, destroys }: FaultImpact): void {
    if (family !== 'disk' && family !== 'limits') return;
    for (const { name } of this.#cluster.nodes) {
      if (!new RegExp(`\\b${name}\\b`).test(target)) continue;
      this.#targeted.add(name);
      if (destroys === true) this.#damaged.add(name);
    }
  }

  /** Returns what processes did since this was asked last that no fault explains which was on meanwhile. The faults are over. */
  takeUnexplainedExits(): string[] {
    const findings = this.#exits.filter(({ name }) => !this.#targeted.has(name) && !this.#damaged.has(name));
    this.#exits = [];
    this.#targeted.clear();
    return findings.map(({ name, how }) => `${name} exited unexpectedly, ${how}`);
  }

  /**
   * Starts what has ended and waits until every replica is whole; faults that were on are over then. Resolves with how long that
   * took, ms. Rejects with RingkeepError NOT_READY if it is not within the time.
   */
  async waitUntilHealthy(timeoutMs: number): Promise<number> {
    const start = performance.now();
    for (;;) {
      try {
        // A node may end by itself more than once: on a disk that failed, under another incarnation.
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
    await Promise.all(
      stopped.map(async (process) => {
        if (this.#damaged.has(process.name)) await restartUntilRunning(process);
        else await process.start();
      }),
    );
  }

  /**
   * Scrubs until all replicas agree and every bad one has been replaced. Resolves with how many were bad. Rejects with RingkeepError
   * NOT_READY if that does not come about.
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
            // Until now they might.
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
        // A node ends by itself where its store meets what is damaged.
        if (!(error instanceof RingkeepError)) throw error;
        lastProblem = error.message;
      }
      await this.waitUntilHealthy(Math.max(HEALTH_CHECK_MS, until - performance.now()));
    }
    throw new RingkeepError('NOT_READY', `the scrub did not finish: ${lastProblem}`);
  }

  /** Whether damaged nodes have removed what they had of replicas that were replaced: they may end where they meet the damage. */
  async #areReplacedReplicasRemoved(): Promise<boolean> {
    const nodes = this.#cluster.nodes.filter(({ name }) => this.#damaged.has(name));
    const replies = await Promise.all(nodes.map((node) => this.#cluster.status(node)));
    return replies.every(({ json }) => (JSON.parse(json) as { readonly clearing: number }).clearing === 0);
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
