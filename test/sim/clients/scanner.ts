/**
 * Scans partitions all the time, in either direction, with bounds, pages of all sizes and pauses between them, and reads in read views that it keeps for a
 * while, whatever happens to the cluster meanwhile. What it is told is for range-checks.ts to judge.
 */
import { NO_BYTES } from '../../../src/common/bytes.ts';
import type { RingkeepError } from '../../../src/common/errors.ts';
import type { Random } from '../../../src/common/random.ts';
import type { ScanOperation } from '../../../src/wire/protocol/messages.ts';
import { nodeOfView } from '../../../src/wire/protocol/read-view-id.ts';
import type { RangeChecks, Walk } from '../checks/range-checks.ts';
import type { SimNode } from '../servers/sim-node.ts';
import type { World } from '../world.ts';
import type { RangeClient } from './range-client.ts';
import type { Workload } from './workload.ts';

/** What scanners and watchers work with. */
export interface ReaderSurroundings {
  readonly world: World;
  readonly checks: RangeChecks;
  readonly workload: Workload;
  readonly nodes: readonly SimNode[];
}

/** Time of one page, ms. */
const PAGE_MS = 2_000;
/** Mean pause between two scans, ms. */
const PAUSE_MS = 35;

/** A read view, and the process that keeps it: the core of a later one is another. */
interface View {
  readonly id: string;
  readonly partition: number;
  readonly index: number;
  readonly keeper: SimNode;
  readonly core: SimNode['core'];
  /** How many views the keeper's store had revoked when this one was requested. */
  readonly revokedBefore: number;
  closed: boolean;
}

/** Returns one of `list`. */
export function pick<T>(random: Random, list: readonly T[]): T {
  return list[Math.floor(random.next() * list.length)]!;
}

/** Draws a range of keys: mostly all, else bounds of which some are keys. */
export function nextRange(
  random: Random,
  { keys, counters, spread }: Workload,
): Pick<ScanOperation, 'allKeyspaces'> & { readonly from: Uint8Array; readonly to: Uint8Array } {
  const bound = (): Uint8Array => {
    if (random.next() < 0.4) return NO_BYTES;
    const key = Buffer.from(pick(random, [...keys, ...counters, ...spread]));
    return random.next() < 0.3 ? Buffer.concat([key, Buffer.of(0)]) : key;
  };
  if (random.next() < 0.5) return { allKeyspaces: random.next() < 0.5, from: NO_BYTES, to: NO_BYTES };
  return { allKeyspaces: false, from: bound(), to: bound() };
}

export class Scanner {
  private readonly client: RangeClient;
  private readonly around: ReaderSurroundings;
  private readonly random: Random;
  private stopped = false;

  constructor(client: RangeClient, around: ReaderSurroundings, random: Random) {
    this.client = client;
    this.around = around;
    this.random = random;
    this.rest();
  }

  /** Asks for nothing more. */
  stop(): void {
    this.stopped = true;
  }

  private later(meanMs: number, run: () => void): void {
    this.around.world.schedule(2 * meanMs * this.random.next(), () => {
      if (!this.stopped) run();
    });
  }

  private rest(): void {
    this.later(PAUSE_MS, () => (this.random.next() < 0.15 ? this.open() : this.scan()));
  }

  private next(partition: number): ScanOperation {
    const { random } = this;
    return {
      partition,
      cursor: NO_BYTES,
      bytesMax: pick(random, [1, 150, 100_000]),
      ...nextRange(random, this.around.workload),
      reverse: random.next() < 0.5,
      rowsMax: pick(random, [0, 1, 2, 5]),
      content: pick(random, ['SCAN_ROWS', 'SCAN_ROWS', 'SCAN_KEYS', 'SCAN_COUNT'] as const),
    };
  }

  private scan(): void {
    const scan = this.next(Math.floor(this.random.next() * this.around.workload.partitions));
    this.page({ client: this.client.id, scan, view: null, told: [], first: 0, last: 0 }, NO_BYTES, () =>
      this.rest(),
    );
  }

  /** Asks for pages up to the last one, or an error that no waiting cures. */
  private page(walk: Walk, cursor: Uint8Array, done: (error: RingkeepError | null) => void): void {
    const { checks } = this.around;
    const question = checks.asked(walk.scan.partition);
    this.client.scan({ ...walk.scan, cursor }, PAGE_MS, (page, error) => {
      if (page === null) return done(error);
      checks.page(walk, question, page);
      if (page.cursor.length > 0)
        return this.later(pick(this.random, [0, 0, 5, 100]), () => this.page(walk, page.cursor, done));
      checks.ended(walk);
      done(null);
    });
  }

  /** Opens a read view by the first page of a scan. */
  private open(): void {
    const { nodes, checks } = this.around;
    const partition = Math.floor(this.random.next() * this.around.workload.partitions);
    const scan: ScanOperation = { ...this.next(partition), viewUse: 'VIEW_OPEN' };
    const revoked = new Map(nodes.map((node) => [node, node.store.revokedViews]));
    const question = checks.asked(partition);
    this.client.scan(scan, PAGE_MS, (page, error) => {
      if (page === null) {
        this.around.world.count(`view refused: ${error?.code}`);
        return this.rest();
      }
      checks.page({ client: this.client.id, scan, view: null, told: [], first: 0, last: 0 }, question, page);
      const keeper = nodes.find(({ id }) => id === nodeOfView(page.view))!;
      const place = { keeper, core: keeper.core, revokedBefore: revoked.get(keeper) ?? 0 };
      this.read({ id: page.view, partition, index: page.index, ...place, closed: false });
    });
  }

  private read(view: View): void {
    const { nodes } = this.around;
    const world: World = this.around.world;
    this.later(pick(this.random, [1, 50, 300]), () => {
      const level = this.random.next();
      if (!view.closed && level < 0.2) return this.close(view);
      const scan = { ...this.next(view.partition), view: view.id };
      const walk = { client: this.client.id, scan, view: view.index, told: [], first: 0, last: 0 };
      this.page(walk, NO_BYTES, (error) => {
        if (error?.code === 'VIEW_GONE') return this.gone(view);
        world.check(!view.closed || error !== null, () => `${view.id} is read, which was given up`);
        if (error === null) {
          world.count('view read');
          const leads = view.keeper.core?.leadershipOf(view.partition) != null;
          if (!leads && nodes.length > 1) world.count('view read while another leads');
        }
        this.read(view);
      });
    });
  }

  private gone({ id, keeper, core, closed, revokedBefore }: View): void {
    const world: World = this.around.world;
    const hasStopped = keeper.core !== core;
    world.check(
      closed || hasStopped || keeper.store.revokedViews > revokedBefore,
      () => `${id} is gone, although its node has neither stopped nor revoked a view`,
    );
    world.count(closed ? 'view given up' : hasStopped ? 'view gone with its node' : 'view revoked');
    this.rest();
  }

  private close(view: View): void {
    const scan: ScanOperation = { ...this.next(view.partition), view: view.id, viewUse: 'VIEW_CLOSE' };
    this.client.scan(scan, PAGE_MS, (page) => {
      if (page !== null) view.closed = true;
      this.read(view);
    });
  }
}
