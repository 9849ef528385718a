import { expect, it } from 'vitest';
import { SLOW_TICK_MS } from '../../common/ticks.ts';
import { type NodeObservation, NodeReach, STRANDED_AFTER_MS, UNREACHABLE_AFTER_MS } from './node-reach.ts';

const heard = (id: string): NodeObservation => ({
  node: { id, alive: true, run: 'a' },
  isAccountedFor: true,
});
const silent = (id: string, changes = {}): NodeObservation => ({
  node: { id, alive: true, run: 'a', ...changes },
  isAccountedFor: false,
});

function pass(reach: NodeReach, ms: number, ...observations: NodeObservation[]): void {
  for (let passed = 0; passed < ms; passed += SLOW_TICK_MS) reach.tick(observations);
}

it('finds a node after a second of silence, and clears it at the first sign of life', () => {
  const reach = new NodeReach();
  pass(reach, UNREACHABLE_AFTER_MS, silent('n1'), heard('n2'));
  expect(reach.unreachable).toEqual([]);
  reach.tick([silent('n1'), heard('n2')]);
  expect([reach.unreachable, reach.longUnreachable]).toEqual([['n1'], []]);
  pass(reach, STRANDED_AFTER_MS - UNREACHABLE_AFTER_MS - SLOW_TICK_MS, silent('n1'), heard('n2'));
  expect(reach.longUnreachable).toEqual(['n1']);
  reach.tick([heard('n1'), heard('n2')]);
  pass(reach, UNREACHABLE_AFTER_MS, silent('n1'), heard('n2'));
  expect(reach.unreachable).toEqual([]);
});

it.each([
  ['has died', [silent('n1', { alive: false })]],
  ['has restarted', [silent('n1', { run: 'b' })]],
  ['has left', []],
])('starts afresh with a node that %s', (_, observations) => {
  const reach = new NodeReach();
  pass(reach, STRANDED_AFTER_MS, silent('n1'));
  pass(reach, UNREACHABLE_AFTER_MS, ...observations);
  expect(reach.unreachable).toEqual([]);
});

it('counts only living nodes toward the majority that a router misses', () => {
  const reach = new NodeReach();
  const dead = ['n4', 'n5'].map((id) => silent(id, { alive: false }));
  pass(reach, STRANDED_AFTER_MS, silent('n1'), heard('n2'), heard('n3'), ...dead);
  expect(reach.missesMostNodes).toBe(false);
  pass(reach, STRANDED_AFTER_MS, silent('n1'), silent('n2'), heard('n3'), ...dead);
  expect(reach.missesMostNodes).toBe(true);
});
