/** Bounds how many operations a call for many keys has open. Shared with `ringkeep/keyv` and `ringkeep/level`. */

/** Operations of one such call that are open at once. */
const CONCURRENCY_DEFAULT = 1_024;

/**
 * Runs a job for each item, at most `openMax` at once, and resolves with their results in the order of the items. Rejects with the first
 * error and then starts no further job.
 */
export async function mapBounded<I, R>(
  items: readonly I[],
  job: (item: I) => Promise<R>,
  concurrency = CONCURRENCY_DEFAULT,
): Promise<R[]> {
  const results = new Array<R>(items.length);
  let next = 0;
  let failed = false;
  const worker = async (): Promise<void> => {
    while (next < results.length && !failed) {
      const index = next++;
      try {
        results[index] = await job(items[index]!);
      } catch (error) {
        failed = true;
        throw error;
      }
    }
  };
  await Promise.all(Array.from({ length: Math.min(items.length, concurrency) }, worker));
  return results;
}
