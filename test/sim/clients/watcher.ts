/**
 * Follows the log of one partition by questions for what is behind an index, whoever leads it. It pauses now and then, and goes on where it was, or at an
 * index that it has written down before. What it is told is for range-checks.ts to judge.
 */
import type { Random } from '../../../src/common/random.ts';
import type { Leader } from '../../../src/node/core/replication/leader.ts';
import type { WatchOperation } from '../../../src/wire/protocol/messages.ts';
import type { World } from '../world.ts';
import type { RangeClient } from './range-client.ts';
import { nextRange, pick, type ReaderSurroundings } from './scanner.ts';

/** Time for an answer beside what it may wait for news, ms. */
const ANSWER_MS = 2_000;

export class Watcher {
  readonly partition: number;
  /** Everything up to here has been told; null: it has yet to begin. */
  private at: number | null = null;
  private readonly client: RangeClient;
  private readonly around: ReaderSurroundings;
  private readonly random: Random;
  private readonly saved: number[] = [];
  /** Who led when the last answer came. */
  private leader: Leader | null = null;
  /** It ends when it is told this entry. */
  private last = Number.POSITIVE_INFINITY;

  constructor(partition: number, client: RangeClient, around: ReaderSurroundings, random: Random) {
    this.partition = partition;
    this.client = client;
    this.around = around;
    this.random = random;
    // Some begin with the first entry, others with what comes next.
    if (random.next() < 0.5) this.at = 0;
    this.ask();
  }

  /** Goes on to that entry without a pause, and no further. */
  finish(last: number): void {
    this.last = last;
  }

  get isOver(): boolean {
    return this.at !== null && this.at >= this.last;
  }

  private later(delayMs: number): void {
    this.around.world.schedule(delayMs, () => {
      if (!this.isOver) this.ask();
    });
  }

  private ask(): void {
    const { random, partition } = this;
    const { checks, workload } = this.around;
    const world: World = this.around.world;
    const waitMs = pick(random, [0, 10, 100, 600]);
    const watch: WatchOperation = {
      partition,
      after: this.at ?? 0,
      now: this.at === null,
      ...nextRange(random, workload),
      keysOnly: random.next() < 0.2,
      bytesMax: pick(random, [1, 300, 100_000]),
      waitMs,
    };
    const question = checks.asked(partition);
    const leader = this.findLeader();
    const isInFile = leader !== null && this.at !== null && this.at + 1 < leader.replica.log.firstInMemory;
    this.client.watch(watch, waitMs + ANSWER_MS, (changes, error) => {
      if (changes !== null) {
        checks.changes(this.client.id, watch, question, changes);
        if (changes.changes.length === 0) world.count('watch told no news');
        else if (isInFile) world.count('watch told from the WAL');
        this.met(leader);
        this.at = changes.index;
        return this.goOn();
      }
      const isMeant = error?.code !== 'INVALID_ARGUMENT';
      world.check(isMeant, () => `${this.client.id} asks for what is behind ${this.at}: ${error?.message}`);
      // What is told from now on is not what was missed.
      if (error?.code === 'TOO_OLD') this.at = null;
      this.later(10);
    });
  }

  /** Who leads the partition, as far as nodes know. */
  private findLeader(): Leader | null {
    const leaders = this.around.nodes.flatMap(({ core }) => core?.leadershipOf(this.partition)?.leader ?? []);
    return leaders.find(({ serving }) => serving) ?? null;
  }

  private met(leader: Leader | null): void {
    const { world } = this.around;
    if (leader === null || leader === this.leader) return;
    if (this.leader !== null) world.count('watch went on at another leader');
    if (leader.replica.meta.baseIndex > 0) world.count('watch of a leader that a snapshot has filled');
    this.leader = leader;
  }

  private goOn(): void {
    const { random, saved } = this;
    if (this.last !== Number.POSITIVE_INFINITY) return this.later(0);
    const level = random.next();
    if (level < 0.1) saved.push(this.at!);
    if (level > 0.97 && saved.length > 0) this.at = pick(random, saved);
    this.later(level < 0.9 ? 2 * random.next() : random.next() * pick(random, [100, 1_000]));
  }
}
