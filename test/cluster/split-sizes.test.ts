/** The sizes with which a split is planned. */
import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ReplicaStatsSampler } from '../../src/node/shell/replica-stats.ts';
import { ControllerShell } from '../../src/router/shell/controller-shell.ts';
import { openCluster } from '../support/cluster.ts';
import { soon } from '../support/wait.ts';

it('measures the replicas of a restarted node before it serves again', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const db = cluster.connect();
  for (let at = 0; at < 40; at += 1) await db.put(`key${at}`, randomBytes(50_000));
  await cluster.node('n1').kill();
  const sample = vi.spyOn(ReplicaStatsSampler.prototype, 'sample');
  onTestFinished(() => sample.mockRestore());
  await cluster.node('n1').restart();
  await db.put('after', 1);
  expect(sample).toHaveBeenCalled();
  await soon(async () => expect((await db.admin.planSplit()).copyBytes).toBeGreaterThan(1_000_000));
});

it('waits with a plan until a restarted node has reported its sizes', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const db = cluster.connect({ requestTimeoutMs: 60_000 });
  for (let at = 0; at < 40; at += 1) await db.put(`key${at}`, randomBytes(50_000));
  await soon(async () => expect((await db.admin.planSplit()).copyBytes).toBeGreaterThan(1_000_000));
  const updates = vi.spyOn(ReplicaStatsSampler.prototype, 'takeUpdates').mockReturnValue([]);
  const calls = vi.spyOn(ControllerShell.prototype, 'split');
  onTestFinished(() => void vi.restoreAllMocks());
  await cluster.node('n1').restart();
  await db.put('after', 1);
  const plan = db.admin.planSplit();
  await soon(() => expect(calls.mock.settledResults[0]?.value).toMatchObject({ code: 'NOT_READY' }));
  updates.mockRestore();
  expect((await plan).copyBytes).toBeGreaterThan(1_000_000);
});
