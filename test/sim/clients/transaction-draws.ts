/** Draws the keys and the pauses of the functions of simulated transactions. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { World } from '../world.ts';

/** Returns between 1 and `max` different keys, in random order. */
export function pickKeys(world: World, keys: readonly string[], max: number): string[] {
  return [...new Set(Array.from({ length: 1 + world.random.integer(max) }, () => world.pick(keys)))];
}

/** Makes some functions slow, so that they outlast their reads, reservations, leaders or timeouts. */
export async function stallSometimes(world: World): Promise<void> {
  if (!world.chance(0.1)) return;
  world.count('transaction function stalled');
  await sleep(world.between(0, world.pick([20, 20, 150, 600])));
}
