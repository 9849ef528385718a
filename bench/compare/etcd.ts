/**
 * Runs a three-member etcd cluster for the comparison, with default settings except for its quota. h2load sends requests for a
 * single key to the leader, using gRPC over HTTP/2 without TLS. h2load sees only the HTTP status, which is
 * 200 even for gRPC errors. Its counts are therefore checked against etcd's own: the revision for writes, and
 * the handled-calls metric for reads.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RingkeepError } from '#src/common/errors.ts';
import { PUT_PATH, putBody, RANGE_PATH, rangeBody } from './etcd-requests.ts';
import { parseLog, summarizeLog } from './h2load-log.ts';
import { type Measurement, type MeasurementResult, VALUE_BYTES } from './measurements.ts';
import { freePorts } from './processes.ts';
import {
  type RunningSystem,
  type SystemContext,
  type SystemUnderTest,
  versionOf,
  waitFor,
} from './system.ts';

const MEMBERS = 3;
const REQUEST_TIMEOUT_MS = 5_000;
/**
 * Maximum number of HTTP/2 streams per h2load connection in a closed-loop measurement, which keeps a fixed
 * number of requests in flight.
 */
const STREAMS_MAX = 32;
const OPEN_LOOP_CONNECTIONS = 8;
const KEY = Buffer.from('compare');
/** etcd keeps every revision, so puts of 16 KiB would reach its default quota of 2 GiB within a minute. */
const QUOTA_BYTES = 64 * 1_024 ** 3;

interface MemberStatus {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
  /** Active alarms, such as an exceeded quota. */
  readonly errors?: readonly string[];
}

async function post<T>(url: string, path: string, body: object): Promise<T> {
  const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const reply = await fetch(`${url}${path}`, { method: 'POST', body: JSON.stringify(body), signal });
  if (!reply.ok) throw new RingkeepError('UNAVAILABLE', `${url}${path}: HTTP status ${reply.status}`);
  return (await reply.json()) as T;
}

function statusOf(url: string): Promise<MemberStatus> {
  return post(url, '/v3/maintenance/status', {});
}

/** Resolves with the URL of the leader, or with null if the members do not yet agree on one. */
async function findLeader(urls: readonly string[]): Promise<string | null> {
  const members = await Promise.all(urls.map(statusOf));
  const leader = members[0]?.leader ?? '0';
  if (leader === '0' || members.some((member) => member.leader !== leader)) return null;
  return urls[members.findIndex(({ header }) => header.member_id === leader)] ?? null;
}

/**
 * Returns the h2load parameters for a measurement: connections, streams per connection, and requests per
 * second per connection (null in a closed loop). Connections times streams limits the requests in flight.
 */
export function h2loadShape({ inFlight, rate, clients }: Measurement): {
  readonly connections: number;
  readonly streams: number;
  readonly rate: number | null;
} {
  if (rate !== null) {
    const connections = OPEN_LOOP_CONNECTIONS;
    return { connections, streams: Math.ceil(inFlight / connections), rate: rate / connections };
  }
  if (clients !== undefined) return { connections: clients, streams: inFlight / clients, rate: null };
  const streams = Math.min(STREAMS_MAX, inFlight);
  return { connections: Math.ceil(inFlight / streams), streams, rate: null };
}

/** Returns the request body of a measurement. The value of a put consists of random bytes. */
export function requestBodyOf({ operation, valueBytes = VALUE_BYTES }: Measurement): Uint8Array {
  return operation === 'put' ? putBody(KEY, randomBytes(valueBytes)) : rangeBody(KEY);
}

class Etcd implements RunningSystem {
  readonly #context: SystemContext;
  readonly #leader: string;

  constructor(context: SystemContext, leader: string) {
    this.#context = context;
    this.#leader = leader;
  }

