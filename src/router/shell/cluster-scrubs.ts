/**
 * Scrubs of the whole cluster on demand: asks the leader of every partition for one, follows them to their ends, and goes on
 * with the next leader where one has changed meanwhile. It compares nothing itself: the leaders do.
 * INVARIANT: a run ends by itself, whether anybody asks for it or not: a partition without a leader, and one that stays
 * undecided, is given up after a stated time.
 * INVARIANT: a replica that was found damaged while a run was under way is in what the run tells, also where the leader that had begun to
 * compare has changed meanwhile, and the next one finds the replica replaced.
 */
import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import { MANUAL_SCRUBS_MAX } from '../../common/limits.ts';
import type { NodeRecord, Replica, Topology } from '../../common/topology.ts';
import {
  addRepairStatus,
  badReplicas,
  blankScrub,
  type PartitionScrub,
  type ScrubCall,
  type ScrubReply,
} from '../../wire/protocol/index.ts';

/** What it needs of its router; times in ms. */
export interface ClusterScrubsOptions {
  topology(): Topology | null;
  /** Why partitions are not served. */
  unavailable(): ReadonlyMap<number, string>;
  /** Calls Admin.Scrub of a node. */
  requestScrub(node: NodeRecord, request: ScrubCall): Promise<ScrubReply>;
  readonly pollMs?: number;
  /** After so long without a leader that answers, a partition is given up. */
  readonly leaderlessMs?: number;
}

const POLL_MS = 200;
const LEADERLESS_MS = 15_000;
/** An undecided scrub is asked for again so often, in case it met a restart or a change of leaders. */
const ATTEMPTS_MAX = 3;
const RETRY_MS = 1_000;
/** Runs under way at a time; further ones are refused. */
const ACTIVE_SCRUBS_MAX = 16;

/** One partition of a run. */
interface PartitionProgress {
  readonly partition: number;
  status: PartitionScrub;
  isFinal: boolean;
  /** Where it was asked for, and the number of the run there; null: nowhere at present. */
  assignment: { readonly node: string; readonly run: number } | null;
  attempts: number;
  notBefore: number;
  /** Since when nobody leads it or answers for it. */
  lastReplyAt: number;
  /** Replicas whose nodes have said since it began that they are damaged, by id. */
  readonly damaged: Map<string, Replica>;
}

/** Runs of this router process by number. */
export class ClusterScrubs {
  readonly #options: ClusterScrubsOptions;
  readonly #scrubs = new Map<number, readonly PartitionProgress[]>();
  #stopped = false;

  constructor(options: ClusterScrubsOptions) {
    this.#options = options;
  }

  /**
   * Begins a run (`run` 0), or tells how one stands.
   * @throws RingkeepError NOT_READY before the cluster is formed, INVALID_ARGUMENT for a partition or run that there is
   * not, OVERLOADED
   */
  handle({ run, partitions }: ScrubCall): ScrubReply {
    const topology = this.#options.topology();
    if (topology === null) throw new RingkeepError('NOT_READY', 'the cluster is not formed yet');
    const number = run === 0 ? this.#begin(partitions, topology) : run;
    const parts = this.#scrubs.get(number);
    if (parts === undefined)
      throw new RingkeepError('INVALID_ARGUMENT', `this process knows of no scrub ${run}`);
    return { run: number, partitions: parts.map(({ status }) => addRepairStatus(status, topology)) };
  }

