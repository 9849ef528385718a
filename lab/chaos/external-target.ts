/**
 * Adapts an already running cluster (external-cluster.ts) as the target of a chaos run. The run relies on the
 * cluster's supervisor to recover from faults, writes to its own keyspace, and deletes that keyspace at the
 * end.
 * INVARIANT: the run does nothing to a cluster that is not healthy at the start.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { assert, RingkeepError } from '#src/common/errors.ts';
import { badReplicas, type PartitionScrub } from '#src/wire/protocol/index.ts';
import {
  type ClusterSize,
  type Comparison,
  type Difference,
  type ExternalCluster,
  type ExternalMember,
  eventually,
  type Recovery,
  type Target,
} from './cluster/index.ts';
import { RECOVERY_TIMEOUT_MS } from './supervision.ts';
import { emptyKeyspace } from './workload/index.ts';

/** How long to wait for a healthy cluster at the start, in ms. If the wait times out, no fault is injected. */
const START_TIMEOUT_MS = 15_000;
/** The time limit for comparing replicas, in ms. The cluster may hold a lot of other users' data. */
const COMPARE_TIMEOUT_MS = 60_000;
const POLL_MS = 100;

/** Recovers an external cluster by waiting for its supervisor to restart the processes. */
class ExternalRecovery implements Recovery {
  readonly #cluster: ExternalCluster;
  /**
   * The last seen start id of each node and router. A different id reveals that the process was restarted.
   */
  readonly #startIds = new Map<ExternalMember, string>();

  constructor(cluster: ExternalCluster) {
    this.#cluster = cluster;
    this.takeUnexplainedExits();
  }

  /** Does nothing, because ExternalCluster already records which processes a fault has terminated. */
  onFault(): void {}

  takeUnexplainedExits(): string[] {
    const findings: string[] = [];
    for (const member of [this.#cluster.router, ...this.#cluster.nodes]) {
      const formerStartId = this.#startIds.get(member) ?? member.startId;
      if (formerStartId !== member.startId && !member.isExitExpected)
        findings.push(`${member.name} was restarted, but no fault of this run terminated it`);
      this.#startIds.set(member, member.startId);
      member.isExitExpected = false;
    }
    return findings;
  }

  async waitUntilHealthy(timeoutMs: number): Promise<number> {
    const start = performance.now();
    await eventually(
      'a healthy cluster',
      async (notYet) => {
        const healthy = await this.#cluster.checkHealth(notYet);
        if (healthy === null) await delay(POLL_MS);
        return healthy;
      },
      timeoutMs,
    );
    return performance.now() - start;
  }

  /** Must never be called: no fault damages the data of an external cluster. */
  async scrub(): Promise<number> {
    assert(false, 'no fault destroys data of an external cluster');
  }
}

/** Returns the problem that a scrub found in a partition, or null if it found none. */
function problemOf(scrub: PartitionScrub): string | null {
  const { partition, state } = scrub;
  const bad = badReplicas(scrub).map(({ node }) => node);
  if (bad.length > 0) return `partition ${partition}: ${bad.join(', ')} differs from the others`;
  return state === 'SCRUB_NO_QUORUM' ? `partition ${partition}: no quorum of its replicas agrees` : null;
}

/**
 * Compares all replicas with a scrub. Each partition is compared at a single log index, so other clients may
 * keep writing. Partitions whose scrub was inconclusive are scrubbed again until COMPARE_TIMEOUT_MS has
 * passed.
 */
async function compareAll(cluster: ExternalCluster): Promise<Comparison> {
  const until = performance.now() + COMPARE_TIMEOUT_MS;
  const found = new Map<number, PartitionScrub>();
  const { records } = await cluster.topology();
  const isUndecided = ({ partition }: { readonly partition: number }): boolean => {
    const scrub = found.get(partition);
    return scrub === undefined || (scrub.state !== 'SCRUB_AGREED' && problemOf(scrub) === null);
  };
  let scrubId = 0;
  while (performance.now() < until && records.some(isUndecided)) {
    try {
      const undecided = records.filter(isUndecided).map(({ partition }) => partition);
      const reply = await cluster.scrub({ run: scrubId, partitions: scrubId === 0 ? undecided : [] });
      for (const scrub of reply.partitions) found.set(scrub.partition, scrub);
      scrubId = reply.partitions.some(({ state }) => state === 'SCRUB_RUNNING') ? reply.run : 0;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      scrubId = 0;
    }
    await delay(POLL_MS);
  }
  const texts = [...found.values()].map(problemOf).filter((text) => text !== null);
  const problems = texts.map((text) => ({ key: null, text }));
  return { problems, uncompared: records.filter(isUndecided).length };
}

class ExternalTarget implements Target<ExternalCluster> {
  readonly cluster: ExternalCluster;
  readonly recovery: ExternalRecovery;
  readonly size: ClusterSize;
  readonly keyspace = `chaos-${randomBytes(6).toString('hex')}`;
  readonly directory = '';
  #isStarted = false;
  #ended: Promise<string> | null = null;

  constructor(cluster: ExternalCluster, size: ClusterSize) {
    this.cluster = cluster;
    this.recovery = new ExternalRecovery(cluster);
    this.size = size;
  }

  async start(): Promise<void> {
    const [active] = (await this.cluster.faults?.list()) ?? [];
    if (active !== undefined)
      throw new RingkeepError(
        'NOT_READY',
        `the cluster has the fault ${active.kind}; end it with \`ringkeep fault heal\``,
      );
    try {
      await this.recovery.waitUntilHealthy(START_TIMEOUT_MS);
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      const text = `the cluster is not healthy, so no fault was injected: ${error.message}`;
      throw new RingkeepError('NOT_READY', text, 'not_applied', { cause: error });
    }
    this.#isStarted = true;
  }

  /** Does nothing, because the run has no proxies between the processes of an external cluster. */
  heal(): void {}

  async compare(): Promise<Comparison> {
    const before = await this.#findHealthProblems();
    if (before.length > 0) return { problems: before, uncompared: this.size.partitions };
    const { problems, uncompared } = await compareAll(this.cluster);
    // Only a health check reveals a process that has exited or was restarted during the scrub.
    return { problems: [...problems, ...(await this.#findHealthProblems())], uncompared };
  }

  /** Waits until the cluster is healthy. Resolves with the reason if it is not healthy in time. */
  async #findHealthProblems(): Promise<Difference[]> {
    try {
      await this.recovery.waitUntilHealthy(RECOVERY_TIMEOUT_MS);
      return [];
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return [{ key: null, text: `the cluster is not healthy at the end: ${error.message}` }];
    }
  }

  tearDown(): Promise<string> {
    this.#ended ??= this.#cleanUp();
    return this.#ended;
  }

  async #cleanUp(): Promise<string> {
    this.cluster.release();
    if (!this.#isStarted) return '';
    try {
      await emptyKeyspace(this.cluster.url, this.cluster.access, this.keyspace);
      return '';
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      return `keys of this run are left in the keyspace ${this.keyspace}: ${error.message}`;
    }
  }
}

/** Creates the target of a chaos run from an already running cluster. */
export async function createExternalTarget(cluster: ExternalCluster): Promise<Target<ExternalCluster>> {
  const { nodes, partitions, basePartitions, replicationFactor } = await cluster.topology();
  return new ExternalTarget(cluster, { nodes: nodes.length, partitions, basePartitions, replicationFactor });
}
