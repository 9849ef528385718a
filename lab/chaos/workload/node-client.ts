/**
 * Questions to one node, directly and to it alone, without any retry: what that node itself says. The SDK would go on to another one.
 * INVARIANT: a question that has no answer by its time has none; nothing is asked again.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { decodeValue } from '#src/client/calls/index.ts';
import { CLIENT_ID_BYTES } from '#src/common/limits.ts';
import { toJson } from '#src/common/text.ts';
import {
  type Connector,
  LINEARIZABLE_GET,
  makeHello,
  QUORUM_GET,
  type Reply,
  type Request,
  type RequestStream,
} from '#src/wire/protocol/index.ts';
import { rawRequest } from './raw-request.ts';

const TIMEOUT_MS = 2_000;
const POLL_MS = 20;
const STALE_GET = { ...LINEARIZABLE_GET, level: 'READ_STALE' } as const;
/** Questions that are open at once. */
const IN_FLIGHT_MAX = 400;

/** What a node's own replica holds of a key. */
export interface ReplicaValue {
  /** None: it holds nothing. */
  readonly value: unknown;
  /** 0: it holds nothing. */
  readonly version: number;
}

/** How nodes are asked, and of which keys. */
export interface NodeClientOptions {
  readonly connector: Connector;
  /** Empty: the default one. */
  readonly keyspace: string;
}

/** A session with one node. */
export class NodeClient {
  /** The session is over; it does not come back. */
  ended = false;
  readonly #inFlight = new Map<number, (reply: Reply) => void>();
  readonly #session: RequestStream;
  #nextId = 1;
  /** A leader tells its log time before it opens a session for deduplication. */
  #logTime = 0;

  readonly #keyspace: string;

  /** `clientId`: whose writes are deduplicated together. */
  constructor(
    address: string,
    { connector, keyspace }: NodeClientOptions,
    clientId: Uint8Array = randomBytes(CLIENT_ID_BYTES),
  ) {
    this.#keyspace = keyspace;
    const hello = makeHello({ role: 'client', clientId });
    this.#session = connector.openStream(address, hello, {
      onWelcome: () => {},
      onReplies: (replies) => {
        for (const reply of replies) this.#onReply(reply);
      },
      onGoaway: () => {},
      onEnd: () => {
        this.ended = true;
      },
    });
  }

  #onReply(reply: Reply): void {
    const { failure } = reply;
    if (failure?.code === 'SESSION_TIME') this.#logTime = failure.logTime;
    this.#inFlight.get(reply.id)?.(reply);
    this.#inFlight.delete(reply.id);
  }

  /** Sends a request, by default a linearizable read; `replied` is told what comes. Returns whether it was sent. */
  send(key: string, part: Partial<Request>, onReply: (reply: Reply) => void): boolean {
    if (!this.#session.ready) return false;
    const id = this.#nextId++;
    const defaults = { id, timeLeftMs: TIMEOUT_MS, keyspace: this.#keyspace, key: Buffer.from(key) };
    const request = rawRequest({ ...defaults, ...part });
    this.#inFlight.set(id, onReply);
    return this.#session.send(request.operation === 'get' ? { get: LINEARIZABLE_GET, ...request } : request);
  }

  /** Asks for a write at `quorum`, each time another one, or for a read. */
  sendProbe(
    key: string,
    probe: 'write' | 'linearizable read' | 'quorum read' | 'stale read',
    onReply: (reply: Reply) => void,
  ): boolean {
    if (probe === 'linearizable read') return this.send(key, {}, onReply);
    if (probe === 'quorum read') return this.send(key, { get: QUORUM_GET }, onReply);
    if (probe === 'stale read') return this.send(key, { get: STALE_GET }, onReply);
    const sequence = this.#nextId;
    const put = { value: Buffer.from('lonely'), codec: 0, ttlMs: 0 };
    const part = { sequence, lowWater: sequence, sessionTime: this.#logTime };
    return this.send(key, { operation: 'put', put, ...part }, onReply);
  }

  /** Resolves with what the node's own replicas hold of each key; null: it has not said so in time. */
  async readReplicaValues(keys: readonly string[]): Promise<(ReplicaValue | null)[]> {
    const found: (ReplicaValue | null)[] = keys.map(() => null);
    let until = performance.now() + TIMEOUT_MS;
    for (let from = 0; from < keys.length && performance.now() < until; ) {
      if (!this.#session.ready) {
        await delay(POLL_MS);
        continue;
      }
      let inFlight = 0;
      let page = from;
      for (; page < keys.length && inFlight < IN_FLIGHT_MAX; page += 1) {
        const at = page;
        inFlight += 1;
        const sent = this.sendProbe(keys[at]!, 'stale read', (reply) => {
          inFlight -= 1;
          found[at] = decodeReplicaValue(reply);
        });
        if (!sent) inFlight -= 1;
      }
      from = page;
      until = performance.now() + 2 * TIMEOUT_MS;
      while (inFlight > 0 && performance.now() < until) await delay(POLL_MS);
    }
    return found;
  }

  close(): void {
    this.#session.close();
  }
}

/** Returns what an answer shows of a key; null: it shows none. */
export function decodeReplicaValue({ value }: Reply): ReplicaValue | null {
  if (!value) return null;
  if (!value.found) return { value: undefined, version: 0 };
  let decoded: unknown;
  try {
    decoded = decodeValue(value.codec, value.value);
  } catch (error) {
    // As whoever wrote it would never have it.
    decoded = `bytes that cannot be decoded: ${String(error)}`;
  }
  return { value: decoded, version: value.version };
}

/** Resolves with what each of several nodes holds of each key, in the order of the nodes. */
export async function readFromNodes(
  addresses: readonly string[],
  options: NodeClientOptions,
  keys: readonly string[],
): Promise<(ReplicaValue | null)[][]> {
  const nodes = addresses.map((address) => new NodeClient(address, options));
  try {
    return await Promise.all(nodes.map((node) => node.readReplicaValues(keys)));
  } finally {
    for (const node of nodes) node.close();
  }
}

/** Says what is held, for people. */
export function describeReplicaValue(replicaValue: ReplicaValue | null): string {
  if (replicaValue === null) return 'no answer';
  return replicaValue.version === 0
    ? 'nothing'
    : `${toJson(replicaValue.value)} at version ${replicaValue.version}`;
}
