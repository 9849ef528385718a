/**
 * What the processes of a run tell of themselves: resident memory, changes of leaders, losses that nodes have counted, planned
 * changes that became others. From their metrics, their logs and the system; never from what clients saw.
 */
import { readFileSync } from 'node:fs';
import type { ChaosCluster } from './cluster/index.ts';
import { StallDetector } from './stall-detector.ts';
import type { Window } from './stats.ts';
import { nowUs } from './workload/index.ts';

/** A partition has another leader. */
export interface LeaderChange {
  /** µs of the history's clock. */
  readonly at: number;
  readonly partition: number;
  readonly node: string;
  readonly epoch: number;
}

/** What was seen. */
export interface MonitorReport {
  /** The most resident memory of any process, bytes; null: not all of them can be seen. */
  readonly residentMax: number | null;
  readonly leaderChanges: readonly LeaderChange[];
  /** While the router did not answer: from the first time that it was asked in vain to the last. */
  readonly routerOutages: readonly Window[];
  /** Writes at `leader` that replicas have found lost in their own logs; null: nobody can read what they log. */
  readonly earlyCounted: number | null;
  /** When this program itself stood still. */
  readonly harnessStalls: readonly Window[];
}

const POLL_MS = 250;
const WRITES_LOST_EVENT = 'leader_writes_lost';
const UNPLANNED_EVENT = 'planned_change_became_unplanned';

function readResidentBytes(pid: number): number {
  try {
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? 0) * 1_024;
  } catch {
    return 0;
  }
}

/** Looks at a cluster several times a second. */
export class Monitor {
  readonly #cluster: ChaosCluster;
  readonly #epochs = new Map<number, number>();
  readonly #changes: LeaderChange[] = [];
  readonly #routerOutages: Window[] = [];
  #answered = true;
  #residentMax = 0;
  #unplanned = 0;
  #timer: NodeJS.Timeout | null = null;
  #polling: Promise<void> = Promise.resolve();
  #stallDetector: StallDetector | null = null;

  constructor(cluster: ChaosCluster) {
    this.#cluster = cluster;
  }

  async start(): Promise<void> {
    this.#stallDetector = new StallDetector();
    await this.#poll();
    this.#changes.length = 0;
    this.#unplanned = await this.#countUnplanned();
    this.#timer = setInterval(() => {
      this.#polling = this.#polling.then(() => this.#poll());
    }, POLL_MS);
  }

  async #poll(): Promise<void> {
    for (const { pid } of this.#cluster.processes)
      if (pid > 0) this.#residentMax = Math.max(this.#residentMax, readResidentBytes(pid));
    const requestedAt = nowUs();
    const topology = await this.#cluster.topology().catch(() => null);
    if (topology === null) {
      const from = this.#answered ? requestedAt : this.#routerOutages.pop()!.from;
      this.#routerOutages.push({ from, to: requestedAt });
    }
    this.#answered = topology !== null;
    const at = nowUs();
    for (const { partition, epoch, leader } of topology?.records ?? []) {
      if (leader === null || (this.#epochs.get(partition) ?? -1) >= epoch) continue;
      this.#epochs.set(partition, epoch);
      this.#changes.push({ at, partition, node: leader.node, epoch });
    }
  }

  async #countUnplanned(): Promise<number> {
    const lines = (this.#cluster.logs ?? []).map((log) => log.logged(UNPLANNED_EVENT));
    return (await Promise.all(lines)).flat().length;
  }

  /** Whether a planned change has become another since this was asked last; null: nobody can read what processes log. */
  async unplannedSinceLast(): Promise<boolean | null> {
    if (this.#cluster.logs === null) return null;
    const before = this.#unplanned;
    this.#unplanned = await this.#countUnplanned();
    return this.#unplanned > before;
  }

  /** Looks no more. */
  stopTimers(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#stallDetector?.stop();
  }

  async stop(): Promise<MonitorReport> {
    this.stopTimers();
    await this.#polling;
    const { logs, isSingleMachine: oneMachine } = this.#cluster;
    let earlyCounted = 0;
    for (const log of logs ?? []) {
      for (const line of await log.logLines()) {
        if (line.event === WRITES_LOST_EVENT) earlyCounted += Number(line.lost ?? 0);
      }
    }
    return {
      residentMax: oneMachine ? this.#residentMax : null,
      leaderChanges: this.#changes,
      routerOutages: this.#routerOutages,
      earlyCounted: logs === null ? null : earlyCounted,
      harnessStalls: this.#stallDetector?.windows ?? [],
    };
  }
}
