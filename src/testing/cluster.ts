/**
 * A cluster inside a test: puts a router, its nodes, their network and their clock together. What each call means is in api.ts.
 * INVARIANT: orders are carried out one after the other, so nothing is started behind `close`, and no node ends while it is looked into.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises';
import { ACKS, checkNames, encodeKey } from '../client/calls/index.ts';
import { type ConnectOptions, connect, type Key, type RingkeepClient } from '../client/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { partitionOf } from '../common/hash.ts';
import { REQUEST_TIMEOUT_MS_MAX, TTL_MS_MAX } from '../common/limits.ts';
import { createLog, silentLog } from '../common/log.ts';
import { createRandom, type Random } from '../common/random.ts';
import type { Leader } from '../node/core/index.ts';
import { type RunningRouter, startRouter } from '../router/index.ts';
import type { Services } from '../wire/protocol/index.ts';
import type { LossOptions, TestCluster, TestNode } from './api.ts';
import { intercept } from './intercept.ts';
import { LeakDetector } from './leak-detector.ts';
import { LostReplies } from './lost-replies.ts';
import { Network, ROUTER } from './network.ts';
import { ANY_PORT, LocalNode, type NodeHome } from './node.ts';
import { NODES_MAX, refuse, type Settings, span } from './options.ts';
import { Overview } from './overview.ts';
import { Eraser, hasDue } from './rows.ts';
import { SteeredClock } from './steered-clock.ts';

/** Nodes that join together do so at once here. */
const CONTROLLER = { settleMs: 200 };
/** What is waited for is looked at in every turn of the event loop at first, then with pauses, and given up in the end. */
const EAGER_MS = 20;
const POLL_MS = 2;
const GIVE_UP_MS = 30_000;
/** Writes of clients that take longer are held up by a fault, or never end. */
const WRITES_MS = 2_000;
/** Sockets that were told to close have done so after so many turns of the event loop. */
const CLOSING_TURNS = 8;
const LOSS_NAMES = new Set(['key', 'retried']);

export class LocalCluster implements TestCluster {
  url = '';
  httpAddress: string | null = null;
  readonly seed: number;
  readonly #settings: Settings;
  readonly #random: Random;
  readonly #directory: string | null;
  readonly #common: NodeHome['common'];
  readonly #leakDetector: LeakDetector;
  readonly #nodes = new Map<string, LocalNode>();
  readonly #clients: RingkeepClient[] = [];
  readonly #clock = new SteeredClock();
  readonly #network = new Network();
  readonly #lost = new LostReplies();
  readonly #eraser = new Eraser();
  readonly #overview = new Overview(this.#nodes, this.#network);
  #router: RunningRouter | undefined;
  #orders: Promise<unknown> = Promise.resolve();
  #closing: Promise<void> | undefined;
  #failure: RingkeepError | undefined;

  /** `origin` tells who has started it. */
  constructor(settings: Settings, origin: { readonly stack?: string }) {
    const { seed, storage, logLevel: level, metrics } = settings;
    this.seed = seed;
    this.#settings = settings;
    this.#random = createRandom(seed);
    this.#directory = storage === 'disk' ? mkdtempSync(join(tmpdir(), 'ringkeep-testing-')) : null;
    const log = level === 'silent' ? silentLog : createLog({ process: 'test', level });
    this.#common = metrics ? { log, httpListen: ANY_PORT } : { log };
    const describe = () =>
      [`  ${this.url}, started`, ...(origin.stack ?? '').split('\n').slice(1, 3)].join('\n');
    this.#leakDetector = new LeakDetector(describe, () => this.#removeFiles());
  }

