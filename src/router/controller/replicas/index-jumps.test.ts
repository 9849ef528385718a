import { expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';
import { INDEX_JUMP_GAP } from '../../../common/limits.ts';

it('raises the versions of a partition that is only just past the given version', () => {
  const cluster = new ScriptedCluster(['n1', 'n2', 'n3'], 1);
  const { controller } = cluster.start();
  cluster.until('a leader', () => cluster.settled());
  cluster.write(0, 20);
  cluster.run(200);
  expect(controller.raiseVersions({ above: 10, apply: true }).unordered).toEqual([0]);
  cluster.run(20);
  expect(cluster.store.record(0).jump?.floor).toBe(10 + INDEX_JUMP_GAP);
});
