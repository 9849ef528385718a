/** The clients of the memory search. Each kind runs until the run ends, and carries on after errors that load and restarts cause. */
import { once, setMaxListeners } from 'node:events';
import { type AddressInfo, connect as connectSocket, createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { type ProcessCluster, urlOf } from '../../lab/chaos/cluster/process-cluster.ts';
import { connect, RingkeepError } from '../../src/client/index.ts';
import { BATCH_BYTES_MAX } from '../../src/common/limits.ts';
import { type Data, GROUP_KEYS } from './data.ts';
import type { ClientKind, Scenario } from './scenario.ts';

type Client = ReturnType<typeof connect>;

/** These errors mean that the search itself has left the limits. */
const MISTAKE = /INVALID_ARGUMENT|_TOO_LARGE|CROSS_PARTITION|UNAUTHENTICATED|PERMISSION_DENIED/;
const TTL_MS = 3_600_000;
/** Slow arrivals are spread over this time, so that other requests come between them. */
const ARRIVAL_MS = 12_000;
const WATCHES_PER_CLIENT = 500;
/** A slow reader takes one chunk of its replies in this time, and keeps this many requests open. */
const SLOW_READER = { pauseMs: 500, requests: 64 };

function throwUnavailable(cause: unknown): never {
  throw new RingkeepError('UNAVAILABLE', `the gateway has closed the connection: ${cause}`);
}

/** Throws a RingkeepError for a status that load can cause, and another error for any other failure. */
function expectSuccess(status: number, response: string): void {
  if ([408, 429, 503, 504].includes(status)) throw new RingkeepError('OVERLOADED', response);
  if (status >= 300) throw new Error(`the gateway has answered with ${status}: ${response}`);
}

/** Runs the clients of one scenario. A method that is named after a kind of client starts `count` of them. */
export class Clients implements Record<ClientKind, (count: number) => void> {
  /** The number of operations that have succeeded for each kind of client, and that have failed with each code. */
  readonly counts: Record<string, number> = {};
  /** Rejects if a client fails for a reason other than load. */
  readonly failure = Promise.withResolvers<never>();
  /** The HOST:PORT of the gateway, if there is one. */
  gatewayAddress = '';
  readonly #cluster: ProcessCluster;
  readonly #scenario: Scenario;
  readonly #data: Data;
  readonly #ending = new AbortController();
  readonly #opened = new DisposableStack();

  constructor(cluster: ProcessCluster, scenario: Scenario, data: Data) {
    this.#cluster = cluster;
    this.#scenario = scenario;
    this.#data = data;
    setMaxListeners(0, this.#ending.signal);
  }

  /** Stops all clients, without waiting for their calls. */
  [Symbol.dispose](): void {
    this.#ending.abort();
    this.#opened.dispose();
  }

  /** Puts new keys, with `count` calls in flight. */
  writers(count: number): void {
    const data = this.#data;
    const db = this.#connect();
    const options = data.shape.hasTtl ? { ttlMs: TTL_MS } : {};
    const calls = Math.min(count, Math.ceil((8 * BATCH_BYTES_MAX) / data.shape.valueBytes));
    this.#repeat('writers', calls, () => db.put(data.key(data.count++), data.value(), options));
  }

  /** Writes the largest batches, each on its own connection. */
  batches(count: number): void {
    const data = this.#data;
    const { keyBytes, valueBytes } = data.shape;
    const length = Math.min(GROUP_KEYS, Math.floor(BATCH_BYTES_MAX / (keyBytes + valueBytes + 64)));
    for (let at = 0; at < count; at++) {
      const db = this.#connect();
      this.#repeat('batches', 1, () => {
        const first = Math.ceil(data.count / GROUP_KEYS) * GROUP_KEYS;
        data.count = first + length;
        const keys = Array.from({ length }, (_, row) => data.key(first + row, true));
        return db.batch(keys.map((key) => ({ type: 'put', key, value: data.value() })));
      });
    }
  }

  /** Gets random keys, with `count` calls in flight. */
  readers(count: number): void {
    const db = this.#connect();
    this.#repeat('readers', count, () => db.get(this.#data.oldKey()));
  }

  /** Scans from random keys in both directions, with `count` scans at a time. */
  scanners(count: number): void {
    const db = this.#connect();
    this.#repeat('scanners', count, () => this.#scan(db));
  }

  /** Opens read views over time, and keeps them. */
  views(count: number): void {
    const db = this.#connect();
    this.#arrive('views', count, async () => {
      const key = this.#data.oldKey();
      await (await db.view(key.slice(0, key.indexOf('}') + 1))).get(key);
    });
  }

  /** Opens connections over time. Each makes a put and a get, and then stays idle. */
  connections(count: number): void {
    this.#arrive('connections', count, async () => {
      const db = this.#connect();
      await db.put(this.#data.oldKey(), this.#data.value());
      await db.get(this.#data.oldKey());
    });
  }

  /** Opens watches over time, each after a get on the same connection. A few cover all keys. No change is ever taken. */
  watches(count: number): void {
    let db: Client;
    this.#arrive('watches', count, async (at) => {
      if (at % WATCHES_PER_CLIENT === 0) db = this.#connect();
      const [client, key] = [db, this.#data.oldKey()];
      await client.get(key);
      await client.watch(at % (4 * WATCHES_PER_CLIENT) === 0 ? '' : key).ready();
    });
  }

  /** Scans and gets on connections whose replies are read very slowly. */
  slowReaders(count: number): void {
    const start = async (): Promise<void> => {
      const url = urlOf([await this.#openSlowProxy(this.#cluster.router.address)], this.#cluster.ca);
      for (let at = 0; at < count; at++) {
        const db = this.#connect(url, 'routed');
        this.#repeat('slowReaders', SLOW_READER.requests / 2, () => db.get(this.#data.oldKey()));
        this.#repeat('slowReaders', SLOW_READER.requests / 2, () => this.#scan(db));
      }
    };
    start().catch(this.failure.reject);
  }

  /** Opens event streams at the gateway over time, each after a put. A few cover all keys. None is read after its head. */
  httpWatches(count: number): void {
    const { gatewayAddress } = this;
    const { hostname, port } = new URL(`http://${gatewayAddress}`);
    this.#arrive('httpWatches', count, async (at) => {
      const key = encodeURIComponent(this.#data.oldKey());
      const body = new Uint8Array(this.#data.value());
      const headers = { 'content-type': 'application/octet-stream' };
      const { signal } = this.#ending;
      const putting = fetch(`http://${gatewayAddress}/v1/keys/${key}`, {
        method: 'PUT',
        headers,
        body,
        signal,
      });
      const put = await putting.catch(throwUnavailable);
      expectSuccess(put.status, await put.text().catch(throwUnavailable));
      const socket = connectSocket(Number(port), hostname).on('error', () => {});
      this.#own(() => socket.destroy());
      socket.write(
        `GET /v1/watch?prefix=${at % 100 === 0 ? '' : key} HTTP/1.1\r\nhost: ${gatewayAddress}\r\n\r\n`,
      );
      await once(socket, 'readable').catch(throwUnavailable);
      const head = `${socket.read()}`;
      expectSuccess(Number(head.split(' ')[1] ?? 503), head);
    });
  }

  async #scan(db: Client): Promise<void> {
    const key = this.#data.oldKey();
    const range = this.#data.random.integer(2) === 0 ? { gte: key } : { lte: key, reverse: true };
    await Array.fromAsync(db.scan('', { ...range, limit: 2_000 }), () => null);
  }

  #connect(url = this.#cluster.url, mode = this.#scenario.mode): Client {
    const db = connect(url, { ...this.#cluster.access, mode, codec: 'bytes', discover: false });
    this.#own(() => db.destroy());
    return db;
  }

  /** Calls `close` when the run ends, or at once if it has ended. */
  #own(close: () => void): void {
    if (this.#opened.disposed) close();
    else this.#opened.defer(close);
  }

  /** Resolves with the address of a proxy that passes requests on at once, and replies slowly. */
  async #openSlowProxy(target: string): Promise<string> {
    const { hostname, port } = new URL(`tcp://${target}`);
    const server = createServer((near) => {
      const far = connectSocket(Number(port), hostname);
      const close = (): void => void [near.destroy(), far.destroy()];
      for (const socket of [near, far]) socket.on('error', close).on('close', close);
      this.#own(close);
      near.pipe(far);
      far.on('data', (chunk) => {
        near.write(chunk);
        far.pause();
        setTimeout(() => far.resume(), SLOW_READER.pauseMs).unref();
      });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    this.#own(() => server.close());
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  /** Runs an operation and counts its result. After an expected error, it pauses briefly. */
  async #attempt(kind: ClientKind, operation: () => Promise<unknown>): Promise<void> {
    let result: string = kind;
    try {
      await operation();
    } catch (error) {
      if (this.#ending.signal.aborted) return;
      if (!(error instanceof RingkeepError) || MISTAKE.test(error.code)) this.failure.reject(error);
      result = error instanceof RingkeepError ? error.code : 'other errors';
      await delay(100);
    }
    this.counts[result] = (this.counts[result] ?? 0) + 1;
  }

  #repeat(kind: ClientKind, loops: number, operation: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!this.#ending.signal.aborted) await this.#attempt(kind, operation);
    };
    for (let at = 0; at < loops; at++) void loop();
  }

  #arrive(kind: ClientKind, count: number, operation: (at: number) => Promise<unknown>): void {
    const startedAt = performance.now();
    const arrive = async (): Promise<void> => {
      for (let at = 0; at < count && !this.#ending.signal.aborted; at++) {
        const waitMs = startedAt + (ARRIVAL_MS * at) / count - performance.now();
        if (waitMs > 0) await delay(waitMs);
        void this.#attempt(kind, () => operation(at));
      }
    };
    void arrive();
  }
}
