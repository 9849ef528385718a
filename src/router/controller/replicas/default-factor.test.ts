import { expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';
import type { Controller } from '../controller.ts';

/** Long enough for the planner to start and finish any moves. */
const SETTLE_MS = 20_000;

function formSingleNode(isFactorDefault: boolean): { cluster: ScriptedCluster; controller: Controller } {
  const cluster = new ScriptedCluster(['n1'], 3);
  cluster.replicationFactor = 1;
  cluster.isFactorDefault = isFactorDefault;
  const { controller } = cluster.start();
  cluster.until('first leaders', () => cluster.settled());
  return { cluster, controller };
}

function votersAfterJoining(cluster: ScriptedCluster, ...nodes: string[]): number[] {
  for (const node of nodes) cluster.join(node);
  cluster.run(SETTLE_MS);
  return cluster.store.records().map(({ voters }) => voters.length);
}

it('raises a default replication factor with the nodes, up to 3', () => {
  const { cluster } = formSingleNode(true);
  expect(votersAfterJoining(cluster, 'n2')).toEqual([2, 2, 2]);
  expect(votersAfterJoining(cluster, 'n3', 'n4')).toEqual([3, 3, 3]);
});

it('keeps a factor that the router was given', () => {
  expect(votersAfterJoining(formSingleNode(false).cluster, 'n2', 'n3')).toEqual([1, 1, 1]);
});

it('keeps a factor that an operator has set, even to the value that it had', () => {
  const { cluster, controller } = formSingleNode(true);
  controller.moves.configure({ replicationFactor: 1 });
  cluster.until('stored', () => controller.moves.isConfigurationStored);
  expect(votersAfterJoining(cluster, 'n2', 'n3')).toEqual([1, 1, 1]);
});

it.each([
  [[], 3],
  [['n2'], 1],
])('judges a record that does not tell by its nodes: n1 and %j end with factor %i', (others, factor) => {
  const { cluster } = formSingleNode(false);
  votersAfterJoining(cluster, ...others);
  cluster.instances[0]!.paused = true;
  const { value } = cluster.store.all().find(({ key }) => key === 'cluster')!;
  Reflect.deleteProperty(value as object, 'isFactorChosen');
  cluster.isFactorDefault = true;
  cluster.instances.length = 0;
  cluster.start({}, 2);
  expect(votersAfterJoining(cluster, 'n3', 'n4')).toEqual([factor, factor, factor]);
});
