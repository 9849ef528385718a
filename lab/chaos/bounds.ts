/**
 * Holds a run to what its faults demand (faults/fault.ts): each demand becomes a bound with a figure.
 * Times are those of the clock: a lease runs out also while this program stands still, so taking its standstills away would flatter.
 * But it carries all links, and holds the cluster up then: a time that is too long by no more than these is undecided.
 * INVARIANT: what never came about, or cannot be measured for want of operations, is missed.
 */
import type { HistoryEvent } from '#src/common/history.ts';
import type { Demand } from './faults/index.ts';
import { HASTY, longestIn, type Window } from './figures.ts';
import type { Ruling } from './verdict.ts';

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
export interface Demanding {
  readonly round: number;
  readonly kind: string;
  readonly window: Window;
  readonly demands: readonly Demand[];
}

/** What demands are measured in. */
export interface BoundFacts {
  readonly history: readonly HistoryEvent[];
  readonly standstills: readonly Window[];
  /** Whether one lane alone writes a key, again and again. */
  isProbed(key: string): boolean;
  /** Keys that have lost an acknowledged write, or whose history is illegal, in all of the run. */
  readonly lost: readonly string[];
}

type Figure = Pick<Bound, 'unit' | 'limit' | 'measured' | 'standstillMs' | 'detail'>;

/** A time in which somebody waited. */
interface Wait extends Window {
  readonly detail: string;
}

const NEVER = Number.POSITIVE_INFINITY;

function counted(cases: readonly string[]): Figure {
  return { unit: 'count', limit: 0, measured: cases.length, standstillMs: 0, detail: cases[0] ?? '' };
}

function resultOf({ measured, standstillMs, limit }: Figure): Bound['result'] {
  if (measured === null || measured - standstillMs > limit) return 'missed';
  return measured > limit ? 'undecided' : 'met';
}

/** The longest of the waits that miss the limit, or else of all. */
function longest(waits: readonly Wait[], limit: number, standstills: readonly Window[]): Figure {
  const figureOf = ({ from, to, detail }: Wait): Figure => {
    if (to === NEVER) return { unit: 'ms', limit, measured: null, standstillMs: 0, detail };
    const measured = (to - from) / 1_000;
    const seenMs = longestIn([{ from, to, partition: 0 }], { from, to }, standstills);
    return { unit: 'ms', limit, measured, standstillMs: measured - seenMs, detail };
  };
  const sorted = waits.toSorted((a, b) => b.to - b.from - (a.to - a.from));
  const late = sorted.filter(({ from, to }) => to - from > limit * 1_000);
  const missed = late.find((wait) => resultOf(figureOf(wait)) === 'missed');
  return figureOf(missed ?? sorted[0] ?? { from: 0, to: NEVER, detail: 'no operation' });
}

/** From the call of a write to the acknowledgement of that one, or of the next of its key that has one. */
function writeWaits(events: readonly HistoryEvent[], { to }: Window): Wait[] {
  const waits: Wait[] = [];
  const since = new Map<string, number>();
  for (const { key, call, return: end, output } of events.toSorted((a, b) => a.call - b.call)) {
    const from = since.get(key) ?? call;
    if (from >= to) continue;
    since.set(key, from);
    if (output?.result !== 'ok') continue;
    since.delete(key);
    waits.push({ from, to: end!, detail: `put ${key}` });
  }
  return [...waits, ...[...since].map(([key, from]) => ({ from, to: NEVER, detail: `put ${key}` }))];
}

function measure(demand: Demand, window: Window, facts: BoundFacts): Figure {
  const { standstills } = facts;
  if (demand.of === 'cases') return counted(demand.cases);
  if (demand.of === 'losses') return counted(facts.lost);
  if (demand.of === 'time')
    return longest([{ from: demand.from, to: demand.to ?? NEVER, detail: '' }], demand.limitMs, standstills);
  const since = facts.history.filter((event) => (event.return ?? NEVER) >= window.from);
  if (demand.of === 'writes') {
    const writes = since.filter(({ op, key }) => op === 'put' && facts.isProbed(key));
    return longest(writeWaits(writes, window), demand.limitMs, standstills);
  }
  const { until = NEVER } = demand;
  const open = since.filter(({ call, key }) => call < Math.min(window.to, until) && !key.startsWith(HASTY));
  const endOf = (event: HistoryEvent): number => event.return ?? NEVER;
  if (demand.of === 'failures') {
    const failed = open.filter((event) => event.output?.result !== 'ok' && endOf(event) <= until);
    return counted(failed.map(({ op, key, output }) => `${op} ${key}: ${output?.code ?? 'no answer'}`));
  }
  const waits = open.map((event) => ({
    from: event.call,
    to: Math.min(endOf(event), until),
    detail: `${event.op} ${event.key}`,
  }));
  return longest(waits, demand.limitMs, standstills);
}

/** Returns the bounds of these faults, in their order. */
export function boundsOf(faults: readonly Demanding[], facts: BoundFacts): Bound[] {
  return faults.flatMap(({ round, kind, window, demands }) =>
    demands.map((demand) => {
      const figure = measure(demand, window, facts);
      return { round, kind, what: demand.what, ...figure, result: resultOf(figure) };
    }),
  );
}

/** What the result of a bound amounts to. */
export const AS_RULING = { met: 'held', missed: 'broken', undecided: 'not exercised' } as const;

/** Returns a bound as the cells of a table, for people: what, measured, required, result, remarks. */
export function boundCells(bound: Bound): [string, string, string, string, string] {
  const { what, unit, limit, measured, standstillMs, result, detail } = bound;
  const show = (value: number): string => (unit === 'ms' ? `${(value / 1_000).toFixed(2)} s` : `${value}`);
  const still = standstillMs >= 5 ? `${show(standstillMs)} of it standstill` : '';
  const remarks = [detail, still].filter((text) => text !== '').join(', ');
  const required = unit === 'ms' ? `at most ${show(limit)}` : 'none';
  return [what, measured === null ? 'never' : show(measured), required, result, remarks];
}

/** Returns the ruling on all bounds. `open`: kinds of faults that have bounds, and could not be injected or confirmed. */
export function ruleOnBounds(bounds: readonly Bound[], open: readonly string[]): Ruling {
  const about = { guarantee: 'bounds', title: 'Availability' } as const;
  const breaches = bounds
    .filter(({ result }) => result === 'missed')
    .map((bound) => {
      const [what, measured, required] = boundCells(bound);
      return {
        guarantee: about.guarantee,
        key: null,
        text: `${bound.kind}: ${what}: ${measured}, not ${required}`,
      };
    });
  if (breaches.length > 0) return { ...about, result: 'broken', reason: breaches[0]!.text, breaches };
  const reasons = [
    ...open.map((kind) => `${kind} did not take effect`),
    ...bounds
      .filter(({ result }) => result === 'undecided')
      .map(({ kind, what }) => `${kind}: ${what}: too long, but this program stood still`),
    ...(bounds.length === 0 ? ['no fault that has a bound'] : []),
  ];
  if (reasons.length > 0) return { ...about, result: 'not exercised', reason: reasons[0]!, breaches };
  return { ...about, result: 'held', reason: `${bounds.length} bounds are met`, breaches };
}
