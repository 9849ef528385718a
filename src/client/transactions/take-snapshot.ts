/**
 * Takes a snapshot of the whole cluster. The client makes every node pause its commits, and releases the nodes
 * once all have paused. It then looks up what the nodes' views lack: the parts of committed transactions that
 * were still locked, and the sub-counters of salted counters.
 * INVARIANT: no node is released before all have answered their hold, and the views are used only if the
 * releases vouch for every partition, with moduli that divide the keys without gap or overlap.
 */

import { NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import { impliedCount, type PartitionMap, slicesOf } from '../../common/cluster/partition-map.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { CLUSTER_SNAPSHOT_HOLD_MS, CLUSTER_SNAPSHOT_HOLD_MS_MAX } from '../../common/limits.ts';
import { backoff } from '../../common/load/backoff.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import { parseCounter } from '../../common/text/text.ts';
import type {
  Reply,
  SnapshotOperation,
  SnapshotPart,
  SnapshotPartition,
  SnapshotReply,
} from '../../wire/protocol/index.ts';
import {
  type CallOptions,
  callSpec,
  checkOptionNames,
  type ResultOf,
  throwUnexpectedReply,
  timeoutOf,
} from '../calls/index.ts';
import { nameOf } from '../contention/index.ts';
import { CallDeadline, type KeyspaceContext, mapBounded } from '../context/index.ts';
import { addToCounter, type Patch } from './patches.ts';

/** Options of `db.snapshot`. They apply to taking the snapshot, and not to its reads. */
export type SnapshotOptions = Pick<CallOptions, 'timeoutMs' | 'signal'>;

/** A snapshot's read view of one partition. */
export interface PartitionView {
  /** The id of the node's read view that shows the partition. */
  readonly view: string;
  /** The log index of the partition's state in the view. */
  readonly index: number;
  /** When the partition stopped committing for the snapshot, in Unix ms by its leader's clock. */
  readonly time: number;
  /** The changes that the view lacks, by key name. */
  readonly patches: Map<string, Patch>;
}

/** The open views of a snapshot. */
export interface SnapshotViews {
  /** The map of keys to partitions at the snapshot's moment. Later splits do not change it. */
  readonly map: PartitionMap;
  /** The view of each partition of that map. */
  readonly views: Map<number, PartitionView>;
}

const OPTION_NAMES: ReadonlySet<string> = new Set(['timeoutMs', 'signal']);
/** The longest wait for one node's hold or release. The holds of the other nodes have lapsed by then. */
const STEP_TIMEOUT_MS = 2 * CLUSTER_SNAPSHOT_HOLD_MS_MAX;
/** The pause after a failed try, which doubles, so that tries rarely pause a cluster that lacks a leader. */
const RETRY_MS = { first: 10, max: 1_000 };
/** The number of prepared parts that are read at a time. Each may be as large as a batch. */
const READS_AT_A_TIME = 8;
/** The errors after which another try may succeed. */
const TRANSIENT: ReadonlySet<string> = new Set([
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'NOT_READY',
  'NO_QUORUM',
  'OVERLOADED',
  'SHUTTING_DOWN',
  'VIEW_GONE',
]);

const asReply: ResultOf<Reply> = (reply) => reply;
const asSnapshotReply: ResultOf<SnapshotReply> = (reply, operation) =>
  reply.snapshot ?? throwUnexpectedReply(reply, operation);

function send<R>(
  context: KeyspaceContext,
  resultOf: ResultOf<R>,
  snapshot: SnapshotOperation,
  options: CallOptions,
): Promise<R> {
  const spec = callSpec(context, 'snapshot', resultOf, NO_BYTES, options);
  spec.transactional = { snapshot };
  spec.session = null;
  return context.runner.submit(spec);
}

/** Renews or closes the views of a snapshot. Never rejects: an unused view ends by itself after a minute. */
export async function sendToViews(
  context: KeyspaceContext,
  step: 'SNAPSHOT_RENEW' | 'SNAPSHOT_CLOSE',
  partitions: ReadonlyMap<number, { readonly view: string }>,
): Promise<void> {
  const views = new Map([...partitions].map(([partition, { view }]) => [view, partition]));
  const options = { timeoutMs: STEP_TIMEOUT_MS };
  await Promise.allSettled(
    [...views].map(([view, partition]) => send(context, asReply, { step, view, partition }, options)),
  );
}

/** Returns the prepared parts of a snapshot's partitions whose transactions have committed in the snapshot. */
export function findUnfinishedParts(partitions: readonly SnapshotPartition[]): SnapshotPart[] {
  // A part counts only with the vote that its home has recorded, because a late request can prepare it again.
  const voteOf = ({ transaction, partition, index }: SnapshotPart): string =>
    `${transaction} ${partition} ${index}`;
  const committed = new Set(partitions.flatMap((partition) => partition.committed.map(voteOf)));
  return partitions.flatMap(({ prepared }) => prepared.filter((part) => committed.has(voteOf(part))));
}

type Captured = SnapshotPartition & { readonly view: string };

class SnapshotTaker {
  readonly #context: KeyspaceContext;
  readonly #deadline: CallDeadline;
  #holdMs = CLUSTER_SNAPSHOT_HOLD_MS;

  constructor(context: KeyspaceContext, deadline: CallDeadline) {
    this.#context = context;
    this.#deadline = deadline;
  }

  async take(): Promise<SnapshotViews> {
    const { cluster } = this.#context;
    let { partitions } = cluster;
    for (let pauseMs = RETRY_MS.first; ; pauseMs = backoff(pauseMs, RETRY_MS.max, 1)) {
      const captured = new Map<number, Captured>();
      try {
        await this.#capture(captured);
        return { map: this.#mapOf(captured), views: await this.#complete(captured) };
      } catch (error) {
        void sendToViews(this.#context, 'SNAPSHOT_CLOSE', captured);
        // Splits in a row leave only short gaps in which every partition has a leader.
        if (cluster.partitions > partitions) pauseMs = RETRY_MS.first;
        partitions = cluster.partitions;
        const isTransient = error instanceof RingkeepError && TRANSIENT.has(error.code);
        if (!isTransient || !(await this.#deadline.pause(pauseMs * (0.5 + Math.random() / 2)))) throw error;
      }
    }
  }

  async #step(operation: SnapshotOperation): Promise<SnapshotReply> {
    const options = this.#deadline.nextOptions;
    const reply = await send(this.#context, asSnapshotReply, operation, {
      ...options,
      timeoutMs: Math.min(STEP_TIMEOUT_MS, options.timeoutMs!),
    });
    for (const { partition, modulus } of reply.partitions)
      if (modulus) this.#context.cluster.learn({ partition, modulus });
    return reply;
  }

  /** Holds and releases all nodes, and adds each partition that a node vouches for to `captured`. */
  async #capture(captured: Map<number, Captured>): Promise<void> {
    const { partitions: targets } = await this.#step({ step: 'SNAPSHOT_LOCATE', partition: 0 });
    const startedAt = performance.now();
    const holdMs = this.#holdMs;
    const holds = await Promise.allSettled(
      targets.map(({ partition }) => this.#step({ step: 'SNAPSHOT_HOLD', partition, holdMs })),
    );
    const views = holds.flatMap((hold) => (hold.status === 'fulfilled' ? hold.value.view : []));
    if (views.length === holds.length && performance.now() - startedAt > holdMs / 2)
      this.#holdMs = Math.min(CLUSTER_SNAPSHOT_HOLD_MS_MAX, 2 * holdMs);
    const release = async (view: string): Promise<void> => {
      const { partitions } = await this.#step({ step: 'SNAPSHOT_RELEASE', partition: 0, view });
      // Two holds reach the same node if a leader has moved in between. Either of their views will do.
      const added = partitions.filter(({ partition }) => !captured.has(partition));
      for (const partition of added) captured.set(partition.partition, { ...partition, view });
      if (added.length === 0) void sendToViews(this.#context, 'SNAPSHOT_CLOSE', new Map([[0, { view }]]));
    };
    const releases = await Promise.allSettled(views.map(release));
    for (const result of [...holds, ...releases]) if (result.status === 'rejected') throw result.reason;
  }

  /**
   * Returns the map that the captured moduli imply. A parent thereby reveals a child that has no leader yet.
   * @throws RingkeepError UNAVAILABLE if a partition of that map was not captured with its modulus
   */
  #mapOf(captured: ReadonlyMap<number, Captured>): PartitionMap {
    const { basePartitions } = this.#context.cluster;
    const counts = [...captured.values()].map(({ partition, modulus = 0 }) =>
      impliedCount({ partition, modulus }, basePartitions),
    );
    const map = { basePartitions, partitions: maxOf(counts, basePartitions) };
    for (const { partition, modulus } of slicesOf(map)) {
      const found = captured.get(partition);
      if (found !== undefined && (found.modulus || basePartitions) === modulus) continue;
      const text = `partition ${partition} had no steady leader while the snapshot was taken, or its node answered too slowly`;
      throw new RingkeepError('UNAVAILABLE', text, 'not_applied', { partition });
    }
    assert(captured.size === map.partitions, 'a snapshot has one view of each partition');
    return map;
  }

  /** Reads the changes that the views lack. */
  async #complete(captured: ReadonlyMap<number, Captured>): Promise<Map<number, PartitionView>> {
    const result = new Map(
      [...captured].map(([partition, { view, index, time = 0 }]) => [
        partition,
        { view, index, time, patches: new Map<string, Patch>() },
      ]),
    );
    const add = (partition: number, patch: Patch): void =>
      void result.get(partition)!.patches.set(nameOf(patch.keyspace, patch.key), patch);
    const read = (operation: SnapshotOperation): Promise<Reply> =>
      send(
        this.#context,
        asReply,
        { ...operation, view: result.get(operation.partition)!.view },
        this.#deadline.nextOptions,
      );
    const all = [...captured.values()];
    const readPart = async ({ partition, transaction }: SnapshotPart): Promise<void> => {
      const { changes } = await read({ step: 'SNAPSHOT_READ_PREPARED', partition, transaction });
      for (const { keyspace, key, deleted, value, codec, expiresAt } of changes!.changes) {
        const isGone = deleted || (expiresAt > 0 && expiresAt <= result.get(partition)!.time);
        const content = isGone ? undefined : { value: ownCopy(value), codec, expiresAt, version: 0 };
        add(partition, { keyspace, key: ownCopy(key), apply: () => content });
      }
    };
    await mapBounded(findUnfinishedParts(all), readPart, READS_AT_A_TIME);
    const counters = all.flatMap(({ partition, counters: salted }) =>
      salted.map((counter) => ({ home: partition, counter })),
    );
    const readCounter = async ({ home, counter }: (typeof counters)[number]): Promise<void> => {
      const readOne = (partition: number): Promise<Reply> =>
        read({ step: 'SNAPSHOT_READ_SUB_COUNTER', partition, counter });
      const replies = await Promise.all(counter.salts!.partitions.map(readOne));
      const sum = replies.reduce(
        (total, { value }) => total + (value!.found ? parseCounter(value!.value)! : 0n),
        0n,
      );
      const key = ownCopy(counter.key);
      add(home, {
        keyspace: counter.keyspace,
        key,
        isAddition: true,
        apply: (before) => addToCounter(key, before, sum, 0),
      });
    };
    await mapBounded(counters, readCounter, READS_AT_A_TIME);
    return result;
  }
}

/** Takes a snapshot, and resolves with the view of each partition. The caller must close the views. */
export async function takeSnapshot(
  context: KeyspaceContext,
  options: SnapshotOptions,
): Promise<SnapshotViews> {
  checkOptionNames('snapshot', options, OPTION_NAMES);
  const deadline = new CallDeadline(options, timeoutOf(context, options));
  if (context.cluster.partitions === 0) await context.runner.ready(deadline.remainingMs);
  return new SnapshotTaker(context, deadline).take();
}