  async start(): Promise<void> {
    try {
      await this.#startRouter();
      while (this.#nodes.size < this.#settings.nodes) await this.#startNode();
      await this.settle();
    } catch (error) {
      await this.close();
      throw error;
    }
  }

  get nodes(): TestNode[] {
    return [...this.#nodes.values()];
  }

  connect(options?: Partial<ConnectOptions>): RingkeepClient {
    this.#use();
    const client = connect(this.url, options);
    this.#clients.push(client);
    return client;
  }

  node(id: string): TestNode {
    return (
      this.#nodes.get(id) ?? refuse(`there is no node ${id}, only ${[...this.#nodes.keys()].join(', ')}`)
    );
  }

  leaderOf(key: Key): TestNode {
    return this.node(this.#overview.leaders[partitionOf(encodeKey(key), this.#settings.partitions)]!);
  }

  async addNode(): Promise<TestNode> {
    const node = await this.#order(() => this.#startNode());
    await this.settle();
    return node;
  }

  async split(...groups: readonly (readonly (TestNode | string)[])[]): Promise<void> {
    if (groups.length < 2 || !groups.every((group) => Array.isArray(group) && group.length > 0))
      refuse(`split takes two or more arrays of nodes: split(['n1'], ['n2', 'n3'])`);
    const sides = new Map(groups.flatMap((group, side) => group.map((one) => [this.#idOf(one), side])));
    if (sides.size < groups.flat().length) refuse('a node is named twice in a split');
    const sizes = groups.map(({ length }) => length);
    if (!sides.has(ROUTER)) sides.set(ROUTER, sizes.indexOf(Math.max(...sizes)));
    await this.#order(() => this.#network.split(sides));
  }

  slow(node: TestNode | string, ms: number): Promise<void> {
    return this.#order(() => this.#network.slow(this.#idOf(node), span('slow', ms, REQUEST_TIMEOUT_MS_MAX)));
  }

  async heal(): Promise<void> {
    await this.#order(() => this.#network.heal());
    await this.settle();
  }

  loseNextReply(options: LossOptions = {}): Promise<void> {
    return this.#order(() => {
      checkNames('loseNextReply', options, LOSS_NAMES);
      this.#lost.orders.push({
        key: options.key === undefined ? null : encodeKey(options.key),
        retried: options.retried === true,
      });
    });
  }

  settle(): Promise<void> {
    return this.#until(() => this.#overview.missing());
  }

  now(): number {
    return this.#clock.wall();
  }

  advance(ms: number): Promise<void> {
    return this.#order(async () => {
      const isRenewing = () => this.#clock.underWay > 0;
      const leapMs = span('advance', ms, 10 * TTL_MS_MAX);
      await this.#whileWriting(isRenewing);
      this.#clock.leap(leapMs);
      const time = this.now();
      await this.#whileWriting(isRenewing);
      await this.#until(async () => {
        const missing = this.#overview.missing();
        const due = await Promise.all(this.#overview.led().map((led) => hasDue(led, time)));
        return due.includes(true) ? 'values have not expired' : missing;
      });
      this.#clock.leap(0);
    });
  }

