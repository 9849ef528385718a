/**
 * A simulated client that is the production engine, with its links, runs and rules, on virtual time: routed, or direct where it is given no
 * routers. It asks for the same kinds of operations as sim-client.ts does, and for several at once, and passes the same checks.
 * It takes no decision of its own.
 */

import { asBatchReceipt } from '../../../src/client/calls/batch.ts';
import { Session } from '../../../src/client/calls/session.ts';
import { asEntry, asReceipt } from '../../../src/client/calls/specs.ts';
import { ClientReporter } from '../../../src/client/engine/events.ts';
import { Operation as Call } from '../../../src/client/engine/operation.ts';
import { RETRY_DEFAULTS } from '../../../src/client/engine/retry-policy.ts';
import { OperationRunner } from '../../../src/client/engine/runner.ts';
import { toLatin1 } from '../../../src/common/bytes.ts';
import { assert } from '../../../src/common/errors.ts';
import { partitionOf } from '../../../src/common/hash.ts';
import type { ClientChecks, Operation, Wish } from '../checks/client-checks.ts';
import { requestName } from '../checks/ghost.ts';
import { guarded, simClock } from '../sim-clock.ts';
import type { World } from '../world.ts';
import { type DirectSurroundings, directTransport } from './direct-transport.ts';
import { inputsOf, wireItems } from './sim-batch.ts';
import { ackOf } from './sim-client.ts';
import { inputOf, nextBurst, nextOperation, type Workload, type WorkloadClient } from './workload.ts';

/** What a routed client works with. */
export interface RoutedSurroundings extends DirectSurroundings {
  readonly world: World;
  /** Places of the routers that it knows of; none: it goes to the nodes. */
  readonly routers: readonly string[];
  readonly checks: ClientChecks;
  readonly workload: Workload;
}

interface Running {
  readonly operation: Operation;
  readonly done: (applied: boolean) => void;
}

const LEVELS = {
  linearizable: 'READ_LINEARIZABLE',
  quorum: 'READ_QUORUM',
  session: 'READ_SESSION',
  stale: 'READ_STALE',
} as const;

const CONNECT_MS = 500;
const BYTES_CODEC = 1;
/** Part of its turns in which it makes several calls. */
const BURSTS = 0.3;

export class SimRoutedClient implements WorkloadClient {
  readonly id: string;
  open = 0;
  private readonly around: RoutedSurroundings;
  private readonly clientId: Uint8Array;
  private readonly runner: OperationRunner;
  private readonly running = new Map<Call, Running>();
  private readonly session = new Session();
  private values = 0;
  private stopped = false;

  constructor(id: string, around: RoutedSurroundings) {
    const { world, sessions, nodes, routers, workload } = around;
    const isRouted = routers.length > 0;
    this.id = id;
    this.around = around;
    this.clientId = Buffer.from(world.random.id(), 'latin1');
    const options = {
      transport: isRouted ? sessions.connector(id) : directTransport(id, around),
      reporter: new ClientReporter(undefined),
      recorder: this.recorder(),
      retry: RETRY_DEFAULTS,
      clientId: this.clientId,
      ackAllClientId: Buffer.from(world.random.id(), 'latin1'),
      connectTimeoutMs: CONNECT_MS,
      operationsMax: 1_000,
      operationBytesMax: 1_000_000,
      gatherFrom: world.pick([1, 1, 2, 8]),
      clock: simClock(world, id),
    };
    const endpoints = isRouted ? routers : nodes.map((node) => node.id);
    this.runner = new OperationRunner({ ...options, mode: isRouted ? 'routed' : 'direct', endpoints });
    for (let lane = 0; lane < workload.concurrency; lane += 1) this.think();
  }

  stop(): void {
    this.stopped = true;
  }

  /** Its sessions hear of that by themselves. */
  nodeStopped(): void {}