  /** Writes the benchmark key and verifies it by reading it back. */
  async load(): Promise<void> {
    const key = KEY.toString('base64');
    const value = randomBytes(VALUE_BYTES).toString('base64');
    await post(this.#leader, '/v3/kv/put', { key, value });
    type Range = { readonly kvs?: readonly { readonly value: string }[] };
    const { kvs = [] } = await post<Range>(this.#leader, '/v3/kv/range', { key });
    if (kvs[0]?.value !== value) {
      throw new RingkeepError('INTERNAL', 'etcd did not return the value that was just written');
    }
  }

  async measure(measurement: Measurement): Promise<MeasurementResult> {
    const { directory, options, processes, stopped } = this.#context;
    const isPut = measurement.operation === 'put';
    const file = (name: string) => join(directory, `${measurement.name}.${name}`);
    writeFileSync(file('body'), requestBodyOf(measurement));
    const { connections, streams, rate } = h2loadShape(measurement);
    const [warmUpMs, durationMs] = [options.warmUpSeconds * 1_000, options.seconds * 1_000];
    const before = await this.#completedCount(isPut);
    await processes.runTool(
      'h2load',
      [
        ...['-c', `${connections}`, '-m', `${streams}`, '-D', `${warmUpMs + durationMs}ms`],
        ...(rate === null ? [] : ['--rps', `${rate}`]),
        ...['-H', 'content-type: application/grpc', '-H', 'te: trailers'],
        ...['-d', file('body'), '--log-file', file('log')],
        `${this.#leader}${isPut ? PUT_PATH : RANGE_PATH}`,
      ],
      stopped,
    );
    processes.checkServers();
    const { errors = [] } = await statusOf(this.#leader);
    if (errors.length > 0) throw new RingkeepError('UNAVAILABLE', `etcd reports: ${errors.join('; ')}`);
    const confirmed = (await this.#completedCount(isPut)) - before;
    const requests = parseLog(readFileSync(file('log'), 'utf8'));
    for (const name of ['log', 'body']) rmSync(file(name));
    return summarizeLog(requests, { warmUpMs, durationMs, confirmed });
  }

  stop(): Promise<void> {
    return this.#context.processes.stopServers();
  }

  /**
   * Resolves with etcd's count of completed writes (its revision), or of reads that the leader has served.
   */
  async #completedCount(isPut: boolean): Promise<number> {
    if (isPut) return Number((await statusOf(this.#leader)).header.revision);
    const signal = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
    const metrics = await (await fetch(`${this.#leader}/metrics`, { signal })).text();
    return parseReadCount(metrics);
  }
}

/**
 * Extracts the number of successful reads from an etcd member's metrics.
 * @throws RingkeepError INTERNAL if the metric is missing
 */
export function parseReadCount(metrics: string): number {
  const line = /^grpc_server_handled_total\{grpc_code="OK",grpc_method="Range",[^}]*\} (\S+)$/m.exec(metrics);
  if (line === null) throw new RingkeepError('INTERNAL', 'etcd reports no metric for successful Range calls');
  return Number(line[1]);
}

/**
 * Starts the members in `context.directory`, and resolves with the leader's URL. The caller stops them through
 * `context.processes`.
 */
export async function startEtcd(
  context: Pick<SystemContext, 'directory' | 'processes' | 'stopped'>,
): Promise<string> {
  const ports = await freePorts(2 * MEMBERS);
  const members = Array.from({ length: MEMBERS }, (_, at) => ({
    name: `etcd-${at + 1}`,
    client: `http://127.0.0.1:${ports[2 * at]}`,
    peer: `http://127.0.0.1:${ports[2 * at + 1]}`,
  }));
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',');
  for (const { name, client, peer } of members) {
    const args = [
      ...['--name', name, '--data-dir', join(context.directory, name)],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
      ...['--initial-cluster', cluster, '--initial-cluster-state', 'new'],
      ...['--quota-backend-bytes', `${QUOTA_BYTES}`],
      ...['--logger', 'zap', '--log-level', 'error'],
    ];
    context.processes.startServer(name, 'etcd', args, context.directory);
  }
  const urls = members.map(({ client }) => client);
  return waitFor('etcd to elect a leader', context, () => findLeader(urls));
}

async function start(context: SystemContext): Promise<RunningSystem> {
  const etcd = new Etcd(context, await startEtcd(context));
  await etcd.load();
  return etcd;
}

/** Returns the version of the `etcd` on the PATH. */
export function etcdVersion(): string {
  return versionOf('etcd', /etcd Version: (\S+)/);
}

/** The definition of etcd as a system under test, with h2load as the load generator. */
export const etcdSystem: SystemUnderTest = {
  name: 'etcd',
  programs: ['etcd', 'h2load'],
  install: 'apt-get install etcd-server nghttp2-client (Debian, Ubuntu), brew install etcd nghttp2 (macOS)',
  setting: `${MEMBERS} members with default settings and a quota of ${QUOTA_BYTES / 1_024 ** 3} GiB; h2load sends requests for one key to the leader`,
  versions: () => ({
    etcd: etcdVersion(),
    h2load: versionOf('h2load', /nghttp2\/(\S+)/),
  }),
  start,
};
