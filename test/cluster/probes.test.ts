/** The probes `/livez` and `/readyz`, and those of deploy/kubernetes/probe.mjs, run as Kubernetes runs them. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openCluster, type TestCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const PROBE = fileURLToPath(new URL('../../deploy/kubernetes/probe.mjs', import.meta.url));

/** Resolves with `yes`, or with the exit status and the reason. */
function probe(...args: string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(process.execPath, [PROBE, ...args], (error, _, reason) =>
      resolve(error === null ? 'yes' : `${error.code}: ${reason.trim()}`),
    );
  });
}

describe('over HTTP', () => {
  function whenReadiness({ httpAddress }: { httpAddress: string | null }, answer: RegExp): Promise<unknown> {
    return eventually(`the answer ${answer}`, async (missing) => {
      const response = await fetch(`http://${httpAddress}/readyz`);
      const said = `${response.status} ${await response.text()}`;
      return answer.test(said) || missing(said);
    });
  }

  it('a node that lacks committed writes is alive, but not ready until it has caught up', async () => {
    const cluster = await openCluster({ metrics: true });
    const node = cluster.nodes.find((each) => each !== cluster.leaderOf('a'))!;
    await whenReadiness(node, /^200 {"ready":true}/);
    await node.fillDisk();
    await cluster.connect().put('a', 1);
    await whenReadiness(node, /^503 .*is behind/);
    expect((await fetch(`http://${node.httpAddress}/livez`)).status).toBe(200);
    await node.freeDisk();
    await whenReadiness(node, /^200/);
  });

  it('a node is not ready while its partitions have no leader, but the router is', async () => {
    const cluster = await openCluster({ metrics: true });
    const [one, other, last] = cluster.nodes;
    await whenReadiness(last!, /^200/);
    await Promise.all([one!.kill(), other!.kill()]);
    await whenReadiness(last!, /^503 .*no leader/);
    await whenReadiness(cluster, /^200/);
  });
});

describe('the liveness probe', () => {
  async function serve(listener: RequestListener): Promise<string> {
    const server = createServer(listener).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close().closeAllConnections());
    await once(server, 'listening');
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it('passes for a node that serves, and for one whose port is closed', async () => {
    const [node] = (await openCluster({ nodes: 1, metrics: true })).nodes;
    const address = node!.httpAddress!;
    expect(await probe('alive', address)).toBe('yes');
    await node!.kill();
    expect(await probe('alive', address)).toBe('yes');
  });

  it('passes for a node that answers 503, as it does while it drains', async () => {
    expect(await probe('alive', await serve((_, response) => response.writeHead(503).end()))).toBe('yes');
  });

  it('fails for a node that accepts connections and sends nothing', async () => {
    expect(await probe('alive', await serve(() => {}))).toMatch(/^1: .* has not answered/);
  });
});

describe('the readiness probe', () => {
  function whenAnswered(cluster: TestCluster, address: string, answer: RegExp): Promise<unknown> {
    return eventually(`the answer ${answer}`, async (missing) => {
      const said = await probe('ready', address, cluster.url);
      return answer.test(said) || missing(said);
    });
  }

  it('fails for a healthy node that lacks committed writes, until it has caught up', async () => {
    const cluster = await openCluster({ metrics: true });
    const node = cluster.nodes.find((each) => each !== cluster.leaderOf('a'))!;
    await whenAnswered(cluster, node.address, /^yes$/);
    await node.fillDisk();
    await cluster.connect().put('a', 1);
    await whenAnswered(cluster, node.address, /^1: it is behind/);
    expect((await fetch(`http://${node.httpAddress}/healthz`)).status).toBe(200);
    await node.freeDisk();
    await whenAnswered(cluster, node.address, /^yes$/);
  });

  it('fails for a node that is down, and for one whose partitions have no leader', async () => {
    const cluster = await openCluster();
    const [one, other, last] = cluster.nodes;
    await Promise.all([one!.kill(), other!.kill()]);
    expect(await probe('ready', one!.address, cluster.url)).toMatch(/^1: .*ECONNREFUSED/);
    await whenAnswered(cluster, last!.address, /^1: .*no leader/);
  });
});

it('an unknown probe fails', async () => {
  expect(await probe('ready', '127.0.0.1:7401')).toMatch(/^1: usage/);
});
