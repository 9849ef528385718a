/**
 * Workloads that check the weaker read levels and measure outages. They cover sessions whose token is passed
 * between clients, and stale reads with their staleness bound. Each partition also gets two probes: a write,
 * and a quorum read of a key that is never written.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Workload, WorkloadHarness } from './harness.ts';
import type { NodeClients } from './node-client.ts';

const ACKS_KEPT = 4_000;
/** The time from a write until all replicas are read, in ms. Staleness is rounded up, so it would excuse an immediate read. */
const READ_BACK_MS = 10;

/** A key that is written repeatedly, with its recent acknowledgements. */
interface TrackedKey {
  readonly key: string;
  /** The writes acknowledged at quorum, each with its time by performance.now() and its version. */
  readonly acks: { readonly at: number; readonly version: number }[];
}

/**
 * Checks that sessions read their own writes and never go back in time, even when another client resumes them
 * from a token. Also checks that stale reads are no older than they report.
 */
export class WeakReads implements Workload {
  readonly name = 'session and stale reads';

  start(harness: WorkloadHarness): void {
    const keys = harness.keysOf('seen', 1).map((key): TrackedKey => ({ key, acks: [] }));
    const nodes = harness.connectToNodes();
    for (const [at, tracked] of keys.entries())
      harness.startWorker(async () => {
        await write(harness, at, tracked);
        await delay(READ_BACK_MS);
        readAllReplicas(harness, nodes, tracked);
      }, harness.options.paceMs * 3);
    harness.startWorker(() => readStale(harness, harness.pick(keys)));
    for (let worker = 0; worker < 2; worker += 1)
      harness.startWorker(() => this.#session(harness, worker), harness.options.paceMs * 2);
  }

  /**
   * Writes in a session, resumes the session on another client from its token, and checks that reads there
   * never return an older version.
   */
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
        harness.addViolation(
          'session',
          key,
          `a session read returned version ${readVersion} after version ${seen}`,
        );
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

/** Checks that a `stale` read reflects every write acknowledged before its call time minus its reported staleness. */
function checkStaleRead(
  harness: WorkloadHarness,
  { key, acks }: TrackedKey,
  calledAt: number,
  { version, stalenessMs }: { readonly version: number; readonly stalenessMs: number | null },
): void {
  const since = calledAt - (stalenessMs ?? 0);
  const floor = acks.findLast(({ at }) => at < since)?.version ?? 0;
  harness.markExercised('stale');
  if (version < floor)
    harness.addViolation(
      'stale',
      key,
      `a stale read returned version ${version} with a staleness of ${stalenessMs} ms, ` +
        `but version ${floor} was acknowledged earlier than that`,
    );
}

async function readStale(harness: WorkloadHarness, tracked: TrackedKey): Promise<void> {
  const calledAt = performance.now();
  const entry = await harness.client(1).getEntry(tracked.key, { read: 'stale' });
  // A read of an absent key reports no staleness bound, so there is nothing to check.
  if (entry !== undefined) checkStaleRead(harness, tracked, calledAt, entry);
}

/** Sends a stale read to every node. Under a light load, the SDK's choice of one would rarely meet a replica that lags. */
function readAllReplicas(harness: WorkloadHarness, nodes: NodeClients, tracked: TrackedKey): void {
  const calledAt = performance.now();
  for (const node of nodes.connect())
    node.sendProbe(tracked.key, 'stale read', ({ value }) => {
      if (value?.found) checkStaleRead(harness, tracked, calledAt, value);
    });
}

/** The key prefixes of the write probes and of the read probes. */
export const WRITE_PROBE_PREFIX = 'probe';
export const READ_PROBE_PREFIX = 'idle';
const PROBE_MS = 15;
/**
 * The number of workers that concurrently send quorum reads to each partition to detect outages. With
 * overlapping reads, one reader's latency and pause are not mistaken for an outage.
 */
const PROBE_READERS = 2;

/**
 * Probes every partition with sequential writes and overlapping quorum reads, so that each outage shows in
 * the history.
 */
export class AvailabilityProbes implements Workload {
  readonly name = 'probes';
  readonly #paceMs: number;

  /** `paceMs` is the pause between two writes to a partition. */
  constructor(paceMs = PROBE_MS) {
    this.#paceMs = paceMs;
  }

  start(harness: WorkloadHarness): void {
    const writes = harness.keysOf(WRITE_PROBE_PREFIX, 1);
    const reads = harness.keysOf(READ_PROBE_PREFIX, 1);
    for (const [at, key] of writes.entries())
      harness.startProbe(() => harness.client(at).put(key, harness.nextValue()), this.#paceMs);
    for (const [at, key] of reads.entries()) {
      // Use the next client, which has the other connection mode: if the writes that probe a partition go
      // through the router, the reads go directly to the nodes, and vice versa.
      const client = harness.client(at + 1);
      for (let reader = 0; reader < PROBE_READERS; reader += 1)
        harness.startProbe(() => client.get(key, { read: 'quorum' }), this.#paceMs * PROBE_READERS);
    }
  }

  async verify(): Promise<void> {}
}
