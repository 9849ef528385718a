/**
 * An in-memory transport for client tests. It has scripted servers by address, and a small model of one
 * partitioned store with deduplication that they can share. It keeps the wire's contract: no handler is
 * called synchronously, each stream ends exactly once, and credit is checked. It is not a cluster, and
 * measures nothing.
 */

import { ByteBuffer } from '../../../src/common/bytes/byte-buffer.ts';
import { partitionOf } from '../../../src/common/cluster/hash.ts';
import { PROTOCOL_MAX } from '../../../src/common/cluster/protocol-versions.ts';
import type {
  AckLevel,
  NodeRecord,
  PartitionRecord,
  RouterRecord,
  Topology,
} from '../../../src/common/cluster/topology.ts';
import { assert, RingkeepError } from '../../../src/common/errors.ts';
import { COALESCED_OPERATIONS_MAX } from '../../../src/common/limits.ts';
import type { Connector, RequestStreamHandlers, WatchHandlers } from '../../../src/wire/protocol/contract.ts';
import { NO_DETAILS } from '../../../src/wire/protocol/failure.ts';
import { answerHello } from '../../../src/wire/protocol/handshake.ts';
import { dependsOnValue } from '../../../src/wire/protocol/index.ts';
import type {
  BatchItem,
  Failure,
  Hello,
  Receipt,
  Reply,
  Request,
} from '../../../src/wire/protocol/messages.ts';
import { PlainReplies, writePlainReply } from '../../../src/wire/protocol/plain-replies.ts';
import { PlainRequests } from '../../../src/wire/protocol/plain-requests.ts';

function toHex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('hex');
}

/** A failure message. Omitted fields are empty. */
export function failure(code: string, fields: Partial<Failure> = {}): Failure {
  return { ...NO_DETAILS, code, outcome: 'not_applied', message: 'scripted', ...fields };
}

/** A last reply that is a failure. */
export function refusal(request: Request, code: string, fields: Partial<Failure> = {}): Reply {
  return { id: request.id, end: true, result: 'failure', failure: failure(code, fields) };
}

/** The server's end of one session. */
export interface ScriptedSession {
  readonly hello: Hello;
  readonly clientId: string;
  reply(...replies: Reply[]): void;
  sendRouters(routers: readonly RouterRecord[]): void;
  goaway(): void;
  /** Breaks the connection. */
  cut(): void;
  /** Is called when the client cancels a request. */
  onCancel?: (id: number) => void;
}

/** A server's handler for requests. */
export type Script = (request: Request, session: ScriptedSession) => void;

/** One address. */
export class ScriptedServer {
  readonly address: string;
  readonly role: 'router' | 'node';
  readonly nodeId: string;
  clusterId = 'cluster-1';
  /** False if new sessions carry no plain records, as over gRPC. */
  carriesRecords = true;
  partitions = 8;
  maxInFlight = 64;
  valueBytesMax = 1024 * 1024;
  /** Down: connections fail at once. Silent: they never get a welcome. */
  state: 'up' | 'down' | 'silent' = 'up';
  refuse: RingkeepError | null = null;
  script: Script = () => {};
  topology: Topology | null = null;
  /** The routers that new sessions are told of. */
  routers: readonly RouterRecord[] = [];
  /** Sessions and watches that were tried here. */
  dials = 0;
  readonly requests: Request[] = [];
  /** Those of `requests` that have arrived as plain records. */
  readonly plainRequests = new Set<Request>();
  readonly cancels: number[] = [];
  readonly sessions = new Set<ScriptedSession>();
  readonly watchers = new Set<{ push(topology: Topology): void; cut(): void }>();

  constructor(address: string, role: 'router' | 'node' = 'router', nodeId = '') {
    this.address = address;
    this.role = role;
    this.nodeId = nodeId;
  }

  /** Breaks all connections and refuses new ones. */
  stop(): void {
    this.state = 'down';
    for (const session of [...this.sessions]) session.cut();
    for (const watcher of [...this.watchers]) watcher.cut();
  }

  /** Sends the list of routers to all current and future sessions. */
  sendRouters(routers: readonly RouterRecord[]): void {
    this.routers = routers;
    for (const session of this.sessions) session.sendRouters(routers);
  }

  /** Pushes a topology to all watchers, present and future. */
  push(topology: Topology): void {
    this.topology = topology;
    for (const watcher of this.watchers) watcher.push(topology);
  }
}