  /** A node has said that its replica is damaged. */
  recordDamage(partition: number, replica: Replica): void {
    for (const parts of this.#scrubs.values())
      for (const part of parts)
        if (part.partition === partition && !part.isFinal) part.damaged.set(replica.id, replica);
  }

  /** Follows nothing any more. */
  stop(): void {
    this.#stopped = true;
  }

  #begin(requested: readonly number[], topology: Topology): number {
    const unknown = requested.find((partition) => partition >= topology.partitions);
    if (unknown !== undefined)
      throw new RingkeepError('INVALID_ARGUMENT', `there is no partition ${unknown}`);
    const open = [...this.#scrubs.values()].filter((parts) => parts.some(({ isFinal }) => !isFinal));
    if (open.length >= ACTIVE_SCRUBS_MAX) {
      const details = { retryAfterMs: RETRY_MS };
      throw new RingkeepError(
        'OVERLOADED',
        `${ACTIVE_SCRUBS_MAX} scrubs are under way`,
        'not_applied',
        details,
      );
    }
    const all = Array.from({ length: topology.partitions }, (_, partition) => partition);
    const now = performance.now();
    const parts = [...new Set(requested.length > 0 ? requested : all)].map((partition): PartitionProgress => {
      const status = blankScrub(partition);
      const times = { notBefore: now, lastReplyAt: now };
      return {
        partition,
        status,
        isFinal: false,
        assignment: null,
        attempts: 0,
        ...times,
        damaged: new Map(),
      };
    });
    // No other process has this number: whoever asks a router that has restarted since is told so.
    const run = randomInt(1, 2 ** 47);
    this.#scrubs.set(run, parts);
    for (const [old, ended] of this.#scrubs) {
      if (this.#scrubs.size <= MANUAL_SCRUBS_MAX) break;
      if (ended.every(({ isFinal }) => isFinal)) this.#scrubs.delete(old);
    }
    void this.#poll(parts);
    return run;
  }

  async #poll(parts: readonly PartitionProgress[]): Promise<void> {
    while (!this.#stopped) {
      const open = parts.filter(({ isFinal }) => !isFinal);
      if (open.length === 0) return;
      await Promise.all([...this.#nextRequests(open)].map((request) => this.#send(request)));
      await delay(this.#options.pollMs ?? POLL_MS, undefined, { ref: false });
    }
  }

  /** What to ask of which node next: to begin, and how runs stand that it has begun. Gives up what has no leader. */
  #nextRequests(
    open: readonly PartitionProgress[],
  ): Iterable<{ node: NodeRecord; run: number; parts: PartitionProgress[] }> {
    const topology = this.#options.topology();
    const nodes = new Map(topology?.nodes.map((node) => [node.id, node]));
    const records = new Map(topology?.records.map((record) => [record.partition, record]));
    const requests = new Map<string, { node: NodeRecord; run: number; parts: PartitionProgress[] }>();
    const now = performance.now();
    for (const part of open) {
      const leader = records.get(part.partition)?.leader;
      const assignment = part.assignment ?? { node: leader?.node ?? '', run: 0 };
      const node = nodes.get(assignment.node);
      if (node === undefined) this.#markUnavailable(part, 'it has no leader', now);
      if (node === undefined || now < part.notBefore) continue;
      const key = `${assignment.node} ${assignment.run}`;
      const request = requests.get(key);
      if (request === undefined) requests.set(key, { node, run: assignment.run, parts: [part] });
      else request.parts.push(part);
    }
    return requests.values();
  }

  async #send(request: {
    node: NodeRecord;
    run: number;
    parts: readonly PartitionProgress[];
  }): Promise<void> {
    const { node, run, parts } = request;
    try {
      const partitions = run === 0 ? parts.map(({ partition }) => partition) : [];
      const reply = await this.#options.requestScrub(node, { run, partitions });
      const found = new Map(reply.partitions.map((scrub) => [scrub.partition, scrub]));
      for (const part of parts) {
        const scrub = found.get(part.partition);
        part.assignment = { node: node.id, run: reply.run };
        if (scrub !== undefined) this.#applyStatus(part, scrub);
      }
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      // A process that was started since knows nothing of the run: whoever leads now is asked again.
      const older = error.code === 'VERSION_MISMATCH';
      const forgotten = error.code === 'INVALID_ARGUMENT' || older;
      const detail = older
        ? `${node.id} uses an older protocol that does not support on-demand scrubs`
        : `${node.id} does not answer: ${error.message}`;
      for (const part of parts) {
        if (forgotten || part.assignment === null || this.#leaderOf(part) !== node.id) part.assignment = null;
        this.#markUnavailable(part, detail, performance.now());
      }
    }
  }

  #leaderOf({ partition }: PartitionProgress): string | undefined {
    return this.#options.topology()?.records.find((record) => record.partition === partition)?.leader?.node;
  }

  #applyStatus(part: PartitionProgress, scrub: PartitionScrub): void {
    const now = performance.now();
    const { state, reason } = scrub;
    if (state === 'SCRUB_UNAVAILABLE') {
      part.assignment = null;
      return this.#markUnavailable(part, reason, now);
    }
    part.lastReplyAt = now;
    if (state === 'SCRUB_UNDECIDED') part.attempts += 1;
    if (state === 'SCRUB_UNDECIDED' && part.attempts < ATTEMPTS_MAX) {
      part.assignment = null;
      part.notBefore = now + RETRY_MS;
      part.status = { ...part.status, reason };
      return;
    }
    part.status = scrub;
    if (state !== 'SCRUB_RUNNING') this.#finish(part);
  }

  /** What it tells is final, with the damage that was met on the way. */
  #finish(part: PartitionProgress): void {
    const { status } = part;
    part.isFinal = true;
    for (const { id } of badReplicas(status)) part.damaged.delete(id);
    if (part.damaged.size === 0) return;
    const damaged = [...status.damaged, ...part.damaged.values()];
    part.status = { ...status, state: 'SCRUB_DAMAGED', damaged };
  }

  #markUnavailable(part: PartitionProgress, reason: string, now: number): void {
    const detail = this.#options.unavailable().get(part.partition) ?? reason;
    part.status = { ...part.status, reason: detail };
    if (now - part.lastReplyAt < (this.#options.leaderlessMs ?? LEADERLESS_MS)) return;
    part.status = { ...part.status, state: 'SCRUB_UNAVAILABLE' };
    this.#finish(part);
  }
}
