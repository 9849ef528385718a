/**
 * Provides the machine's monotonic clock in ms. All processes share this clock, so their timestamps are
 * comparable.
 */

/**
 * Returns the offset from `performance.now()` to `process.hrtime()`. Both read the same clock, but the cheap
 * `performance.now()` counts from the start of the process.
 */
function measureOffset(): number {
  const [seconds, nanoseconds] = process.hrtime();
  return seconds * 1_000 + nanoseconds / 1e6 - performance.now();
}

const offsetMs = measureOffset();

/** Returns the ms elapsed since an arbitrary origin that all processes on this machine share. */
export function monotonicMs(): number {
  return performance.now() + offsetMs;
}
