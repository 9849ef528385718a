import { expect, it } from 'vitest';
import type { ScrubReply, StatusReply } from '#src/wire/protocol/messages.ts';
import type { ClusterProcess } from './process.ts';
import type { ProcessCluster } from './process-cluster.ts';
import { ManagedRecovery } from './recovery.ts';

/**
 * A cluster whose scrubs find nothing any more, while `n1` is still removing `clearing` ranges of its old
 * data.
 */
function fakeCluster(clearing: () => number): {
  cluster: ProcessCluster;
  n1: ClusterProcess;
} {
  const n1 = {
    name: 'n1',
    running: true,
    onUnexpectedExit: () => {},
  } as unknown as ClusterProcess;
  const agreed = { run: 1, partitions: [{ state: 'SCRUB_AGREED', differing: [], damaged: [] }] };
  const cluster = {
    processes: [n1],
    nodes: [n1],
    spares: [],
    etcd: [],
    scrub: async () => agreed as unknown as ScrubReply,
    status: async () => ({ json: JSON.stringify({ clearing: clearing() }) }) as StatusReply,
    whenHealthy: async () => {},
  } as unknown as ProcessCluster;
  return { cluster, n1 };
}

// Seed 2103 of `chaos --scenario all --mixed 75 --together 5`: the replicas were replaced, and then the node met the damage.
it('a damaged node may exit until it has removed its old data, even after the scrub finds no more damage', async () => {
  let looks = 0;
  const { cluster, n1 } = fakeCluster(() => {
    looks += 1;
    if (looks === 2) n1.onUnexpectedExit('with status 70');
    return looks < 4 ? 1 : 0;
  });
  const recovery = new ManagedRecovery(cluster);
  recovery.onFault('n1', { family: 'disk', destroys: true });
  recovery.takeUnexplainedExits();
  expect(await recovery.scrub()).toBe(0);
  expect(looks).toBe(4);
  // It has ended while it was still damaged; from now on it may not.
  n1.onUnexpectedExit('with status 70');
  expect(recovery.takeUnexplainedExits()).toEqual(['n1 exited unexpectedly, with status 70']);
});