  clear(): Promise<void> {
    return this.#order(async () => {
      this.#lost.orders = [];
      this.#network.heal();
      for (const node of this.#nodes.values()) await node.endFaults();
      await this.settle();
      await this.#whileWriting(() => this.#clients.some(({ isWriting }) => isWriting));
      this.#clock.endLeases();
      await this.#unsaltAll();
      await this.#emptyAll();
      this.#clock.leap(0);
    });
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #startRouter(): Promise<void> {
    const { nodes, partitions, replicationFactor, ack, port } = this.#settings;
    this.#router = await startRouter({
      ...this.#common,
      dataDirectory: join(this.#directory ?? '', ROUTER),
      listen: `127.0.0.1:${port}`,
      initialNodes: nodes,
      partitions,
      replicationFactor,
      ack: ACKS[ack],
      controller: CONTROLLER,
      surroundings: {
        seed: this.#random.integer(2 ** 32),
        inMemory: this.#directory === null,
        intercept: (services) => this.#intercept(ROUTER, services),
        onTopology: (change) => this.#overview.take(change),
      },
    });
    this.url = this.#router.url;
    this.httpAddress = this.#router.httpAddress;
    this.#clock.steer(this.#router.address);
    void this.#router.failed.then((error) => this.#failed('the router', error));
  }

  async #startNode(): Promise<TestNode> {
    if (this.#nodes.size === NODES_MAX) refuse(`a cluster in a test has at most ${NODES_MAX} nodes`);
    const node = new LocalNode(`n${this.#nodes.size + 1}`, this.#random.integer(2 ** 32), {
      router: this.#router!.address,
      directory: this.#directory,
      common: this.#common,
      clock: this.#clock,
      network: this.#network,
      intercept: (id, services) => this.#intercept(id, services),
      order: (step) => this.#order(async () => void (await step())),
      settle: () => this.settle(),
      failed: (id, error) => this.#failed(id, error),
    });
    await node.start();
    this.#nodes.set(node.id, node);
    return node;
  }

  #intercept(id: string, services: Services): Services {
    const keyValue = this.#lost.before(services.keyValue!);
    return intercept(this.#network, id, { ...services, keyValue }, () => this.#leakDetector.used());
  }

  #idOf(node: TestNode | string): string {
    if (typeof node === 'string') return node === ROUTER ? node : this.node(node).id;
    return this.nodes.includes(node) ? node.id : refuse('that is no node of this cluster');
  }

  #failed(who: string, cause: Error): void {
    const text = `${who} has failed (seed ${this.seed}): ${cause.message}`;
    this.#failure ??= new RingkeepError('INTERNAL', text, 'unknown', { cause });
  }

  #use(): void {
    if (this.#closing !== undefined)
      throw new RingkeepError('CLOSED', `the cluster at ${this.url} is closed`);
    if (this.#failure !== undefined) throw this.#failure;
    this.#leakDetector.used();
  }

  #order<T>(step: () => T | Promise<T>): Promise<T> {
    const done = this.#orders.then(() => {
      this.#use();
      return step();
    });
    this.#orders = done.catch(() => {});
    // Another promise, so that an error of an order that is not awaited is not swallowed.
    return done.then((result) => result);
  }

  /** Waits until nothing is `missing`. */
  async #until(missing: () => string | null | Promise<string | null>): Promise<void> {
    for (const began = performance.now(); ; ) {
      this.#use();
      const what = await missing();
      if (what === null) return;
      const tookMs = performance.now() - began;
      if (tookMs > GIVE_UP_MS) throw new RingkeepError('NOT_READY', `after ${GIVE_UP_MS} ms: ${what}`);
      await (tookMs < EAGER_MS ? nextTurn() : delay(POLL_MS));
    }
  }

  #whileWriting(isWriting: () => boolean): Promise<void> {
    const latest = performance.now() + WRITES_MS;
    return this.#until(() => (isWriting() && performance.now() < latest ? 'clients write' : null));
  }

  async #unsaltAll(): Promise<void> {
    const salted = this.#overview.led().flatMap(({ salting }) => salting.report());
    if (salted.length === 0) return;
    const db = this.connect();
    for (const { key, keyspace } of salted) await db.admin.unsalt(key, keyspace === '' ? {} : { keyspace });
    await db.close();
  }

  /** A new leader begins anew. */
  #emptyAll(): Promise<void> {
    const left = new Set(this.#overview.leaders.keys());
    const begun = new Map<Leader, ReturnType<Eraser['empty']>>();
    return this.#until(async () => {
      let missing = 'a partition has no leader';
      const steps = this.#overview.led().map(async (led) => {
        const { partition } = led.leadership.replica;
        if (!left.has(partition)) return;
        const emptying = begun.get(led.leadership) ?? this.#eraser.empty(led);
        begun.set(led.leadership, emptying);
        const step = await emptying.next();
        if (step.done) left.delete(partition);
        else missing = `partition ${partition}: ${step.value}`;
      });
      await Promise.all(steps);
      return left.size === 0 ? null : missing;
    });
  }

  async #close(): Promise<void> {
    this.#leakDetector.closed();
    for (const client of this.#clients) client.destroy();
    await this.#orders;
    this.#clock.close();
    await Promise.all([this.#router?.kill(), ...[...this.#nodes.values()].map((node) => node.end())]).finally(
      () => this.#removeFiles(),
    );
    this.#network.heal();
    for (let turn = 0; turn < CLOSING_TURNS; turn++) await nextTurn();
    if (this.#failure !== undefined) throw this.#failure;
  }

  #removeFiles(): void {
    if (this.#directory !== null) rmSync(this.#directory, { recursive: true, force: true });
  }
}
