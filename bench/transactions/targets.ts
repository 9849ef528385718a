/** Defines the performance targets of transactions and snapshots. Each baseline is a load of plain puts. */
import type { Target } from '../study/index.ts';

/** The targets, by the part of the study that measures them. */
export const TARGETS = {
  commit: { label: "commit's p50 / put's p50", metric: 'p50Ms', bound: 'at most', ratio: 4 },
  rate: { label: 'transfers/s / puts/s', metric: 'throughput', bound: 'at least', ratio: 1 / 6 },
  snapshot: { label: "snapshot's delay / put's p50", metric: 'p50Ms', bound: 'at most', ratio: 5 },
} as const satisfies Record<string, Target>;
