/**
 * Holds a run to what its faults demand (faults/fault.ts): each demand becomes a bound with a figure.
 * Times are those of the clock: a lease runs out also while this program stands still, so taking its standstills away would flatter.
 * But it carries all links, and holds the cluster up then: a time that is too long by no more than these is undecided.
 * INVARIANT: what never came about, or cannot be measured for want of operations, is missed.
 */
import type { HistoryEvent } from '#src/common/history.ts';
import type { Requirement } from './faults/index.ts';
import { longestGapMs, SHORT_TIMEOUT_PREFIX, type Window } from './stats.ts';
import type { GuaranteeVerdict } from './verdict.ts';

/** A demand of one fault, measured and judged. */
export interface Bound {
  readonly round: number;
  readonly kind: string;
  readonly what: string;
  readonly unit: 'ms' | 'count';
  /** The most that is allowed. */
  readonly limit: number;
  /** Null: it never came about. */
  readonly measured: number | null;
  /** How much of that time this program itself stood still, ms. */
  readonly standstillMs: number;
  readonly result: 'met' | 'missed' | 'undecided';
  /** The worst case, or the first. */
  readonly detail: string;
}

/** A fault with its demands. */
export interface FaultRequirements {
  readonly round: number;
  readonly kind: string;
  readonly window: Window;
  readonly requirements: readonly Requirement[];
}

/** What demands are measured in. */
export interface BoundInputs {
  readonly history: readonly HistoryEvent[];
  readonly harnessStalls: readonly Window[];
  /** Whether one lane alone writes a key, again and again. */
  isProbed(key: string): boolean;
  /** Keys that have lost an acknowledged write, or whose history is illegal, in all of the run. */
  readonly lost: readonly string[];
}

type Measurement = Pick<Bound, 'unit' | 'limit' | 'measured' | 'standstillMs' | 'detail'>;

/** A time in which somebody waited. */
interface Wait extends Window {
  readonly detail: string;
}

const NEVER = Number.POSITIVE_INFINITY;

function countCases(cases: readonly string[]): Measurement {
  return { unit: 'count', limit: 0, measured: cases.length, standstillMs: 0, detail: cases[0] ?? '' };
}

function resultOf({ measured, standstillMs, limit }: Measurement): Bound['result'] {
  if (measured === null || measured - standstillMs > limit) return 'missed';
  return measured > limit ? 'undecided' : 'met';
}

/** The longest of the waits that miss the limit, or else of all. */
function measureLongestWait(
  waits: readonly Wait[],
  limit: number,
  harnessStalls: readonly Window[],
): Measurement {
  const measureWait = ({ from, to, detail }: Wait): Measurement => {
    if (to === NEVER) return { unit: 'ms', limit, measured: null, standstillMs: 0, detail };
    const measured = (to - from) / 1_000;
    const observedMs = longestGapMs([{ from, to, partition: 0 }], { from, to }, harnessStalls);
    return { unit: 'ms', limit, measured, standstillMs: measured - observedMs, detail };
  };
  const sorted = waits.toSorted((a, b) => b.to - b.from - (a.to - a.from));
  const tooLong = sorted.filter(({ from, to }) => to - from > limit * 1_000);
  const missed = tooLong.find((wait) => resultOf(measureWait(wait)) === 'missed');
  return measureWait(missed ?? sorted[0] ?? { from: 0, to: NEVER, detail: 'no operation' });
}

/** From the call of a write to the acknowledgement of that one, or of the next of its key that has one. */
function findWriteWaits(events: readonly HistoryEvent[], { to }: Window): Wait[] {
  const waits: Wait[] = [];
  const firstCallByKey = new Map<string, number>();
  for (const { key, call, return: end, output } of events.toSorted((a, b) => a.call - b.call)) {
    const from = firstCallByKey.get(key) ?? call;
    if (from >= to) continue;
    firstCallByKey.set(key, from);
    if (output?.result !== 'ok') continue;
    firstCallByKey.delete(key);
    waits.push({ from, to: end!, detail: `put ${key}` });
  }
  return [...waits, ...[...firstCallByKey].map(([key, from]) => ({ from, to: NEVER, detail: `put ${key}` }))];
}