/** Servers by address, and the client's way to them. */
export class ScriptedNetwork {
  readonly #servers = new Map<string, ScriptedServer>();

  add(...servers: ScriptedServer[]): this {
    for (const server of servers) this.#servers.set(server.address, server);
    return this;
  }

  readonly transport: Pick<Connector, 'openStream' | 'watchTopology'> = {
    openStream: (address, hello, handlers) => openStream(this.#servers.get(address), hello, handlers),
    watchTopology: (address, hello, handlers) => watch(this.#servers.get(address), hello, handlers),
  };
}

/** Runs every event in a turn of its own, in order, and none after the end. */
class ScriptedConnection {
  #ended = false;
  readonly #onEnd: (error: RingkeepError) => void;
  welcomed = false;
  /** True if the session carries plain records. */
  isPlain = false;

  constructor(onEnd: (error: RingkeepError) => void) {
    this.#onEnd = onEnd;
  }

  get ended(): boolean {
    return this.#ended;
  }

  later(event: () => void): void {
    setImmediate(() => {
      if (!this.#ended) event();
    });
  }

  end(code: 'UNAVAILABLE' | 'CLOSED' | RingkeepError): void {
    if (this.#ended) return;
    this.#ended = true;
    const outcome = this.welcomed ? 'unknown' : 'not_applied';
    const error = code instanceof RingkeepError ? code : new RingkeepError(code, 'scripted end', outcome);
    setImmediate(() => this.#onEnd(error));
  }
}

const requestCursor = new PlainRequests();
const replyCursor = new PlainReplies();

/** Passes replies as plain records, and then overwrites them as a stream would. Returns false if one is not plain. */
function deliverPlain(replies: readonly Reply[], handlers: RequestStreamHandlers): boolean {
  const records = new ByteBuffer();
  if (!handlers.onPlainReplies || !replies.every((reply) => writePlainReply(records, reply))) return false;
  handlers.onPlainReplies(replyCursor.open(records.bytes, 0, records.length));
  records.bytes.fill(0xee);
  return true;
}

function openStream(server: ScriptedServer | undefined, hello: Hello, handlers: RequestStreamHandlers) {
  const connection = new ScriptedConnection((error) => handlers.onEnd(error));
  const open = new Set<number>();
  const session: ScriptedSession = {
    hello,
    clientId: toHex(hello.clientId),
    reply: (...replies) => {
      connection.later(() => {
        for (const reply of replies) if (reply.end) open.delete(reply.id);
        if (!connection.isPlain || !deliverPlain(replies, handlers)) handlers.onReplies(replies);
      });
    },
    sendRouters: (routers) => connection.later(() => handlers.onRouters?.(routers)),
    goaway: () => connection.later(() => handlers.onGoaway()),
    cut: () => {
      server?.sessions.delete(session);
      connection.end('UNAVAILABLE');
    },
  };
  if (server !== undefined) server.dials += 1;
  connection.later(() => welcome(server, hello, handlers, session, connection));
  const stream = {
    get ready() {
      return connection.welcomed && !connection.ended;
    },
    bufferedBytes: 0,
    send: (request: Request) => {
      if (connection.ended || server === undefined) return false;
      assert(connection.welcomed, 'the client waits for its welcome');
      assert(!open.has(request.id), 'request ids are fresh');
      open.add(request.id);
      assert(open.size <= server.maxInFlight, 'the client keeps to its credit');
      connection.later(() => {
        server.requests.push(request);
        server.script(request, session);
      });
      return true;
    },
    sendPlain: (bytes: Buffer, start: number, end: number): boolean => {
      assert(requestCursor.open(bytes, start, end).next() && requestCursor.end === end, 'one record is sent');
      const request = requestCursor.toRequest();
      if (connection.isPlain) server?.plainRequests.add(request);
      return stream.send(request);
    },
    cancel: (id: number) =>
      connection.later(() => {
        server?.cancels.push(id);
        session.onCancel?.(id);
      }),
    credit: () => {},
    close: () => {
      server?.sessions.delete(session);
      connection.end('CLOSED');
    },
  };
  return stream;
}

function welcome(
  server: ScriptedServer | undefined,
  hello: Hello,
  handlers: RequestStreamHandlers,
  session: ScriptedSession,
  connection: ScriptedConnection,
): void {
  if (server === undefined || server.state === 'down') return connection.end('UNAVAILABLE');
  if (server.state === 'silent') return;
  try {
    if (server.refuse !== null) throw server.refuse;
    const answer = answerHello(hello, { ...identity(server) }, server.maxInFlight);
    connection.welcomed = true;
    connection.isPlain = server.carriesRecords;
    server.sessions.add(session);
    handlers.onWelcome(answer);
    if (server.routers.length > 0) session.sendRouters(server.routers);
  } catch (error) {
    assert(error instanceof RingkeepError, `a handshake threw ${String(error)}`);
    connection.end(error);
  }
}

function identity(server: ScriptedServer) {
  const { clusterId, role, nodeId, partitions, valueBytesMax } = server;
  return { clusterId, role, nodeId, boot: 1, partitions, keyBytesMax: 4096, valueBytesMax };
}

function watch(server: ScriptedServer | undefined, hello: Hello, handlers: WatchHandlers) {
  const connection = new ScriptedConnection((error) => handlers.onEnd(error));
  const watcher = {
    push: (topology: Topology) => connection.later(() => handlers.onTopology(topology)),
    cut: () => {
      server?.watchers.delete(watcher);
      connection.end('UNAVAILABLE');
    },
  };
  if (server !== undefined) server.dials += 1;
  connection.later(() => {
    if (server === undefined || server.state === 'down') return connection.end('UNAVAILABLE');
    if (server.state === 'silent') return;
    try {
      if (server.refuse !== null) throw server.refuse;
      answerHello(hello, identity(server));
    } catch (error) {
      assert(error instanceof RingkeepError, `a handshake threw ${String(error)}`);
      return connection.end(error);
    }
    connection.welcomed = true;
    server.watchers.add(watcher);
    if (server.topology !== null) handlers.onTopology(server.topology);
  });
  return {
    get ready() {
      return connection.welcomed && !connection.ended;
    },
    close: () => {
      server?.watchers.delete(watcher);
      connection.end('CLOSED');
    },
  };
}

// ------------------------------------------------------------ a model of the store

interface ModelValue {
  value: Uint8Array;
  codec: number;
  version: number;
  /** 0: it stays. */
  expiresAt: number;
}

interface ModelSession {
  readonly seen: Map<number, Reply>;
  lowWater: number;
  lastUse: number;
}

/** One store behind all servers of a test: values, deduplication sessions, log time. */
export class StoreModel {
  readonly values = new Map<string, ModelValue>();
  readonly counters = new Map<string, number>();
  readonly #sessions = new Map<string, ModelSession>();
  /** Log time of all partitions, in ms. */
  logTime = 1_000_000;
  windowMs = 600_000;
  epoch = 1;
  /** The level at which writes with ACK_DEFAULT are acknowledged. */
  defaultAck: AckLevel = 'ACK_QUORUM';
  /** Writes that took effect. */
  applied = 0;
  /** The clock for values with a time to live, in ms. Without one, they never expire. */
  time: (() => number) | null = null;
  #version = 0;
  readonly partitions: number;

  constructor(partitions = 8) {
    this.partitions = partitions;
  }

  /** Executes a request as an established leader would. */
  execute(request: Request, clientId: string): Reply {
    this.#expire();
    switch (request.operation) {
      case 'get':
        return this.#get(request);
      case 'gets': {
        const { keys } = request.gets!;
        this.#checkCoalesced(request, keys);
        const values = keys.map((key) => this.#get({ ...request, key }).value!);
        return { id: request.id, end: true, result: 'values', values: { values } };
      }
      case 'scan':
        throw new Error('the model has no pages');
      default:
        return this.#write(request, request.clientId.length > 0 ? toHex(request.clientId) : clientId);
    }
  }

  #checkCoalesced(request: Request, keys: readonly Uint8Array[]): void {
    assert(keys.length <= COALESCED_OPERATIONS_MAX, 'a run is bounded');
    const isHome = (key: Uint8Array) => partitionOf(key, this.partitions) === this.#partition(request);
    assert(keys.every(isHome), 'the keys of a run have one partition');
  }

  #partition(request: Request): number {
    return partitionOf(request.key, this.partitions);
  }

  #name({ keyspace }: Request, key: Uint8Array): string {
    return JSON.stringify([keyspace, Buffer.from(key).toString('hex')]);
  }

  #expire(): void {
    const now = this.time?.() ?? 0;
    for (const [name, { expiresAt }] of this.values)
      if (expiresAt > 0 && expiresAt <= now) this.values.delete(name);
  }

  /** When a value goes that is given this time now; 0: it stays. */
  #expiresAt(ttlMs: number): number {
    return ttlMs === 0 || this.time === null ? 0 : this.time() + ttlMs;
  }

  #get(request: Request): Reply {
    const known = this.values.get(this.#name(request, request.key));
    const { epoch } = this;
    const where = { epoch, partition: this.#partition(request), seenIndex: 0, stalenessMs: 0 };
    const value =
      known === undefined
        ? { found: false, value: new Uint8Array(0), codec: 0, version: 0, expiresAt: 0, ...where }
        : { found: true, ...known, ...where };
    return { id: request.id, end: true, result: 'value', value };
  }

  #write(request: Request, clientId: string): Reply {
    assert(request.sequence > 0, 'a write has a sequence');
    assert(request.lowWater >= 1 && request.lowWater <= request.sequence, 'its low water is not above it');
    const name = `${clientId}/${this.#partition(request)}`;
    let session = this.#sessions.get(name);
    if (session !== undefined && this.logTime - session.lastUse > this.windowMs) {
      this.#sessions.delete(name);
      session = undefined;
    }
    if (session === undefined) {
      if (request.sessionTime === 0) return refusal(request, 'SESSION_TIME', { logTime: this.logTime });
      if (this.logTime - request.sessionTime > this.windowMs) return refusal(request, 'SESSION_EXPIRED');
      session = { seen: new Map(), lowWater: 1, lastUse: this.logTime };
      this.#sessions.set(name, session);
    }
    const seen = session.seen.get(request.sequence);
    if (seen !== undefined) {
      return { ...seen, id: request.id, receipt: { ...seen.receipt!, duplicate: true } };
    }
    if (request.sequence < session.lowWater)
      return refusal(request, 'SESSION_EXPIRED', { outcome: 'unknown' });
    const reply = this.#apply(request);
    session.lastUse = this.logTime;
    session.lowWater = Math.max(session.lowWater, request.lowWater);
    session.seen.set(request.sequence, reply);
    for (const sequence of session.seen.keys())
      if (sequence < session.lowWater) session.seen.delete(sequence);
    assert(session.seen.size <= 4_096, 'the window of sequences is bounded');
    return reply;
  }

  #apply(request: Request): Reply {
    if (request.batch?.run) return this.#applyCoalesced(request, request.batch.items);
    if (request.batch) return this.#applyBatch(request, request.batch.items);
    const name = this.#name(request, request.key);
    const current = this.values.get(name)?.version ?? 0;
    const conditionFailed = !holds(request, current) || (request.operation === 'touch' && current === 0);
    this.logTime += 1;
    this.#version += 1;
    if (conditionFailed) return this.#receipt(request, current, 0, true);
    this.applied += 1;
    return this.#receipt(request, this.#version, this.#effect(name, request), false);
  }

