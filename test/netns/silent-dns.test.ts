/**
 * A name server that never answers, as seen by a container that looks up a dead one. The test replaces
 * /etc/hosts and /etc/resolv.conf in the mount namespace that scripts/test-rooted.sh has created.
 */
import { execFileSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { Namespaces } from '../../lab/chaos/os/namespaces.ts';
import { connect } from '../../src/client/index.ts';
import { grpcConnector, parseAddress } from '../../src/wire/dial/index.ts';
import { makeHello } from '../../src/wire/protocol/index.ts';
import { faultTest } from '../support/faults.ts';
import { startCluster } from '../support/processes.ts';

/** The time after which the resolver gives up, in seconds. Requests below must succeed much sooner. */
const LOOKUP_SECONDS = 20;
const TIMEOUT_MS = 8_000;
/** More than the lookups that Node.js runs at a time. */
const ATTEMPTS = 10;

/** Makes `live.test` resolve to loopback, and the lookup of any other name hang. */
async function silenceDns(): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'ringkeep-test-'));
  const server = createSocket('udp4');
  await new Promise<void>((resolve) => server.bind(53, '127.0.0.1', resolve));
  const files = {
    hosts: '127.0.0.1 localhost live.test\n',
    'resolv.conf': `nameserver 127.0.0.1\noptions timeout:${LOOKUP_SECONDS} attempts:1\n`,
  };
  onTestFinished(() => {
    server.close();
    rmSync(folder, { recursive: true });
  });
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(join(folder, name), text);
    execFileSync('mount', ['--bind', join(folder, name), `/etc/${name}`]);
    onTestFinished(() => void execFileSync('umount', [`/etc/${name}`]));
  }
}

/** Makes a call over gRPC, as routers do to reach etcd. */
function callOverGrpc(address: string, timeoutMs: number): Promise<unknown> {
  return grpcConnector.adminStatus(address, makeHello({ role: 'client' }), timeoutMs);
}

/** Makes a call over frames, as the SDK does, and as servers do to reach each other. */
function callOverFrames(address: string, requestTimeoutMs: number): Promise<unknown> {
  const client = connect(`ringkeep://${address}`, { requestTimeoutMs });
  return client.get('key').finally(() => client.destroy());
}

faultTest(
  Namespaces.unsupportedReason(),
  'reaches a live host while lookups of a dead one hang',
  async () => {
    const { port } = parseAddress((await startCluster({ partitions: 1 })).router.address);
    await silenceDns();
    for (const call of [callOverGrpc, callOverFrames]) {
      for (let attempt = 0; attempt < ATTEMPTS; attempt++)
        await expect(call(`dead.test:${port}`, 50)).rejects.toThrow();
      await call(`live.test:${port}`, TIMEOUT_MS);
    }
  },
);
