/** Tests how much memory idle TLS clients hold in a router's process after each has read a large value (guarantee G9). */

import { expect, it, onTestFinished } from 'vitest';
import { readProcessStats } from '../../bench/servers/sampler.ts';
import { mapBounded } from '../../src/client/context/index.ts';
import { connect } from '../../src/client/index.ts';
import { useGrpcStreams } from '../support/grpc-streams.ts';
import { startCluster } from '../support/processes.ts';
import { requireLinux } from '../support/programs.ts';
import { pemsOf } from '../support/secure-cluster.ts';

const CLIENTS = 2_000;
const VALUE = Buffer.alloc(300_000, 'ringkeep');
/** A buffer of the value's size for each client takes over 500 MiB. This limit leaves room for the garbage of the replies. */
const GROWTH_MIB_MAX = 350;
const OPTIONS = { timeout: 600_000 };

/** Resolves with the growth of the router's resident memory, in MiB, while each client reads the value once. */
async function measureGrowth(): Promise<number> {
  requireLinux();
  const cluster = await startCluster({ nodes: 1, partitions: 1, secure: true });
  const tls = pemsOf(cluster.ca!.directory, 'user', 'admin');
  const clients = Array.from({ length: CLIENTS }, () =>
    connect(cluster.url, { tls, requestTimeoutMs: 60_000 }),
  );
  onTestFinished(async () => void (await Promise.all(clients.map((db) => db.destroy()))));
  const residentMib = (): number => readProcessStats(cluster.router.pid!)!.rssBytes / 2 ** 20;
  await clients[0]!.put('large', VALUE);
  await mapBounded(clients, (db) => db.get('absent'), 8);
  const before = residentMib();
  const matches = await mapBounded(clients, async (db) => VALUE.equals((await db.get('large')) as Buffer), 8);
  expect(matches).not.toContain(false);
  return residentMib() - before;
}

it('bounds the send buffers of idle SDK clients', OPTIONS, async () => {
  expect(await measureGrowth()).toBeLessThan(GROWTH_MIB_MAX);
});

it('bounds the send buffers of idle gRPC clients', OPTIONS, async () => {
  useGrpcStreams();
  expect(await measureGrowth()).toBeLessThan(GROWTH_MIB_MAX);
});