  /** Each call of a run counts as a write. Its receipt has items only if a call depends on a value. */
  #applyCoalesced(request: Request, items: readonly BatchItem[]): Reply {
    const keys = items.map(({ key }) => key);
    this.#checkCoalesced(request, keys);
    if (new Set(keys.map(toHex)).size < keys.length) return refusal(request, 'INVALID_ARGUMENT');
    this.logTime += 1;
    this.#version += 1;
    const results = items.map((item) => {
      const name = this.#name(request, item.key);
      const current = this.values.get(name)?.version ?? 0;
      if (!holds(item, current)) return { conditionFailed: true, version: current, counter: 0 };
      this.applied += 1;
      return {
        conditionFailed: false,
        version: item.delete ? 0 : this.#version,
        counter: this.#effect(name, item),
      };
    });
    const reply = this.#receipt(request, this.#version, 0, false);
    return { ...reply, receipt: { ...reply.receipt!, items: items.some(dependsOnValue) ? results : [] } };
  }

  /** Applies all operations or none, with the conditions checked against the earlier state. */
  #applyBatch(request: Request, batch: readonly BatchItem[]): Reply {
    const current = batch.map(({ key }) => this.values.get(this.#name(request, key))?.version ?? 0);
    const failed = batch.map((item, at) => !holds(item, current[at]!));
    this.logTime += 1;
    this.#version += 1;
    const isRefused = failed.includes(true);
    if (!isRefused && batch.some(({ operation }) => operation !== 'check')) this.applied += 1;
    const items = batch.map((item, at) => {
      if (isRefused)
        return { conditionFailed: failed[at]!, version: failed[at] ? current[at]! : 0, counter: 0 };
      if (item.operation === 'check') return { conditionFailed: false, version: current[at]!, counter: 0 };
      const counter = this.#effect(this.#name(request, item.key), item);
      return { conditionFailed: false, version: item.operation === 'delete' ? 0 : this.#version, counter };
    });
    const { receipt, ...reply } = this.#receipt(request, isRefused ? 0 : this.#version, 0, isRefused);
    return { ...reply, receipt: { ...receipt!, items } };
  }

  /** Applies a write, and returns the counter afterwards. */
  #effect(name: string, { put, touch, increment }: Pick<Request, 'put' | 'touch' | 'increment'>): number {
    const version = this.#version;
    if (put) {
      const { value, codec, ttlMs } = put;
      this.values.set(name, { value, codec, version, expiresAt: this.#expiresAt(ttlMs) });
    } else if (touch) {
      const known = this.values.get(name)!;
      this.values.set(name, { ...known, version, expiresAt: this.#expiresAt(touch.ttlMs) });
    } else if (increment) {
      const counter = (this.counters.get(name) ?? 0) + Number(increment.delta);
      this.counters.set(name, counter);
      return counter;
    } else {
      this.values.delete(name);
    }
    return 0;
  }

  #receipt(request: Request, version: number, counter: number, conditionFailed: boolean): Reply {
    const ack = request.ack === 'ACK_DEFAULT' ? this.defaultAck : request.ack;
    const durability = ack === 'ACK_ALL' ? 'all' : ack === 'ACK_LEADER' ? 'leader' : 'quorum';
    const { epoch, logTime } = this;
    const partition = this.#partition(request);
    const receipt: Receipt = {
      partition,
      epoch,
      version,
      durability,
      logTime,
      duplicate: false,
      counter,
      conditionFailed,
      index: conditionFailed ? 0 : version,
      items: [],
      repeated: false,
    };
    return { id: request.id, end: true, result: 'receipt', receipt };
  }
}

function holds({ condition }: Pick<Request, 'condition'>, current: number): boolean {
  switch (condition?.kind) {
    case 'CONDITION_ABSENT':
      return current === 0;
    case 'CONDITION_EXISTS':
      return current > 0;
    case 'CONDITION_VERSION':
      return current === condition.version;
    default:
      return true;
  }
}

// ------------------------------------------------------------ topologies

/** A node that is alive; its client address is `ID.test:1`. */
export function nodeRecord(id: string): NodeRecord {
  return {
    id,
    incarnation: `i-${id}`,
    boot: 1,
    address: `${id}.test:2`,
    clientAddress: `${id}.test:1`,
    zone: '',
    alive: true,
    reason: '',
    pid: 1,
    run: `r-${id}`,
    formerRuns: [],
  };
}

/** A router whose client address is `ID.test:1`. */
export function routerRecord(id: string, zone = ''): RouterRecord {
  const addresses = { address: `${id}.test:2`, clientAddress: `${id}.test:1` };
  return { id, ...addresses, zone, pid: 1, controller: false, store: 'embedded', protocol: PROTOCOL_MAX };
}

/** A partition led by `leader`, or without a leader. */
export function partitionRecord(
  partition: number,
  epoch: number,
  leader: string | null,
  revision = epoch,
): PartitionRecord {
  return {
    partition,
    revision,
    epoch,
    reservationId: `r${epoch}`,
    configuration: 1,
    voters: [],
    previousVoters: [],
    led: leader !== null,
    learners: [],
    leader: leader === null ? null : { replica: `${leader}.${partition}`, node: leader, boot: 1 },
    established: leader !== null,
  };
}

let topologyRevision = 0;

/** A topology of a cluster with 8 partitions. */
export function topologyOf(
  nodes: readonly NodeRecord[],
  records: readonly PartitionRecord[],
  full = true,
): Topology {
  topologyRevision += 1;
  return {
    clusterId: 'cluster-1',
    revision: topologyRevision,
    partitions: 8,
    replicationFactor: 3,
    full,
    nodes,
    records,
  };
}
