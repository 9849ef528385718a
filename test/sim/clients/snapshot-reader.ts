/**
 * Takes and reads a snapshot of the whole simulated cluster, with the same requests as take-snapshot.ts and snapshot.ts
 * of src/client/transactions/. The snapshot must equal the ghost logs at the moment between its holds and its releases.
 */

import type { ScanRow } from '../../../src/client/calls/results.ts';
import { nameOf } from '../../../src/client/features/key-name.ts';
import { addToCounter, type Patch, patchPage, spanOfPage } from '../../../src/client/transactions/patches.ts';
import { findUnfinishedParts } from '../../../src/client/transactions/take-snapshot.ts';
import { toLatin1 } from '../../../src/common/bytes.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import { CLUSTER_SNAPSHOT_HOLD_MS } from '../../../src/common/limits.ts';
import { impliedCount, type Slice } from '../../../src/common/partition-map.ts';
import { parseCounter } from '../../../src/common/text.ts';
import type { Reply, SnapshotOperation, SnapshotPartition } from '../../../src/wire/protocol/messages.ts';
import { isSaltedCounter } from '../checks/salted-counter-checks.ts';
import type { World } from '../world.ts';
import { all, allSettled, sleep, type Task, unwrap } from './tasks.ts';
import type { TransactionClient } from './transaction-client.ts';

/** A partition for which a node has vouched, with the view that shows it and the changes that the view lacks. */
type Captured = SnapshotPartition & Slice & { readonly view: string; readonly patches: Map<string, Patch> };

const STEP_TIMEOUT_MS = 500;

/** One try to take a snapshot. */
export class SnapshotReader {
  /** When the last release was answered, in virtual ms. */
  takenAt = 0;
  readonly #client: TransactionClient;
  readonly #world: World;
  readonly #captured = new Map<number, Captured>();
  /** A description of each key at the snapshot's moment, according to the ghost logs. */
  #expected: string[] = [];

  constructor(client: TransactionClient) {
    this.#client = client;
    this.#world = client.deps.world;
  }