  run(wish: Wish, done: (applied: boolean) => void): void {
    const { world, checks, workload } = this.around;
    const { kind, key, condition, ttlMs, items } = wish;
    assert(kind !== 'check', 'checks are in batches');
    const partition = partitionOf(Buffer.from(key), workload.partitions);
    this.values += 1;
    const input = inputOf(wish, this.id, this.values);
    const inputs = inputsOf(items, input);
    const seen = wish.level === 'session' ? this.session.get(partition) : null;
    const operation = checks.call({ ...wish, client: this.id, partition, input, request: '', seen }, inputs);
    const call = new Call({
      kind,
      resultOf: kind === 'get' ? asEntry : kind === 'batch' ? asBatchReceipt : asReceipt,
      keyspace: '',
      key: Buffer.from(key),
      deadline: world.now + workload.timeoutMs,
      ack: ackOf(wish, workload),
      condition,
      put: kind === 'put' ? { value: Buffer.from(input), codec: BYTES_CODEC, ttlMs } : null,
      delta: kind === 'increment' ? wish.delta : 0,
      ttlMs: kind === 'put' ? 0 : ttlMs,
      batch: kind === 'batch' ? wireItems(items, inputs) : null,
      slidingMs: 0,
      isRun: false,
      idempotencyKey: Buffer.from(wish.once),
      salt: null,
      unread: wish.unread,
      scan: null,
      watch: null,
      level: LEVELS[wish.level],
      maxStalenessMs: wish.maxStalenessMs,
      session: this.session,
      signal: null,
    });
    call.resolve = () => {};
    // Under which id it went where it has not counted.
    const startOver = call.startOver.bind(call);
    call.startOver = () => {
      this.name(call, operation);
      startOver();
    };
    call.reject = (error) => {
      this.name(call, operation);
      if (error.code === 'WRITE_LOST') checks.lossTold(operation, error.epoch ?? 0, call.get);
      checks.failed(operation, error.outcome, error.code);
      this.finish(call, error.outcome === 'applied');
    };
    this.open += 1;
    this.running.set(call, { operation, done });
    guarded(world, this.id, () => this.runner.start(call));
  }

  private think(): void {
    const { world, workload, checks } = this.around;
    world.schedule(world.between(0, workload.thinkMs * 2), () => {
      if (this.stopped) return;
      const wishes = world.chance(BURSTS)
        ? nextBurst(world, workload)
        : [nextOperation(world, workload, checks)];
      let open = wishes.length;
      const done = (): void => {
        if (--open === 0) this.think();
      };
      for (const wish of wishes) this.run(wish, done);
    });
  }

  /** Where the engine tells the answers themselves, not what callers make of them. */
  private recorder(): ConstructorParameters<typeof OperationRunner>[0]['recorder'] {
    return {
      clock: () => 0,
      succeeded: (call, _result, { receipt, value }) => {
        const { operation } = this.running.get(call)!;
        const { checks } = this.around;
        this.name(call, operation);
        if (call.run?.isInquiry) this.around.world.count('run found by an inquiry');
        if (receipt != null) checks.acknowledged(operation, receipt);
        else if (value != null) checks.read(operation, value);
        this.finish(call, true);
      },
      failed: () => {},
    };
  }

  /** The request id that all attempts had: known only now, since the engine takes a sequence when it first has a route. It is that of its run, if it has one. */
  private name(carried: Call, operation: Operation): void {
    if (!carried.isWrite) return;
    const call = carried.run ?? carried;
    const own = call.sequences?.clientId ?? this.clientId;
    operation.request = requestName(toLatin1(own.length > 0 ? own : this.clientId), call.sequence);
    if (call.partition >= 0) operation.pins.push({ partition: call.partition, request: operation.request });
  }

  private finish(call: Call, applied: boolean): void {
    const { done } = this.running.get(call)!;
    this.running.delete(call);
    this.open -= 1;
    done(applied);
  }
}
