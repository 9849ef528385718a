/**
 * Workloads that watch what the weaker read levels show, and how long the cluster is away: sessions whose token is passed on,
 * stale reads and their bound, and two probes of every partition, a write and a quorum read of a key that nobody writes.
 */
import type { Workload, WorkloadHarness } from './harness.ts';

const ACKS_KEPT = 4_000;

/** What is known of one key with a rising value. */
interface TrackedKey {
  readonly key: string;
  /** Acknowledged at quorum: when, by performance.now(), and the version. */
  readonly acks: { readonly at: number; readonly version: number }[];
}

/** Sessions read their own writes and never go back, also by a token elsewhere; stale reads are as old as they say at most. */
export class WeakReads implements Workload {
  readonly name = 'observers';
  readonly text = 'sessions never go back, and stale reads are no older than they report';

  start(harness: WorkloadHarness): void {
    const keys = harness.keysOf('seen', 1).map((key): TrackedKey => ({ key, acks: [] }));
    for (const [at, tracked] of keys.entries())
      harness.startWorker(() => write(harness, at, tracked), harness.options.paceMs * 3);
    harness.startWorker(() => this.#staleRead(harness, 1, harness.pick(keys)));
    for (let worker = 0; worker < 2; worker += 1)
      harness.startWorker(() => this.#session(harness, worker), harness.options.paceMs * 2);
  }

  /** A read at `stale` shows all that was acknowledged longer before its call than the bound that it tells. */
  async #staleRead(harness: WorkloadHarness, worker: number, { key, acks }: TrackedKey): Promise<void> {
    const calledAt = performance.now();
    const entry = await harness.client(worker).getEntry(key, { read: 'stale' });
    // Of an absent key no bound is told.
    if (entry === undefined) return;
    const since = calledAt - (entry.stalenessMs ?? 0);
    const floor = acks.findLast(({ at }) => at < since)?.version ?? 0;
    harness.markExercised('stale');
    if (entry.version < floor)
      harness.addViolation(
        'stale',
        key,
        `version ${entry.version} within ${entry.stalenessMs} ms; ${floor} was acknowledged before`,
      );
  }

  /** One session writes, another process goes on with its token, and both see what there is. */
  async #session(harness: WorkloadHarness, worker: number): Promise<void> {
    const key = `session-${worker}-${harness.options.random.integer(4)}`;
    const session = harness.client(worker).session();
    const { version } = await harness.client(worker).put(key, harness.nextValue(), { session });
    const other = harness.client(worker + 1);
    const resumed = other.session(session.token);
    let seen = version;
    for (let reads = 0; reads < 3; reads += 1) {
      const entry = await other.getEntry(key, { read: 'session', session: resumed });
      harness.markExercised('session');
      const readVersion = entry?.version ?? 0;
      if (readVersion < seen)
        harness.addViolation('session', key, `version ${readVersion} is shown after ${seen}`);
      seen = Math.max(seen, readVersion);
    }
  }

  async verify(): Promise<void> {}
}

async function write(harness: WorkloadHarness, worker: number, { key, acks }: TrackedKey): Promise<void> {
  const { version } = await harness.client(worker).put(key, harness.nextValue());
  acks.push({ at: performance.now(), version });
  if (acks.length > ACKS_KEPT) acks.shift();
}

/** Keys of the probes, by what is asked of them. */
export const WRITE_PROBE_PREFIX = 'probe';
export const READ_PROBE_PREFIX = 'idle';
const PROBE_MS = 15;
/** Quorum reads of one key at a time: what one waits for, and the pause after it, is not taken for a time without answers. */
const PROBE_READERS = 2;

/** One write after the other in every partition, and quorum reads that overlap, so that every pause of one shows. */
export class AvailabilityProbes implements Workload {
  readonly name = 'probes';
  readonly text = 'writes and quorum reads in every partition all the time: measures its outages';
  readonly #paceMs: number;

  /** `paceMs`: between two writes to a partition. */
  constructor(paceMs = PROBE_MS) {
    this.#paceMs = paceMs;
  }

  start(harness: WorkloadHarness): void {
    const writes = harness.keysOf(WRITE_PROBE_PREFIX, 1);
    const reads = harness.keysOf(READ_PROBE_PREFIX, 1);
    for (const [at, key] of writes.entries())
      harness.startWorker(() => harness.client(at).put(key, harness.nextValue()), this.#paceMs);
    for (const [at, key] of reads.entries()) {
      // Each through a client of the other kind than the write.
      const client = harness.client(at + 1);
      for (let reader = 0; reader < PROBE_READERS; reader += 1)
        harness.startWorker(() => client.get(key, { read: 'quorum' }), this.#paceMs * PROBE_READERS);
    }
  }

  async verify(): Promise<void> {}
}
