/** What a node answers besides requests: the topology for direct clients, and administration. */
import { RingkeepError } from '../../common/errors.ts';
import { partitionOf } from '../../common/hash.ts';
import type { Topology } from '../../common/topology.ts';
import {
  type AdminHandler,
  type HotReply,
  hotLimit,
  type NodeStatus,
  type SaltedKey,
  type ScrubOrder,
  type ScrubReply,
  type TopologyHandler,
  type TopologyPush,
  withRepair,
} from '../../wire/protocol/index.ts';
import type { Store } from '../store/index.ts';
import type { CoreRunner } from './core-runner.ts';
import { hashPartition } from './partition-hash.ts';

/** Watchers of the topology: the full one first, then every change. */
export class TopologyWatchers {
  readonly #watchers = new Set<TopologyPush>();
  readonly #full: () => Topology | null;

  constructor(full: () => Topology | null) {
    this.#full = full;
  }

  readonly service: TopologyHandler = {
    onWatch: (_peer, push) => {
      const topology = this.#full();
      if (topology === null) {
        const details = { retryAfterMs: 100 };
        throw new RingkeepError('NOT_READY', 'the node knows no topology yet', 'not_applied', details);
      }
      this.#watchers.add(push);
      push.send(topology);
      return { onEnd: () => this.#watchers.delete(push) };
    },
  };

  /** Pushes a change to everybody. */
  push(change: Topology): void {
    for (const watcher of this.#watchers) watcher.send(change);
  }
}

/** Begins a scrub of partitions that are led here, or tells how one stands. */
async function scrub(runner: CoreRunner, { run, partitions }: ScrubOrder): Promise<ScrubReply> {
  let wanted = run;
  if (wanted === 0) {
    // Before the core is told: what it throws ends the node.
    const count = runner.core.topology()?.partitions ?? 0;
    const unknown = partitions.find((partition) => partition >= count);
    if (unknown !== undefined)
      throw new RingkeepError('INVALID_ARGUMENT', `there is no partition ${unknown}`);
    runner.run((core) => {
      wanted = core.scrubs.begin(partitions);
    });
  }
  const found = runner.core.scrubs.tell(wanted);
  if (found === null) throw new RingkeepError('INVALID_ARGUMENT', `this process knows of no scrub ${run}`);
  const topology = runner.core.topology();
  return { run: wanted, partitions: found.map((each) => withRepair(each, topology)) };
}

/** What this node is asked for most. */
export function hotOf({ core }: CoreRunner, limit: number): HotReply {
  const report = core.hot.report(hotLimit(limit));
  const partitions = core.topology()?.partitions ?? 1;
  const keys = report.keys.map((key) => ({ ...key, partition: partitionOf(key.key, partitions) }));
  return { ...report, keys, nodes: [], salts: saltsOf(core) };
}

/** The salted keys of the partitions that are led here, with the nodes that lead those of their copies. */
function saltsOf(core: CoreRunner['core']): SaltedKey[] {
  const reports = core.leaderships().flatMap(({ salting }) => salting.report());
  if (reports.length === 0) return [];
  const leaders = new Map(core.topology()?.records.map(({ partition, leader }) => [partition, leader?.node]));
  const nodeOf = (partition: number): string => leaders.get(partition) ?? '';
  return reports.map((report) => ({
    ...{ ...report, node: core.options.nodeId },
    copies: report.copies.map((copy) => ({ ...copy, node: nodeOf(copy.partition) })),
  }));
}

/** Status, hashes and scrubs. */
export function adminService(
  runner: CoreRunner,
  store: Store,
  own: () => NodeStatus,
  figures: () => object,
  giveUp: (partitions: readonly number[]) => Promise<number>,
): AdminHandler {
  return {
    giveUp: async (_peer, partitions) => ({ ranges: await giveUp(partitions) }),
    status: async () => ({
      topology: runner.core.topology(),
      nodes: [own()],
      replicas: runner.core.reportAll(),
      json: JSON.stringify(figures()),
    }),
    hashPartition: async (_peer, partition) => {
      const replica = runner.core.replicas.byPartition.get(partition);
      if (replica === undefined || !replica.usable) {
        throw new RingkeepError(
          'INVALID_ARGUMENT',
          `this node has no usable replica of partition ${partition}`,
        );
      }
      return hashPartition(store, replica);
    },
    setAck: async () => {
      throw new RingkeepError(
        'INVALID_ARGUMENT',
        'a node does not set defaults of the cluster: ask a router',
      );
    },
    moves: async () => {
      throw new RingkeepError('INVALID_ARGUMENT', 'a node moves no replicas: ask a router');
    },
    hot: async (_peer, limit) => hotOf(runner, limit),
    scrub: (_peer, order) => scrub(runner, order),
  };
}
