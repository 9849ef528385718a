import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { deflateRawSync } from 'node:zlib';
import { afterAll, describe, expect, it } from 'vitest';
import { OperationGenerator } from '../workload/workload.ts';
import { etcdSystem, h2loadShape, parseReadCount, requestBodyOf } from './etcd.ts';
import { MEASUREMENTS } from './measurements.ts';
import { redisSystem } from './redis.ts';
import { ringkeepSystem, settingsOf } from './ringkeep.ts';
import { formatSkipped, missingPrograms, partitionByInstalled } from './system.ts';

const root = mkdtempSync(join(tmpdir(), 'ringkeep-test-'));
afterAll(() => rmSync(root, { recursive: true }));

/** A folder with programs that can be run, and files that cannot. */
function folder(name: string, programs: readonly string[], files: readonly string[] = []): string {
  const path = join(root, name);
  mkdirSync(path);
  for (const file of [...programs, ...files]) writeFileSync(join(path, file), '');
  for (const program of programs) chmodSync(join(path, program), 0o755);
  return path;
}

const measurement = (name: string) => MEASUREMENTS.ringkeep.find((one) => one.name === name)!;

describe('missingPrograms', () => {
  it('searches all directories of PATH for executables', () => {
    const path = [folder('one', ['etcd']), '', join(root, 'none'), folder('two', [], ['h2load'])];
    expect(missingPrograms(['etcd', 'h2load', 'redis'], path.join(delimiter))).toEqual(['h2load', 'redis']);
    expect(missingPrograms(['etcd'], '')).toEqual(['etcd']);
    expect(missingPrograms([], '')).toEqual([]);
  });
});

describe('sortSystems', () => {
  const all = [etcdSystem, redisSystem, ringkeepSystem];

  it('skips a peer that is not installed, and names the missing program and how to install it', () => {
    const path = folder('partly', ['etcd', 'redis-server', 'redis-benchmark']);
    const { systems, skipped } = partitionByInstalled(all, path);
    expect(systems.map(({ name }) => name)).toEqual(['redis', 'ringkeep']);
    expect(skipped.map(formatSkipped)).toEqual([
      expect.stringMatching(
        /^etcd is skipped: h2load not found; install: apt-get install etcd-server nghttp2/,
      ),
    ]);
  });

  it('runs Ringkeep alone if no peer is installed', () => {
    const { systems, skipped } = partitionByInstalled(all, '');
    expect(systems).toEqual([ringkeepSystem]);
    expect(skipped.map(({ missing }) => missing)).toEqual([
      ['etcd', 'h2load'],
      ['redis-server', 'redis-benchmark'],
    ]);
  });
});

describe('h2loadShape', () => {
  it('opens as many streams in total as there are operations in flight', () => {
    expect(h2loadShape(measurement('put_256'))).toEqual({ connections: 8, streams: 32, rate: null });
    expect(h2loadShape(measurement('put_1024'))).toEqual({ connections: 32, streams: 32, rate: null });
    expect(h2loadShape(measurement('put_1'))).toEqual({ connections: 1, streams: 1, rate: null });
    expect(h2loadShape(measurement('routed_put_256_32_clients'))).toMatchObject({
      connections: 32,
      streams: 8,
    });
    expect(h2loadShape(measurement('routed_put_64_32_clients'))).toMatchObject({
      connections: 32,
      streams: 2,
    });
    const { connections, rate } = h2loadShape(measurement('put_at_2000'));
    expect(connections * rate!).toBe(2_000);
  });
});

describe('answeredReads', () => {
  it('reads the metric that counts successful reads', () => {
    const metric = (code: string, method: string, value: string) =>
      `grpc_server_handled_total{grpc_code="${code}",grpc_method="${method}",grpc_service="etcdserverpb.KV",grpc_type="unary"} ${value}`;
    const lines = [
      metric('Aborted', 'Range', '3'),
      metric('OK', 'Put', '5'),
      metric('OK', 'Range', '1.5e+06'),
    ];
    expect(parseReadCount(lines.join('\n'))).toBe(1_500_000);
    expect(() => parseReadCount(lines[0]!)).toThrow(/no metric/);
  });
});

describe('settingsOf', () => {
  const options = { rounds: 1, seconds: 8, warmUpSeconds: 2, records: 500 };
  const of = (name: string) => settingsOf(measurement(name), { options, seed: 1 }, 'ringkeep://127.0.0.1:1');

  it('writes to a quorum and reads with values checked, uniformly over all records', () => {
    expect(of('get_256')).toMatchObject({
      ack: 'quorum',
      read: 'linearizable',
      mode: 'direct',
      inFlightMax: 256,
      rate: null,
      durationMs: 8_000,
      warmUpMs: 2_000,
      processes: 1,
      workload: {
        dataIntegrity: true,
        requestDistribution: 'uniform',
        recordCount: 500,
        fieldCount: 1,
        fieldLength: 100,
        proportions: { READ: 1, UPDATE: 0 },
      },
    });
    expect(of('put_1024')).toMatchObject({ inFlightMax: 1_024, workload: { proportions: { UPDATE: 1 } } });
    expect(of('put_at_2000')).toMatchObject({ rate: 2_000, arrival: 'fixed' });
    expect(of('routed_put_256')).toMatchObject({ mode: 'routed', inFlightMax: 256 });
  });

  it.each([
    ['routed_put_256_32_clients', 100],
    ['routed_put_256_1kib', 1_024],
    ['routed_put_64_16kib', 16_384],
  ])('gives both systems incompressible values of the same size in %s', (name, bytes) => {
    const { workload, mode } = settingsOf(
      measurement(name),
      { options: { ...options, records: 100_000 }, seed: 1 },
      '',
    );
    expect([mode, workload.requestDistribution]).toEqual(['routed', 'uniform']);
    const generator = new OperationGenerator(workload, { part: 0, parts: 1, seed: 1, expected: 0 });
    const values = Buffer.concat(
      Array.from({ length: 200 }, (_, at) => generator.value(generator.records.key(at))),
    );
    expect(values).toHaveLength(200 * bytes);
    expect(deflateRawSync(values).length).toBeGreaterThan(0.95 * values.length);
    const body = requestBodyOf(measurement(name));
    expect(body.length - bytes).toBeLessThan(20);
    expect(deflateRawSync(body).length).toBeGreaterThan(bytes);
  });

  it('overwrites the filled records with puts of 16 KiB, in their own keyspace', () => {
    const filled = (name: string) =>
      settingsOf(measurement(name), { options: { ...options, fillMegabytes: 2_000 }, seed: 1 }, '').workload;
    expect(filled('routed_put_64_16kib')).toMatchObject({ recordCount: 122_071, table: 'large' });
    expect(filled('routed_put_256_1kib')).toMatchObject({ recordCount: 500, table: 'usertable' });
  });

  it('varies one setting in each additional load', () => {
    expect(of('put_256').variant).toEqual({ clients: 1 });
    expect(of('if_version_256').variant).toMatchObject({ dependent: 'ifVersion' });
    expect(of('increment_256').variant).toMatchObject({ dependent: 'increment' });
    expect(of('put_256_10_clients')).toMatchObject({ inFlightMax: 256, variant: { clients: 10 } });
    expect(of('put_256_1kib').workload.fieldLength).toBe(1_024);
    for (const [name, READ] of [
      ['ycsb_a_256', 0.5],
      ['ycsb_b_256', 0.95],
    ] as const) {
      expect(of(name).workload).toMatchObject({ requestDistribution: 'zipfian', proportions: { READ } });
    }
  });
});
