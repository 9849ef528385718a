/** Divides the mutants into batches, each of which is one turn of `npm run test:search`. */

export const MUTANT_BATCHES = 24;

/** Returns the beginning of the test's title for the mutant at this place of the list. */
export function batchOf(at: number): string {
  return `batch ${1 + (at % MUTANT_BATCHES)}:`;
}
