/** Fills the disks of one, most or all nodes. checks/space-checks.ts judges what the nodes then append. */
import { expect, it } from 'vitest';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { onlyFaults } from './shrink.ts';

/** The paths that the fault `diskFull` must exercise. */
const SPACE_PATHS: readonly string[] = [
  'client got DISK_FULL',
  'disk floor refused a write',
  'disk had no space for the WAL',
  'disk ledger delayed a write',
  'disk reserve refused a value',
  "disk reserve took a follower's value",
  'disk reserve took a removal',
  'disks of followers refused a write',
];

it('the reserve, the floor and the ledger each limit writes in seeds', { timeout: 300_000 }, async () => {
  const options = { ...drawOnly(), shape: { nodes: 3, clients: 2 }, faults: onlyFaults(['diskFull']) };
  expect(await findUnreached(SPACE_PATHS, options)).toEqual([]);
});