  /** Takes the snapshot, and returns all its rows in key order. Throws `RingkeepError`. */
  *read(): Task<ScanRow[]> {
    const views: string[] = [];
    try {
      yield* this.#capture(views);
      yield* all([this.#addParts(), this.#addSubCounters()]);
      return yield* this.#scan();
    } finally {
      yield* allSettled(views.map((view) => this.#step({ step: 'SNAPSHOT_CLOSE', partition: 0, view })));
    }
  }

  #step(snapshot: SnapshotOperation): Task<Reply> {
    const spec = {
      kind: 'snapshot',
      resultOf: (reply: Reply) => reply,
      transactional: { snapshot },
    } as const;
    return this.#client.call(spec, this.#world.now + STEP_TIMEOUT_MS);
  }

  /** Holds and releases all nodes, and adds the ids of their views to `views`. */
  *#capture(views: string[]): Task {
    const world: World = this.#world;
    const located = yield* this.#step({ step: 'SNAPSHOT_LOCATE', partition: 0 });
    for (const { partition, modulus = 0 } of located.snapshot!.partitions)
      this.#client.learn({ partition, modulus });
    const holdMs = world.pick([1, 1, 3]) * CLUSTER_SNAPSHOT_HOLD_MS;
    const holds = yield* allSettled(
      located.snapshot!.partitions.map(({ partition }) =>
        this.#step({ step: 'SNAPSHOT_HOLD', partition, holdMs }),
      ),
    );
    views.push(...holds.flatMap((hold) => (hold instanceof RingkeepError ? [] : hold.snapshot!.view)));
    // A client may stall at any point, here until its holds have lapsed or their leaders have changed.
    if (world.chance(0.15)) yield* sleep(world.between(0, 1.5 * holdMs));
    const { lengths } = this.#client.deps.checks.transactions.now();
    this.#expected = this.#describeGhosts();
    const releases = yield* all(
      views.map((view) => this.#step({ step: 'SNAPSHOT_RELEASE', partition: 0, view })),
    );
    holds.forEach(unwrap);
    this.takenAt = world.now;
    const { basePartitions } = this.#client.map;
    for (const [at, { snapshot }] of releases.entries())
      for (const each of snapshot!.partitions) {
        world.check(
          each.index === lengths[each.partition],
          () =>
            `snapshot: ${views[at]} shows p${each.partition} as of ${each.index}, but ${lengths[each.partition]} ` +
            'entries were committed between its hold and its release',
        );
        const slice = { partition: each.partition, modulus: each.modulus || basePartitions };
        this.#client.learn(slice);
        this.#captured.set(each.partition, { ...each, ...slice, view: views[at]!, patches: new Map() });
      }
    // Like the SDK, the client learns the count only from the moduli.
    const counts = [...this.#captured.values()].map((slice) => impliedCount(slice, basePartitions));
    if (this.#captured.size === Math.max(basePartitions, ...counts)) return;
    world.count('snapshot lacked a partition');
    throw new RingkeepError('UNAVAILABLE', 'a partition had no steady leader');
  }

  #describeGhosts(): string[] {
    const { checks } = this.#client.deps;
    return [...checks.transactions.currentStates()].flatMap(([name, { kind, content, expiresAt }]) => {
      if (kind === 'absent' || !name.startsWith('\0')) return [];
      const key = name.slice(1);
      const value = isSaltedCounter(key)
        ? Number(content) + checks.counterChecks.subCounterSum(key)
        : content;
      return `${key}=${value} until ${expiresAt}`;
    });
  }

  #readView(operation: SnapshotOperation): Task<Reply> {
    return this.#step({ ...operation, view: this.#captured.get(operation.partition)!.view });
  }

  #patch(partition: number, key: Uint8Array, apply: Patch['apply']): void {
    this.#captured.get(partition)!.patches.set(nameOf('', key), { keyspace: '', key, apply });
  }

  *#addParts(): Task {
    for (const { partition, transaction } of findUnfinishedParts([...this.#captured.values()])) {
      const { changes } = yield* this.#readView({ step: 'SNAPSHOT_READ_PREPARED', partition, transaction });
      for (const change of changes!.changes)
        this.#patch(partition, change.key, () => (change.deleted ? undefined : change));
      this.#world.count('snapshot added a part');
    }
  }

  *#addSubCounters(): Task {
    for (const { partition: home, counters } of this.#captured.values())
      for (const counter of counters) {
        const replies = yield* all(
          counter.salts!.partitions.map((partition) =>
            this.#readView({ step: 'SNAPSHOT_READ_SUB_COUNTER', partition, counter }),
          ),
        );
        const sum = replies.reduce(
          (total, { value }) => total + (value!.found ? parseCounter(value!.value)! : 0n),
          0n,
        );
        this.#patch(home, counter.key, (before) => addToCounter(counter.key, before, sum, 0));
        this.#world.count('snapshot added sub-counters');
      }
  }

  *#scan(): Task<ScanRow[]> {
    const rows: ScanRow[] = [];
    yield* all(
      [...this.#captured.values()].map(({ partition, modulus, view: id, index, patches }) =>
        this.#client.scan(
          { partition, modulus },
          { from: '', to: '' },
          (scan, page) =>
            rows.push(...patchPage(page, spanOfPage('', scan, page), scan.reverse === true, patches).rows),
          { view: { id, index } },
        ),
      ),
    );
    const found = rows.map(
      ({ key, value, expiresAt }) => `${toLatin1(key)}=${toLatin1(value)} until ${expiresAt}`,
    );
    const missing = this.#expected.filter((row) => !found.includes(row));
    const extra = found.filter((row) => !this.#expected.includes(row));
    this.#world.check(
      missing.length === 0 && found.length === this.#expected.length,
      () => `snapshot: ${this.#client.id} reads [${extra.join('; ')}] instead of [${missing.join('; ')}]`,
    );
    this.#world.count('snapshot read');
    return rows.sort((a, b) => Buffer.compare(a.key, b.key));
  }
}
