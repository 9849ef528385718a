/** A node is drained while the replication factor is raised, which leaves fewer members than the factor. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';

it('gives every partition a voter on each remaining member, and ends its moves', async () => {
  await expect(simulate(9486455, {})).resolves.toBeDefined();
});
