/**
 * A simulated client that scans and watches ranges of keys. It runs the production engine on virtual time,
 * through routers or directly at the nodes. scanner.ts and watcher.ts choose the requests and interpret the answers.
 */

import type { ScanPage } from '../../../src/client/calls/results.ts';
import { createSpec } from '../../../src/client/calls/specs.ts';
import { Operation } from '../../../src/client/engine/operation.ts';
import { yields } from '../../../src/client/engine/priority.ts';
import type { OperationRunner } from '../../../src/client/engine/runner.ts';
import { asPage } from '../../../src/client/scans/scan.ts';
import { asChanges } from '../../../src/client/subscriptions/index.ts';
import { NO_BYTES } from '../../../src/common/bytes/bytes.ts';
import { type PartitionMap, partitionMapOf, type Slice } from '../../../src/common/cluster/partition-map.ts';
import type { RingkeepError } from '../../../src/common/errors.ts';
import type { Changes, ScanOperation, WatchOperation } from '../../../src/wire/protocol/messages.ts';
import { runGuarded } from '../sim-clock.ts';
import type { World } from '../world.ts';
import { type ClientMode, createEngine, type EngineDeps } from './engine.ts';
import type { Workload } from './workload.ts';

/** The dependencies of such a client. */
export interface RangeClientDeps extends EngineDeps {
  readonly world: World;
  readonly workload: Pick<Workload, 'partitions'>;
}

/** The fields of an operation that differ from the defaults. */
type CallSpec = Pick<Operation['spec'], 'kind' | 'resultOf'> & Partial<Operation['spec']>;

/** Sends one request at a time, or many. */
export class RangeClient {
  readonly id: string;
  /** Questions without an answer. */
  open = 0;
  private readonly world: World;
  private readonly runner: OperationRunner;
  private readonly deps: RangeClientDeps;

  constructor(id: string, mode: ClientMode, deps: RangeClientDeps) {
    this.id = id;
    this.world = deps.world;
    this.deps = deps;
    this.runner = createEngine(id, mode, deps, {
      recorder: null,
      clientId: Buffer.from(`${id}-range-client`.slice(0, 16).padEnd(16)),
      ackAllClientId: Buffer.from(`${id}-ack-all-client`.slice(0, 16).padEnd(16)),
    });
  }

  /** The partitions, as far as this client knows them. */
  get map(): PartitionMap {
    const { cluster } = this.runner;
    return partitionMapOf(cluster.partitions > 0 ? cluster : this.deps.workload);
  }

  /** Asks for a page; `done` is called once, with null for the page if there was an error. */
  scan(
    { modulus, ...scan }: ScanOperation & Slice,
    timeoutMs: number,
    done: (page: ScanPage | null, error: RingkeepError | null) => void,
  ): void {
    this.send({ kind: 'scan', resultOf: asPage, modulus, scan, watch: null }, timeoutMs, done);
  }

  /** Asks for changes, likewise. */
  watch(
    { modulus = 0, ...watch }: WatchOperation & Partial<Slice>,
    timeoutMs: number,
    done: (changes: Changes | null, error: RingkeepError | null) => void,
  ): void {
    this.send({ kind: 'watch', resultOf: asChanges, modulus, scan: null, watch }, timeoutMs, done);
  }

  private send<T>(
    spec: CallSpec,
    timeoutMs: number,
    done: (result: T | null, error: RingkeepError | null) => void,
  ): void {
    const { world, id, runner } = this;
    const deadline = world.now + timeoutMs;
    const operation = new Operation({
      ...createSpec(spec.kind, spec.resultOf, '', NO_BYTES, deadline),
      ...spec,
    });
    operation.isLowPriority = yields(operation.spec, world.chance(0.25) ? 'low' : 'normal');
    const end = (result: T | null, error: RingkeepError | null): void => {
      this.open -= 1;
      done(result, error);
    };
    operation.resolve = (result) => end(result as T, null);
    operation.reject = (error) => end(null, error);
    this.open += 1;
    runGuarded(world, id, () => runner.start(operation));
  }
}
