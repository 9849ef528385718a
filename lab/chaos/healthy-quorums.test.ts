/** Which partitions the guarantee G13 covers under a set of faults. */
import { expect, it } from 'vitest';
import type { Impairment } from './faults/index.ts';
import { findCoveredPartitions } from './healthy-quorums.ts';

/** Returns an impairment of the directions that are written as `from>to`. */
function cut(...directions: string[]): Impairment {
  return { links: directions.map((text) => ({ from: text.split('>')[0]!, to: text.split('>')[1]! })) };
}

const THREE = { placements: [{ partition: 0, leader: 'a', voters: ['a', 'b', 'c'] }], routers: ['r'] };

it.each<[string, Impairment[], 'leader hit' | 'leader healthy' | 'not covered']>([
  ['a sick leader', [{ nodes: ['a'] }], 'leader hit'],
  ['a sick follower', [{ nodes: ['b'], delayMs: 400 }], 'leader healthy'],
  ['a leader that cannot send to its followers', [cut('a>b', 'a>c')], 'leader hit'],
  ['a leader that cannot receive from its followers', [cut('b>a', 'c>a')], 'leader hit'],
  ['one cut link', [cut('a>b', 'b>a')], 'leader healthy'],
  ['a router that cannot reach the leader', [cut('r>a')], 'leader hit'],
  ['two faults on one node', [{ nodes: ['a'] }, cut('a>b', 'a>r')], 'leader hit'],
  ['two sick nodes', [{ nodes: ['a'] }, { nodes: ['b'] }], 'not covered'],
  ['a sick node and a cut between the others', [{ nodes: ['a'] }, cut('b>c')], 'not covered'],
  ['a ring', [cut('r>b', 'a>c')], 'not covered'],
  ['a router on the side of the minority', [cut('b>r', 'c>r', 'a>b', 'a>c')], 'not covered'],
])('judges %s', (_, impairments, expected) => {
  expect(findCoveredPartitions(THREE, impairments)).toEqual(
    expected === 'not covered' ? [] : [{ partition: 0, isLeaderHit: expected === 'leader hit' }],
  );
});

it('judges each partition by its own voters', () => {
  const placements = [
    { partition: 0, leader: 'a', voters: ['a', 'b', 'c'] },
    { partition: 1, leader: 'b', voters: ['b', 'c', 'd'] },
    { partition: 2, leader: 'd', voters: ['c', 'd', 'e'] },
    { partition: 3, leader: 'a', voters: ['a'] },
  ];
  expect(findCoveredPartitions({ placements, routers: ['r'] }, [{ nodes: ['a', 'b'] }])).toEqual([
    { partition: 1, isLeaderHit: true },
    { partition: 2, isLeaderHit: false },
  ]);
});

it('requires all members of a quorum to reach each other, not only its leader', () => {
  const layout = { placements: [{ partition: 0, leader: 'a', voters: [...'abcde'] }], routers: ['r'] };
  expect(findCoveredPartitions(layout, [{ nodes: ['d', 'e'] }])).toHaveLength(1);
  expect(findCoveredPartitions(layout, [{ nodes: ['d', 'e'] }, cut('b>c')])).toEqual([]);
});
