/**
 * A real router and real nodes in this process, on real files and loopback: thousands of starts take minutes. A node that fails is
 * started again, as a supervisor would. Logs are short and checkpoints frequent, so that new replicas are filled by snapshots.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { missingIn } from '../../lab/chaos/cluster/health.ts';
import { ClusterProcess, freePort } from '../../lab/chaos/cluster/process.ts';
import { damageIn } from '../../src/cli/admin/shown-damage.ts';
import { statusAt } from '../../src/cli/shared/connection.ts';
import type { DamageReport } from '../../src/common/damage.ts';
import { createLog } from '../../src/common/log.ts';
import { type RunningNode, startNode } from '../../src/node/node.ts';
import { type RunningRouter, startRouter } from '../../src/router/router.ts';
import { grpcConnector } from '../../src/wire/dial/connections.ts';
import { makeHello } from '../../src/wire/protocol/handshake.ts';

export const PARTITIONS = 3;
export const WHOLE_MS = 30_000;
const SIZES = { walSegmentBytes: 65_536, checkpointBytes: 65_536, walRetentionBytes: 65_536 };
const HELLO = makeHello({ role: 'client' });

type Member = Pick<RunningNode, 'address' | 'stop' | 'failed'>;

export class InnerCluster {
  /** Warnings and worse, of all starts. */
  readonly lines: string[] = [];
  readonly directory: string;
  readonly names: readonly string[];
  readonly #log = createLog({
    process: 'course',
    level: 'warn',
    destination: { write: (line) => this.lines.push(line.trim()) },
  });
  readonly #nodes = new Map<string, Promise<Member>>();
  #router: RunningRouter | null = null;

  constructor(directory: string, nodes: number) {
    this.directory = directory;
    this.names = Array.from({ length: nodes }, (_, at) => `n${at + 1}`);
  }

  get url(): string {
    return this.#router!.url;
  }

  /** `apart` runs in a process of its own, which damage may end. */
  async start(apart?: string): Promise<void> {
    const shape = { partitions: PARTITIONS, replicationFactor: this.names.length };
    this.#router = await startRouter({
      ...shape,
      dataDirectory: join(this.directory, 'router'),
      listen: '127.0.0.1:0',
      log: this.#log,
    });
    for (const id of this.names) this.#keep(id, () => (id === apart ? this.#spawn(id) : this.#startNode(id)));
    await Promise.all(this.#nodes.values());
  }

  #keep(id: string, start: () => Promise<Member>, before?: Member): void {
    const started = Promise.resolve(before?.stop(0)).then(start);
    this.#nodes.set(id, started);
    const watch = async (node: Member): Promise<void> => {
      this.#log.warn('ended', { node: id, error: await node.failed });
      if (this.#nodes.get(id) === started) this.#keep(id, start, node);
    };
    // Who asks for the node is told why it has not started.
    started.then(watch, () => {});
  }

  #startNode(id: string): Promise<Member> {
    const places = {
      dataDirectory: join(this.directory, id),
      listen: '127.0.0.1:0',
      routers: [this.#router!.address],
    };
    return startNode({ ...SIZES, ...places, id, walReserveBytes: 131_072, log: this.#log });
  }

  async #spawn(id: string): Promise<Member> {
    const sizes = Object.entries(SIZES).map(
      ([name, bytes]) => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}=${bytes}`,
    );
    const args = [
      'node',
      '--id',
      id,
      '--router',
      this.#router!.address,
      '--table-check-interval-ms=2000',
      ...sizes,
    ];
    const node = new ClusterProcess(id, `127.0.0.1:${await freePort()}`, this.directory, args);
    const failed = new Promise<Error>((resolve) => {
      node.onOwnEnd = (how) => resolve(new Error(how));
    });
    await node.start();
    const stop = async (): Promise<void> => {
      await node.kill('SIGKILL');
      this.lines.push(...(await node.logTail(10_000)).split('\n').filter((line) => !line.includes('"info"')));
    };
    return { address: node.address, failed, stop };
  }

  async stop(): Promise<void> {
    const nodes = [...this.#nodes.values()];
    this.#nodes.clear();
    await this.#router?.stop(0);
    await Promise.allSettled(nodes.map(async (node) => (await node).stop(0)));
  }

  async damageOf(id: string): Promise<DamageReport> {
    return damageIn(await statusAt((await this.#nodes.get(id)!).address, WHOLE_MS))!;
  }

  async giveUp(id: string, partitions: readonly number[]): Promise<void> {
    await grpcConnector.giveUp((await this.#nodes.get(id)!).address, HELLO, partitions, WHOLE_MS);
  }

  /** Resolves when all partitions are led, no replica is damaged or being filled, and all have equal rows. Rejects at `until`. */
  async whenWhole(until = performance.now() + WHOLE_MS): Promise<void> {
    for (; ; await delay(200)) {
      const missing = await this.#missing().catch(String);
      if (performance.now() > until) throw new Error(`not whole in time: ${missing}`);
      if (missing === null) return;
    }
  }

  async #missing(): Promise<string | null> {
    const nodes = await Promise.all(this.#nodes.values());
    const topology = (await statusAt(this.#router!.address, WHOLE_MS)).topology!;
    const here = topology.nodes.filter(
      ({ address, alive }) => alive && nodes.some((node) => node.address === address),
    );
    if (here.length < nodes.length) return 'a node is away';
    const missing = missingIn(topology, new Map(here.map(({ id, boot }) => [id, boot])), null);
    if (missing !== null) return missing;
    for (const { partition, voters } of topology.records) {
      const hashes = await Promise.all(
        nodes.map(({ address }) => grpcConnector.hashPartition(address, HELLO, partition, WHOLE_MS)),
      );
      if (
        !hashes.every(
          ({ replica, hash }) => hash === hashes[0]!.hash && voters.some(({ id }) => id === replica),
        )
      )
        return `the replicas of partition ${partition} differ`;
    }
    return null;
  }
}
