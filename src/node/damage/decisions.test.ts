import { expect, it } from 'vitest';
import { initialMeta } from '../core/index.ts';
import { type RecoveryContext, resolveDamage } from './decisions.ts';

it('has the damaged copy of a child replaced, although it is to be the only voter', async () => {
  const self = { id: 'n1.i.1.r', node: 'n1' };
  const meta = { ...initialMeta(self.id, 1), promiseEpoch: 1, voters: [self] };
  const context = {
    options: { incarnation: 'i' },
    lost: [],
    opened: { replicas: [{ partition: 1, meta, damage: 'a bad record' }] },
    topology: { partitions: 1, records: [] },
  };
  expect(await resolveDamage(context as unknown as RecoveryContext)).toMatchObject([
    { outcome: 'replaced', records: [{ meta: { damaged: true } }] },
  ]);
});
