/**
 * What the record of a run shows to be wrong, besides what workloads find themselves: illegal histories, values that nobody wrote,
 * losses that nobody counted, partitions that were away because the router was. Each names the key that shows it.
 */

import { partitionOf } from '#src/common/hash.ts';
import type { HistoryEvent } from '#src/common/history.ts';
import { toJson } from '#src/common/text.ts';
import type { CheckReport } from '../check/index.ts';
import type { Window } from './stats.ts';
import type { Violation } from './workload/index.ts';

/** Returns the breaches that a check has found: of linearizability, or of what watches tell. */
export function findIllegalHistories({ keys }: Pick<CheckReport, 'keys'>): Violation[] {
  return keys
    .filter(({ result }) => result === 'illegal')
    .map(({ key, illegal }) => ({
      guarantee: illegal?.events.some(({ op }) => op === 'watch') ? ('ranges' as const) : ('G2' as const),
      key,
      text: illegal?.reason ?? 'its history is not linearizable',
    }));
}

/** Returns a breach for every key of which a value was read, at any level, that nobody wrote to it. */
export function findUnwrittenValues(history: readonly HistoryEvent[]): Violation[] {
  const written = new Map<string, Set<string>>();
  // What counters show is the sum of what was written.
  const counterKeys = new Set<string>();
  for (const { op, key, input } of history) {
    if (op === 'increment') counterKeys.add(key);
    if (op !== 'put') continue;
    const values = written.get(key);
    if (values === undefined) written.set(key, new Set([toJson(input)]));
    else values.add(toJson(input));
  }
  const violations = new Map<string, Violation>();
  for (const { op, key, output } of history) {
    if (op !== 'get' || output?.found !== true || counterKeys.has(key) || violations.has(key)) continue;
    const value = toJson(output.value);
    // Who writes without a record, as abusive clients do, has keys that no recorded write names.
    if (written.get(key)?.has(value) ?? true) continue;
    violations.set(key, { guarantee: 'G8', key, text: `${value} was read but never written` });
  }
  return [...violations.values()];
}

/** What is known of writes at `leader`. */
export interface LeaderAckLosses {
  /** Keys that were acknowledged and are gone. */
  readonly lost: readonly string[];
  /** Losses that nodes have counted; null: nobody can read what they log. */
  readonly counted: number | null;
}

/** Returns a breach if more is lost than nodes have counted. Who has lost its log, or part of it, cannot count. */
export function findUncountedLosses(
  { lost, counted }: LeaderAckLosses,
  faults: readonly { readonly family: string; readonly destroys: boolean }[],
): Violation[] {
  const [key] = lost;
  if (key === undefined || counted === null || lost.length <= counted) return [];
  if (faults.some(({ destroys, family }) => destroys || family === 'disk')) return [];
  const text = `${lost.length} writes acknowledged at leader were lost, but the nodes counted ${counted}`;
  return [{ guarantee: 'G3', key, text }];
}

/** From when to when a router that was killed is certainly away, and the leaders are those that were there before, µs. */
const ROUTER_DOWN_US = { from: 500_000, to: 2_500_000 } as const;
/** An operation is answered within that while nothing else is wrong, µs. */
const RESPONSE_US = 1_000_000;
/** A leadership that was being handed over when the router went is taken up again after its return: within that, µs. */
const HANDOVER_US = 10_000_000;

/** What there was while the router, and nothing else, was away. */
export interface RouterOutages {
  readonly windows: readonly Window[];
  readonly history: readonly HistoryEvent[];
  /** Clients that go to leaders directly. */
  readonly direct: ReadonlySet<string>;
  readonly partitions: number;
  readonly leaderChanges: readonly { readonly at: number; readonly partition: number }[];
}

/** Returns a breach for every partition that answered direct clients nothing while the router was away, though it had a leader. */
export function findUnservedPartitions(outages: RouterOutages): Violation[] {
  return outages.windows
    .filter(({ from, to }) => to - from >= ROUTER_DOWN_US.to)
    .flatMap((window) => findUnservedInWindow(window, outages));
}

function findUnservedInWindow(
  window: Window,
  { history, direct, partitions, leaderChanges }: RouterOutages,
): Violation[] {
  const from = window.from + ROUTER_DOWN_US.from;
  const to = window.from + ROUTER_DOWN_US.to;
  const requested = new Map<number, { readonly key: string; readonly count: number }>();
  const answered = new Set<number>();
  for (const { client, call, return: end, output, key } of history) {
    const until = end ?? Number.POSITIVE_INFINITY;
    // Open at some time of it, and soon enough to be answered in it: who gets no answer asks only once.
    if (!direct.has(client) || until < from || call > to - RESPONSE_US) continue;
    const partition = partitionOf(Buffer.from(key), partitions);
    const before = requested.get(partition);
    requested.set(partition, { key: before?.key ?? key, count: (before?.count ?? 0) + 1 });
    if (output?.result === 'ok' && until <= to) answered.add(partition);
  }
  const changing = leaderChanges.filter(
    ({ at }) => at >= window.from - RESPONSE_US && at <= window.to + HANDOVER_US,
  );
  return [...requested].flatMap(([partition, { key, count }]) => {
    if (answered.has(partition) || changing.some((change) => change.partition === partition)) return [];
    const text =
      `${count} operations of direct clients on partition ${partition} got no response while the ` +
      'router was down';
    return [{ guarantee: 'G10' as const, key, text }];
  });
}

/** Returns a breach if a process has taken more memory than it may, bytes; null: it cannot be seen. */
export function findMemoryViolations(residentMax: number | null, bound: number): Violation[] {
  if (residentMax === null || residentMax <= bound) return [];
  const mib = (bytes: number): string => `${Math.round(bytes / 1024 / 1024)} MiB`;
  const text = `a process used ${mib(residentMax)}, more than ${mib(bound)}`;
  return [{ guarantee: 'G9', key: null, text }];
}
