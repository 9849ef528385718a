/**
 * A simulated client that reads ranges of keys and watches them: the production engine on virtual time, through routers or straight to the nodes. What is asked and
 * what the answers mean is for scanner.ts and watcher.ts.
 */
import { DirectRoutes } from '../../src/client/engine/direct.ts';
import { Engine } from '../../src/client/engine/runner.ts';
import { ClientReporter } from '../../src/client/engine/events.ts';
import { DEFAULT_READ, NO_WRITE, Operation } from '../../src/client/engine/operation.ts';
import type { ScanPage } from '../../src/client/calls/results.ts';
import { RETRY_DEFAULTS } from '../../src/client/engine/retry-policy.ts';
import { RoutedRoutes } from '../../src/client/engine/routed.ts';
import { NO_BYTES } from '../../src/common/bytes.ts';
import type { RingkeepError } from '../../src/common/errors.ts';
import { VALUE_BYTES_CEILING } from '../../src/common/limits.ts';
import type { Changes, ScanOperation, WatchOperation } from '../../src/wire/protocol/messages.ts';
import { type DirectSurroundings, directTransport } from './direct-transport.ts';
import { guarded, simClock } from './sim-clock.ts';
import type { World } from './world.ts';

/** What such a client works with. */
export interface RangeSurroundings extends DirectSurroundings {
  readonly world: World;
  /** Places of the routers that it goes through; none: it goes to the nodes. */
  readonly routers: readonly string[];
}

const CONNECT_MS = 500;

/** Asks one question at a time, or many. */
export class RangeClient {
  readonly id: string;
  /** Questions without an answer. */
  open = 0;
  private readonly world: World;
  private readonly engine: Engine;

  constructor(id: string, around: RangeSurroundings) {
    const { world, sessions, routers, nodes } = around;
    this.id = id;
    this.world = world;
    const isRouted = routers.length > 0;
    const options = {
      transport: isRouted ? sessions.connector(id) : directTransport(id, around),
      reporter: new ClientReporter(undefined),
      recorder: null,
      retry: RETRY_DEFAULTS,
      clientId: Buffer.from(`${id}-range-client`.slice(0, 16).padEnd(16)),
      wholeClientId: Buffer.from(`${id}-never-writes`.slice(0, 16).padEnd(16)),
      connectTimeoutMs: CONNECT_MS,
      operationsMax: 1_000,
      operationBytesMax: 1_000_000,
      valueBytesMax: VALUE_BYTES_CEILING,
      clock: simClock(world, id),
    };
    const endpoints = isRouted ? routers : nodes.map((node) => node.id);
    this.engine = new Engine(options, (host) =>
      isRouted ? new RoutedRoutes(host, endpoints) : new DirectRoutes(host, endpoints),
    );
  }

  /** Asks for a page; `done` is called once, with null for the page if there was an error. */
  scan(
    scan: ScanOperation,
    timeoutMs: number,
    done: (page: ScanPage | null, error: RingkeepError | null) => void,
  ): void {
    this.ask({ kind: 'scan', shape: 'page', scan, watch: null }, timeoutMs, done);
  }

  /** Asks for changes, likewise. */
  watch(
    watch: WatchOperation,
    timeoutMs: number,
    done: (changes: Changes | null, error: RingkeepError | null) => void,
  ): void {
    this.ask({ kind: 'watch', shape: 'changes', scan: null, watch }, timeoutMs, done);
  }

  private ask<T>(
    asked: Pick<Operation['spec'], 'kind' | 'shape' | 'scan' | 'watch'>,
    timeoutMs: number,
    done: (result: T | null, error: RingkeepError | null) => void,
  ): void {
    const { world, id, engine } = this;
    const deadline = world.now + timeoutMs;
    const operation = new Operation({
      ...{ ...NO_WRITE, ...DEFAULT_READ, keyspace: '', key: NO_BYTES, deadline, signal: null },
      ...asked,
    });
    const end = (result: T | null, error: RingkeepError | null): void => {
      this.open -= 1;
      done(result, error);
    };
    operation.resolve = (result) => end(result as T, null);
    operation.reject = (error) => end(null, error);
    this.open += 1;
    guarded(world, id, () => engine.start(operation));
  }
}
