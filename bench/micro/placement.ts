/** Planning the moves of a large cluster when nodes leave or join. */
import type { Bench } from 'tinybench';
import { placePartitions, planMoves } from '#src/router/controller/replicas/placement-rule.ts';

const SHAPE = { partitions: 10_000, replicationFactor: 3 };

const nodesOf = (count: number) =>
  Array.from({ length: count }, (_, at) => ({ id: `node-${at}`, zone: `zone-${at % 5}` }));

/** Adds the plans. Each should take less than a second. */
export function addPlacement(bench: Bench): void {
  const { voters } = placePartitions({ ...SHAPE, nodes: nodesOf(100) });
  for (const count of [99, 101, 110]) {
    const nodes = nodesOf(count);
    bench.add(`plan for 10,000 partitions, from 100 nodes to ${count}`, () => {
      planMoves(voters, { ...SHAPE, nodes });
    });
  }
}
