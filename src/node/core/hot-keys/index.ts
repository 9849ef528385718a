/**
 * This module finds the most requested keys (finder.ts) and spreads their load over nodes with key copies or
 * sub-counters (salting.ts).
 */
export { HALF_LIFE_MS, HotKeyFinder } from './finder.ts';
export { SaltPolicy } from './salt-policy.ts';
export { Salting } from './salting.ts';
export { TopKeys } from './top-keys.ts';
