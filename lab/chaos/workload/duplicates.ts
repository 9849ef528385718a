/**
 * Requests that are sent again although they were answered, to whichever node will take them, as a client does that has lost the
 * answer: in a run of healthy clients that is rare, and just what deduplication is there for.
 * INVARIANT: a lane has one request at a time; it goes on to the next sequence once this one was answered twice.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { HistoryOutput } from '#src/common/history.ts';
import { CLIENT_ID_BYTES } from '#src/common/limits.ts';
import type { Receipt, Reply } from '#src/wire/protocol/index.ts';
import { nowUs, VERIFY_TIMEOUT_MS, type Workload, type WorkloadHarness } from './harness.ts';
import { NodeClient, type NodeClientOptions } from './node-client.ts';

const WORKERS = 2;
/** A request that was not acknowledged by then is given up, ms: its outcome is unknown. */
const GIVE_UP_MS = 10_000;
/** The nodes are asked again after that, ms. */
const RESEND_MS = 250;
const POLL_MS = 5;

/** One client that speaks to all nodes and leaves nothing to chance. */
class Duplicator {
  readonly #clientId = randomBytes(CLIENT_ID_BYTES);
  readonly #sessions = new Map<string, NodeClient>();
  readonly #addresses: readonly string[];
  #sequence = 0;
  /** Of each key's partition: a leader tells it before it opens a session for deduplication. */
  readonly #logTimes = new Map<string, number>();

  readonly #nodeClientOptions: NodeClientOptions;

  constructor({ options, nodeClientOptions }: WorkloadHarness) {
    this.#addresses = options.nodes;
    this.#nodeClientOptions = nodeClientOptions;
  }

  get name(): string {
    return this.#clientId.toString('hex');
  }

  #session(address: string): NodeClient {
    const known = this.#sessions.get(address);
    if (known !== undefined && !known.ended) return known;
    const fresh = new NodeClient(address, this.#nodeClientOptions, this.#clientId);
    this.#sessions.set(address, fresh);
    return fresh;
  }

  next(): void {
    this.#sequence += 1;
  }

  /** Sends the present increment to every node. Resolves with the receipt of the one that leads; null: none in time. */
  async send(key: string, attempt: number): Promise<Receipt | null> {
    const found: Receipt[] = [];
    let inFlight = 0;
    const onReply = ({ receipt, failure }: Reply): void => {
      inFlight -= 1;
      if (receipt) found.push(receipt);
      const logTime = receipt?.logTime ?? failure?.logTime ?? 0;
      if (logTime > 0) this.#logTimes.set(key, logTime);
    };
    const sequence = this.#sequence;
    for (const address of this.#addresses) {
      const part = { sequence, lowWater: sequence, sessionTime: this.#logTimes.get(key) ?? 0, attempt };
      const increment = { delta: 1, ttlMs: 0 };
      if (this.#session(address).send(key, { operation: 'increment', increment, ...part }, onReply))
        inFlight += 1;
    }
    const until = performance.now() + RESEND_MS;
    do await delay(POLL_MS);
    while (found.length === 0 && inFlight > 0 && performance.now() < until);
    return found[0] ?? null;
  }

  close(): void {
    for (const session of this.#sessions.values()) session.close();
  }
}

/** Each increment is sent until it is acknowledged, and then once more: it counts once, and is answered the same. */
export class Duplicates implements Workload {
  readonly name = 'repeats';
  readonly text = 'a request that is sent again takes effect once, and is answered as at first';
  #duplicators: Duplicator[] = [];

  start(harness: WorkloadHarness): void {
    // It needs nodes that are reached from here.
    if (harness.options.nodes.length === 0) return;
    const keys = harness.keysOf('repeat', 1);
    this.#duplicators = Array.from({ length: WORKERS }, () => new Duplicator(harness));
    for (const duplicator of this.#duplicators)
      harness.startWorker(
        () => this.#step(harness, duplicator, harness.pick(keys)),
        harness.options.paceMs * 2,
      );
  }

  async #step(harness: WorkloadHarness, duplicator: Duplicator, key: string): Promise<void> {
    duplicator.next();
    const call = nowUs();
    let first: Receipt | null = null;
    for (let attempt = 1; nowUs() - call < GIVE_UP_MS * 1_000; attempt += 1) {
      const receipt = await duplicator.send(key, attempt);
      if (receipt === null) continue;
      if (first === null) {
        first = receipt;
        record(harness, duplicator, key, call, outputOf(receipt));
        continue;
      }
      harness.markExercised('G4');
      if (receipt.version !== first.version || Number(receipt.counter) !== Number(first.counter))
        harness.addViolation(
          'G4',
          key,
          `counts ${first.counter}, and ${receipt.counter} when it is sent again`,
        );
      return;
    }
    if (first === null)
      record(harness, duplicator, key, call, { result: 'unknown', code: 'DEADLINE_EXCEEDED' });
  }

  /** What they count to is judged with all other histories. */
  async verify(harness: WorkloadHarness): Promise<void> {
    for (const duplicator of this.#duplicators) duplicator.close();
    for (const key of harness.keysOf('repeat', 1))
      await harness.client(0).get(key, { timeoutMs: VERIFY_TIMEOUT_MS });
  }
}

function outputOf({ version, counter }: Receipt): HistoryOutput {
  return { result: 'ok', version, value: Number(counter), durability: 'quorum' };
}

function record(
  harness: WorkloadHarness,
  { name }: Duplicator,
  key: string,
  call: number,
  output: HistoryOutput,
): void {
  const { keyspace } = harness.options;
  const operation = { client: name, keyspace, key, op: 'increment', input: 1 } as const;
  harness.history.push({ ...operation, call, return: nowUs(), output });
}
