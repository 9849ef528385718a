/**
 * The faults that hit the processes of applications: they stall, are cut off, lose their replies, or are killed. Some
 * come at random times, and others within a handler or just before a commit, which random times rarely hit.
 * INVARIANT: an error is excused only if its client was killed, or if faults can cause its code and the cluster has yet to recover.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { retryClass } from '../../../src/client/engine/retry-policy.ts';
import type { ConnectOptions, RingkeepClient } from '../../../src/client/index.ts';
import { type ErrorCode, RingkeepError } from '../../../src/common/errors.ts';
import { CLAIM_MS_MIN } from '../../../src/common/limits.ts';
import type { Faults } from '../../model/world.ts';
import type { Cluster } from '../cluster.ts';

/** The codes that faults may cause, besides those that the SDK retries until its time is up. */
const FAULT_CODES: ReadonlySet<ErrorCode> = new Set(['CONFLICT', 'DISK_FULL', 'TOO_OLD', 'VIEW_GONE']);
const RECONNECT_MS = 300;
const DISTURBANCE_CHANCE = 0.08;
/** A frozen process outlasts its claims and leases, and then continues. A deaf one never learns the outcome of its commit. */
const DISTURBANCES = {
  working: ['frozen', 'frozen', 'frozen', 'frozen', 'slow', 'killed'],
  committing: ['deaf', 'deaf', 'deaf', 'deaf', 'slow', 'killed'],
} as const;

interface Host {
  readonly name: string;
  readonly timeoutMs: number;
  /** Only consumers have this. */
  readonly restart: (() => void) | undefined;
}

export class ClientFaults implements Faults {
  readonly leaseMs = CLAIM_MS_MIN;
  /** `recovering` lasts from the healing until the last action has ended. */
  phase: 'calm' | 'faulty' | 'recovering' = 'calm';
  readonly #cluster: Cluster;
  readonly #connect: (host: string, options: Partial<ConnectOptions>) => RingkeepClient;
  readonly #hosts = new Map<RingkeepClient, Host>();
  readonly #killed = new Set<RingkeepClient>();
  /** Until then, consumers are mostly spared, so that one of them is well enough to take over from the one that was hit. */
  #spareConsumersUntil = 0;

  constructor(cluster: Cluster, connect: (host: string, options: Partial<ConnectOptions>) => RingkeepClient) {
    this.#cluster = cluster;
    this.#connect = connect;
  }

  connect(options: Partial<ConnectOptions> = {}, restart?: () => void): RingkeepClient {
    const { world } = this.#cluster;
    const name = `app${this.#hosts.size + this.#killed.size + 1}`;
    const timeoutMs = world.pick([500, 1_000, 2_000]);
    const db = this.#connect(name, { requestTimeoutMs: timeoutMs, connectTimeoutMs: timeoutMs, ...options });
    this.#hosts.set(db, { name, timeoutMs, restart });
    return db;
  }

  isKilled(db: RingkeepClient): boolean {
    return this.#killed.has(db);
  }

  explain(error: unknown, db?: RingkeepClient): boolean {
    if (!(error instanceof RingkeepError)) return false;
    const { code, outcome } = error;
    this.#cluster.world.count(`application got ${code}, ${outcome}`);
    if (code === 'CLOSED') return db !== undefined && this.isKilled(db);
    return this.phase !== 'calm' && (FAULT_CODES.has(code) || retryClass(code) !== 'never');
  }

  async disturb(db: RingkeepClient, moment: keyof typeof DISTURBANCES = 'working'): Promise<void> {
    const { world } = this.#cluster;
    if (!this.#mayHit(db) || this.#isSpared(db) || !world.chance(DISTURBANCE_CHANCE)) return;
    const kind = world.pick(DISTURBANCES[moment]);
    if (kind === 'killed') return world.schedule(world.between(0, 20), () => this.#kill(db));
    const { timeoutMs, restart } = this.#hosts.get(db)!;
    const durationMs =
      kind === 'frozen' ? world.between(1.2, 2.5) * this.leaseMs : world.between(0.9, 1.2) * timeoutMs;
    if (restart !== undefined) this.#spareConsumersUntil = world.now + durationMs + 2 * RECONNECT_MS;
    if (kind === 'deaf') return this.#cutOff(db, 'replies', durationMs);
    if (kind === 'frozen') this.#cutOff(db, 'both', durationMs);
    world.count('application stalled');
    await delay(durationMs + world.between(-0.2, 1) * RECONNECT_MS);
  }

  /** Hits random hosts until the phase `faulty` ends. */
  start(): void {
    const { world } = this.#cluster;
    this.phase = 'faulty';
    const everyMs = world.pick([500, 2_000, 4_000]);
    const hit = (): void => {
      const db = world.pick([...this.#hosts.keys()].filter((each) => !this.#isSpared(each)));
      if (world.chance(0.4)) this.#kill(db);
      else this.#cutOff(db, world.pick(['requests', 'replies', 'both']), world.between(50, 2 * this.leaseMs));
      if (this.phase === 'faulty') world.schedule(world.between(0, 2 * everyMs), hit);
    };
    world.schedule(everyMs, hit);
  }

  #isSpared(db: RingkeepClient): boolean {
    const { world } = this.#cluster;
    return (
      this.#hosts.get(db)!.restart !== undefined &&
      world.now < this.#spareConsumersUntil &&
      world.chance(0.95)
    );
  }

  #mayHit(db: RingkeepClient): boolean {
    return this.phase === 'faulty' && this.#cluster.shape.clientFaults === true && this.#hosts.has(db);
  }

  #kill(db: RingkeepClient): void {
    if (!this.#mayHit(db)) return;
    const { name, restart } = this.#hosts.get(db)!;
    this.#hosts.delete(db);
    this.#killed.add(db);
    this.#cluster.world.count('application killed');
    this.#cluster.sdk.kill(name);
    restart?.();
  }

  #cutOff(db: RingkeepClient, lost: 'requests' | 'replies' | 'both', durationMs: number): void {
    if (!this.#mayHit(db)) return;
    const [{ world, sdk }, { name }] = [this.#cluster, this.#hosts.get(db)!];
    world.count('application cut off');
    world.trace(`${name}: loses ${lost} for ${durationMs.toFixed(0)} ms`);
    world.schedule(durationMs, sdk.cutOff(name, lost));
  }
}
