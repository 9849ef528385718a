/**
 * Follows the failover after a node was killed: waits until its partitions have new leaders, and combines that time
 * with the outages that the clients observed.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { StatusSummary } from '#src/cli/admin/status-summary.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { commonGaps, computeOutage, type Gap } from '../load/gaps.ts';
import { monotonicMs } from '../load/monotonic.ts';
import type { Failover, RunEvent } from '../report/events.ts';
import type { ClusterUnderTest } from './cluster.ts';

/** The record of a node kill and the recovery that followed. Times are in monotonic ms. */
export interface Kill {
  readonly node: string;
  readonly at: number;
  /** Partitions that the node led. */
  readonly partitions: readonly number[];
  /**
   * The time at which all the node's partitions had an established leader again. Null if polling ended first.
   */
  readonly leaderBackAt: number | null;
}

const POLL_MS = 25;

/**
 * Returns the id of the node that a fault hits. The target `leader` means the leader of `partition` or, if `partition`
 * is null, the node that leads the most partitions.
 */
export function chooseVictim(status: StatusSummary, target: string, partition: number | null): string {
  const alive = status.nodes.filter((node) => node.alive);
  if (target === 'leader') {
    const hot = status.partitions.find((candidate) => candidate.partition === partition)?.leader;
    const [most] = [...alive].sort((a, b) => b.leads - a.leads);
    const victim = hot ?? most?.id;
    if (victim !== undefined) return victim;
  } else if (alive.some(({ id }) => id === target)) return target;
  throw new RingkeepError(
    'INVALID_ARGUMENT',
    `there is no node ${target} that is running; there are ${alive.map(({ id }) => id).join(', ')}`,
  );
}

/**
 * Resolves with the time at which every partition in the list `led` has an established leader of a later
 * epoch than the list records. Resolves with null if that has not happened by the time `until`, or when
 * `stopped` fires.
 */
export async function waitForNewLeaders(
  cluster: Pick<ClusterUnderTest, 'status'>,
  led: StatusSummary['partitions'],
  until: number,
  stopped?: AbortSignal,
): Promise<number | null> {
  const epochs = new Map(led.map(({ partition, epoch }) => [partition, epoch]));
  while (monotonicMs() < until && !stopped?.aborted) {
    // A status request may fail during a failover. The next iteration retries it.
    const status = await cluster.status().catch(() => null);
    const recovered = (status?.partitions ?? []).filter(
      ({ partition, epoch, established }) => established && epoch > (epochs.get(partition) ?? Infinity),
    );
    if (recovered.length === led.length) return monotonicMs();
    await delay(POLL_MS);
  }
  return null;
}

/** Computes the outage that a kill caused, and the events to mark on the run's timeline. */
export function analyzeFailover(
  kill: Kill,
  gaps: readonly (readonly Gap[])[],
  run: { readonly measureFrom: number; readonly endAt: number },
): { readonly failover: Failover; readonly events: RunEvent[] } {
  const { node, at, partitions, leaderBackAt } = kill;
  const outage = computeOutage(commonGaps(gaps), partitions, at, { from: run.measureFrom, to: run.endAt });
  const second = (time: number) => (time - run.measureFrom) / 1_000;
  const after = (time: number | null) => (time === null ? null : Math.max(0, time - at));
  const events: RunEvent[] = [
    { event: 'kill', second: second(at), detail: `${node} was killed with SIGKILL` },
  ];
  const mark = (event: RunEvent['event'], time: number | null, detail: string) => {
    if (time !== null) events.push({ event, second: second(time), detail });
  };
  const led = `partitions that ${node} led`;
  mark('first success', outage.firstSuccess, `on one of the ${partitions.length} ${led}`);
  mark('all served', outage.allServed, `the last of the ${led} served an operation again`);
  mark('leader back', leaderBackAt, `all ${led} have a leader again`);
  return {
    failover: {
      node,
      killSecond: second(at),
      led: partitions.length,
      used: outage.partitions,
      firstSuccessMs: after(outage.firstSuccess),
      allServedMs: after(outage.allServed),
      leaderBackMs: after(leaderBackAt),
      longestGapMs: outage.longestGapMs,
      longestGapPartition: outage.longestGapPartition,
    },
    events,
  };
}