function measure(requirement: Requirement, window: Window, inputs: BoundInputs): Measurement {
  const { harnessStalls } = inputs;
  if (requirement.of === 'cases') return countCases(requirement.cases);
  if (requirement.of === 'losses') return countCases(inputs.lost);
  if (requirement.of === 'time')
    return measureLongestWait(
      [{ from: requirement.from, to: requirement.to ?? NEVER, detail: '' }],
      requirement.limitMs,
      harnessStalls,
    );
  const eventsInWindow = inputs.history.filter((event) => (event.return ?? NEVER) >= window.from);
  if (requirement.of === 'writes') {
    const writes = eventsInWindow.filter(({ op, key }) => op === 'put' && inputs.isProbed(key));
    return measureLongestWait(findWriteWaits(writes, window), requirement.limitMs, harnessStalls);
  }
  const { until = NEVER } = requirement;
  const inFlight = eventsInWindow.filter(
    ({ call, key }) => call < Math.min(window.to, until) && !key.startsWith(SHORT_TIMEOUT_PREFIX),
  );
  const endOf = (event: HistoryEvent): number => event.return ?? NEVER;
  if (requirement.of === 'failures') {
    const failed = inFlight.filter((event) => event.output?.result !== 'ok' && endOf(event) <= until);
    return countCases(failed.map(({ op, key, output }) => `${op} ${key}: ${output?.code ?? 'no answer'}`));
  }
  const waits = inFlight.map((event) => ({
    from: event.call,
    to: Math.min(endOf(event), until),
    detail: `${event.op} ${event.key}`,
  }));
  return measureLongestWait(waits, requirement.limitMs, harnessStalls);
}

/** Returns the bounds of these faults, in their order. */
export function measureBounds(faults: readonly FaultRequirements[], inputs: BoundInputs): Bound[] {
  return faults.flatMap(({ round, kind, window, requirements }) =>
    requirements.map((requirement) => {
      const measurement = measure(requirement, window, inputs);
      return { round, kind, what: requirement.what, ...measurement, result: resultOf(measurement) };
    }),
  );
}

/** What the result of a bound amounts to. */
export const VERDICT_OF_RESULT = { met: 'held', missed: 'broken', undecided: 'not exercised' } as const;

/** Returns a bound as the cells of a table, for people: what, measured, required, result, remarks. */
export function formatBoundCells(bound: Bound): [string, string, string, string, string] {
  const { what, unit, limit, measured, standstillMs, result, detail } = bound;
  const formatValue = (value: number): string =>
    unit === 'ms' ? `${(value / 1_000).toFixed(2)} s` : `${value}`;
  const stallRemark = standstillMs >= 5 ? `${formatValue(standstillMs)} of it in a test runner stall` : '';
  const remarks = [detail, stallRemark].filter((text) => text !== '').join(', ');
  const required = unit === 'ms' ? `at most ${formatValue(limit)}` : 'none';
  return [what, measured === null ? 'never' : formatValue(measured), required, result, remarks];
}

/** Returns the ruling on all bounds. `open`: kinds of faults that have bounds, and could not be injected or confirmed. */
export function judgeBounds(bounds: readonly Bound[], unconfirmedKinds: readonly string[]): GuaranteeVerdict {
  const heading = { guarantee: 'bounds', title: 'Availability' } as const;
  const violations = bounds
    .filter(({ result }) => result === 'missed')
    .map((bound) => {
      const [what, measured, required] = formatBoundCells(bound);
      return {
        guarantee: heading.guarantee,
        key: null,
        text: `${bound.kind}: ${what}: ${measured}, not ${required}`,
      };
    });
  if (violations.length > 0)
    return { ...heading, result: 'broken', reason: violations[0]!.text, breaches: violations };
  const reasons = [
    ...unconfirmedKinds.map((kind) => `${kind} did not take effect`),
    ...bounds
      .filter(({ result }) => result === 'undecided')
      .map(({ kind, what }) => `${kind}: ${what}: too long, but the test runner stalled`),
    ...(bounds.length === 0 ? ['no injected fault has a bound'] : []),
  ];
  if (reasons.length > 0)
    return { ...heading, result: 'not exercised', reason: reasons[0]!, breaches: violations };
  return { ...heading, result: 'held', reason: `${bounds.length} bounds are met`, breaches: violations };
}
