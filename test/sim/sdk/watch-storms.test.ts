/**
 * Runs hundreds of watches on one client amid partial outages, splits, restarts and mass resumptions, in a drawn order.
 * Every watch must get each change once and in order, and a partition that takes a write must deliver it promptly.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { RingkeepClient, Watch, WatchOptions } from '../../../src/client/index.ts';
import { createRandom, type Random } from '../../../src/common/random.ts';
import { numbers } from '../../support/consumers.ts';
import { SEED, sized } from '../../support/scale.ts';
import { soon } from '../../support/wait.ts';
import { VirtualCluster } from './virtual-cluster.ts';

const WATCHES = 300;
const GROUPS = 20;
/** The time in which a write that was acknowledged without a retry must reach the watches that keep up. */
const DELIVERY_MS = 2_000;
const PARTITIONS = 4;
const cluster = new VirtualCluster({ nodes: 5, partitions: PARTITIONS, splits: true });

/** One of the application's watches, across its resumptions. */
class Receiver {
  readonly prefix: string;
  /** The time that its loop takes for a change. */
  readonly loopMs: number;
  /** The versions that have arrived for each key, in their order. */
  readonly seen = new Map<string, number[]>();
  readonly #db: RingkeepClient;
  readonly #keysOnly: boolean;
  #watch: Watch | null = null;
  failure: unknown = null;

  constructor(db: RingkeepClient, at: number, random: Random) {
    this.#db = db;
    // Most watch their own keys. The others have those of a group, which may have one partition, or all keys.
    const group = at % GROUPS;
    this.prefix = [`g${group}:`, `{t${group}}`, ''][random.integer(20)] ?? `g${group}:w${at}:`;
    this.loopMs = random.integer(20) === 0 ? 50 : 0;
    this.#keysOnly = random.integer(4) === 0;
  }

  async start(options: WatchOptions = {}): Promise<void> {
    const watch = this.#db.watch(this.prefix, { ...options, keysOnly: this.#keysOnly });
    await watch.ready();
    this.#watch = watch;
    this.#read(watch).catch((error) => {
      this.failure = error;
    });
  }

  async #read(watch: Watch): Promise<void> {
    for await (const { key, version } of watch) {
      this.seen.getOrInsert(key, []).push(version);
      if (this.loopMs > 0) await delay(this.loopMs);
    }
  }

  /** Closes the watch, and resumes it after a pause. A watch of a single partition has to wait for that one. */
  async resume(pauseMs: number): Promise<void> {
    const watch = this.#watch;
    if (watch === null) return;
    this.#watch = null;
    watch.close();
    await delay(pauseMs);
    await this.start({ from: watch.token });
  }
}

/** The writes of a run. */
class Writer {
  /** The versions of each key, in their order. */
  readonly written = new Map<string, number[]>();
  readonly #db: RingkeepClient;
  readonly #random: Random;
  /** The writes in flight, of which a key has at most one. */
  readonly pending = new Map<string, Promise<void>>();

  constructor(db: RingkeepClient, random: Random) {
    this.#db = db;
    this.#random = random;
  }

  /** Writes for some time, and resolves with the keys that were written promptly, with their versions. */
  async writeFor(ms: number): Promise<[key: string, version: number][]> {
    const random = this.#random;
    const prompt: [string, number][] = [];
    for (const endAt = performance.now() + ms; performance.now() < endAt; await delay(random.integer(60))) {
      const at = random.integer(WATCHES);
      const key = `${random.integer(8) ? `g${at % GROUPS}:w${at}:` : `{t${at % GROUPS}}`}${random.integer(3)}`;
      if (this.pending.has(key)) continue;
      const startedAt = performance.now();
      const write = this.#db.put(key, at).then(({ version }) => {
        this.pending.delete(key);
        this.written.getOrInsert(key, []).push(version);
        if (performance.now() - startedAt < 100) prompt.push([key, version]);
      });
      this.pending.set(key, write);
    }
    return prompt;
  }
}

async function runStorm(seed: number): Promise<void> {
  const random = createRandom(seed);
  const db = cluster.connect({ mode: seed % 2 ? 'routed' : 'direct', requestTimeoutMs: 60_000 });
  const writer = new Writer(cluster.connect({ requestTimeoutMs: 60_000 }), random);
  const { admin } = cluster.connect();
  const receivers = numbers(WATCHES).map((at) => new Receiver(db, at, random));
  await Promise.all(receivers.map((receiver) => receiver.start()));
  let partitionCount = PARTITIONS;
  const resumptions: Promise<void>[] = [];
  const resumeMany = (): void => {
    for (const each of receivers) if (random.integer(2)) resumptions.push(each.resume(random.integer(500)));
  };
  const expectProgress = async (situation: string): Promise<void> => {
    const prompt = await writer.writeFor(1_500);
    await delay(DELIVERY_MS);
    const late = prompt.flatMap(([key, version]) =>
      receivers
        .filter(
          ({ prefix, loopMs, seen }) =>
            key.startsWith(prefix) && loopMs === 0 && !seen.get(key)?.includes(version),
        )
        .map(({ prefix }) => `${key} at the watch of "${prefix}"`),
    );
    expect(late, situation).toEqual([]);
    expect(prompt.length, `the prompt writes ${situation}`).toBeGreaterThan(0);
  };
  const outage = async (begin: 'kill' | 'pause', end: 'restart' | 'resume'): Promise<void> => {
    // The two nodes are voters of some partitions, but not of all.
    const partitions = numbers(partitionCount).map((partition) => cluster.votersOf(partition));
    const pairs = cluster.nodes.flatMap((one) =>
      cluster.nodes.filter(({ id }) => id > one.id).map((other) => [one, other]),
    );
    const partial = pairs.filter((pair) => {
      const lost = partitions.filter((voters) => pair.every(({ id }) => voters.includes(id)));
      return lost.length > 0 && lost.length <= partitions.length / 2;
    });
    const nodes = partial[random.integer(partial.length)]!;
    for (const node of nodes) node[begin]();
    await writer.writeFor(3_000);
    resumeMany();
    await expectProgress(`while two nodes ${begin}`);
    await Promise.all(nodes.map((node) => node[end]()));
  };
  const split = async (): Promise<void> => {
    partitionCount += 2;
    const splitting = admin.splitPartitions({ partitions: partitionCount });
    resumeMany();
    await expectProgress('during a split');
    await splitting;
  };
  const events = [() => outage('kill', 'restart'), () => outage('pause', 'resume'), split, split];
  while (events.length > 0) {
    await events.splice(random.integer(events.length), 1)[0]!();
    await writer.writeFor(2_000);
    await Promise.all(resumptions.splice(0));
    await expectProgress('after the event');
  }
  await Promise.all(writer.pending.values());
  await soon(() => {
    for (const { prefix, seen, failure } of receivers) {
      expect(failure).toBeNull();
      expect(seen, prefix).toEqual(
        new Map(writer.written.entries().filter(([key]) => key.startsWith(prefix))),
      );
    }
  });
  await db.close();
}

it.each(numbers(sized(2, 40)).map((at) => SEED + at))(
  'healthy partitions deliver promptly, and every change arrives once, with the seed %i',
  (seed) => cluster.run(() => runStorm(seed)),
);
