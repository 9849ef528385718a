/** The seeds with splits that are known to fail. Repeat one with `npm run sim -- --seed N --splits --steps`. */
import { it } from 'vitest';
import { simulate } from './run.ts';

// In each, a copy stays at entry 1,024 of its parent's log.
it.fails.each([319, 901, 1_063])('finishes each split within 20 s after the faults (seed %i)', (seed) => {
  simulate(seed, { splits: true });
});

it.fails('resumes the routed writes of a child in time when a disk hangs (seed 693)', () => {
  simulate(693, { splits: true });
});
