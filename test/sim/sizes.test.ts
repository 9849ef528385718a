/** With sizes for the replicas, the rules by which a returning voter catches up run amid faults. */
import { expect, it } from 'vitest';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { onlyFaults } from './shrink.ts';

it('keeps the WAL for absent voters, queues snapshots, and replaces a voter whose snapshot does not fit', async () => {
  const options = {
    ...drawOnly(),
    sizes: true,
    shape: { nodes: 3, partitions: 6, replicationFactor: 3 },
    faults: onlyFaults(['crash', 'isolate', 'pause']),
  };
  const paths = ['WAL kept for a voter', 'snapshot waited for its turn', 'voter asked for its replacement'];
  expect(await findUnreached([...paths, 'node replica_dropped'], options)).toEqual([]);
}, 300_000);
