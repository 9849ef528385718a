/**
 * What Ringkeep promises of growth, as four checks: each compares a base with the far end of one dimension, and holds figures
 * against fixed bounds. The sizes in between are for dimensions.ts and rules.ts. Nothing here runs.
 * INVARIANT: what was not measured is never met.
 */
import type { Size } from '../study/index.ts';
import { BASE, QUICK_BASE } from './dimensions.ts';
import type { Figures } from './figures.ts';

/** The checks, in the order in which they are measured. */
export const CHECKS = ['keys', 'nodes', 'partitions', 'clients'] as const;

export type Check = (typeof CHECKS)[number];

/** Loads by their share of puts and their choice of keys. */
export const LOADS = {
  puts: { putShare: 1, distribution: 'uniform' },
  gets: { putShare: 0, distribution: 'uniform' },
  'YCSB A': { putShare: 0.5, distribution: 'zipfian' },
} as const;

export type Load = keyof typeof LOADS;

/** One end of a check; `x` is the size that grows. */
export interface End extends Size {
  readonly x: number;
}

/** An end with what was measured there. */
export interface MeasuredEnd extends End {
  /** From the start of the processes until the cluster takes writes. */
  readonly startSeconds: number;
  /** Of all servers, in percent of one core; null: not measured. */
  readonly idleCpuPercent: number | null;
  readonly runs: Readonly<Partial<Record<Load, Figures>>>;
}

/** One figure at both ends, against its bound. Null: not measured. */
export interface Verdict {
  readonly figure: string;
  readonly base: number | null;
  readonly end: number | null;
  /** `end` by `base`. */
  readonly factor: number | null;
  /** The most that is allowed: as a factor, or of the figure itself at either end. */
  readonly bound: { readonly factor: number } | { readonly value: number };
  readonly met: boolean;
}

interface Plan {
  readonly field: keyof Size;
  readonly sizes: readonly [base: number, end: number];
  readonly quickSizes: readonly [base: number, end: number];
  readonly loads: readonly Load[];
  /** Operations in flight, if not those of the base. */
  readonly inFlight?: number;
  /** By how much a cost may grow. */
  readonly factorMax: number;
  readonly nodeMiBMax?: number;
  /** Whether the idle cluster and the start are costs too. */
  readonly atRest?: boolean;
}

const LEVEL = { loads: ['puts', 'gets'], factorMax: 1.2 } as const;
/** Few in flight over many partitions or clients: a message carries few operations, which may cost more. */
const THINNED = { loads: ['YCSB A'], inFlight: 64, factorMax: 2 } as const;

/** How each check is measured and judged. */
export const PLANS: Readonly<Record<Check, Plan>> = {
  keys: {
    ...LEVEL,
    field: 'records',
    sizes: [10_000, 5_000_000],
    quickSizes: [1_000, 4_000],
    nodeMiBMax: 600,
  },
  nodes: { ...LEVEL, field: 'nodes', sizes: [3, 9], quickSizes: [3, 5] },
  partitions: { ...THINNED, field: 'partitions', sizes: [12, 1_024], quickSizes: [1, 16], atRest: true },
  clients: { ...THINNED, field: 'clients', sizes: [1, 50], quickSizes: [1, 4] },
};

/** Returns the base and the far end of a check; `keysMax` replaces the far end of `keys`. */
export function endsOf(check: Check, keysMax: number, quick: boolean): End[] {
  const { field, sizes, quickSizes, inFlight = BASE.inFlight } = PLANS[check];
  const base = quick ? QUICK_BASE : { ...BASE, inFlight };
  const full = check === 'keys' ? [sizes[0], keysMax] : sizes;
  return (quick ? quickSizes : full).map((x) => ({ ...base, [field]: x, x }));
}

const MEBIBYTE = 1024 * 1024;

/** Of servers and clients together. */
function cpuUsOf(figures: Figures | undefined): number | null {
  if (figures === undefined || figures.serverCpuUs === null || figures.clientCpuUs === null) return null;
  return figures.serverCpuUs + figures.clientCpuUs;
}

function nodeMiBOf({ runs }: MeasuredEnd): number | null {
  const known = Object.values(runs).flatMap(({ nodeRssAnonBytes }) => nodeRssAnonBytes ?? []);
  return known.length === 0 ? null : Math.max(...known) / MEBIBYTE;
}

function errorsOf({ runs }: MeasuredEnd): number {
  return Object.values(runs).reduce((sum, { errors }) => sum + errors, 0);
}

/** Returns the verdicts of a check, given its base and its far end; with fewer than both, none is met. */
export function judgeCheck(check: Check, ends: readonly MeasuredEnd[]): Verdict[] {
  const { loads, factorMax, nodeMiBMax, atRest } = PLANS[check];
  const verdict = (
    figure: string,
    bound: Verdict['bound'],
    of: (end: MeasuredEnd) => number | null,
  ): Verdict => {
    const [base = null, end = null] = ends.length === 2 ? ends.map(of) : [];
    if (base === null || end === null) return { figure, base, end, factor: null, bound, met: false };
    const met = 'factor' in bound ? end <= base * bound.factor : Math.max(base, end) <= bound.value;
    return { figure, base, end, factor: base > 0 ? end / base : null, bound, met };
  };
  const cost = { factor: factorMax };
  const verdicts = loads.map((load) =>
    verdict(`CPU µs/op, ${load}`, cost, ({ runs }) => cpuUsOf(runs[load])),
  );
  if (nodeMiBMax !== undefined)
    verdicts.push(verdict('RssAnon MiB of a node', { value: nodeMiBMax }, nodeMiBOf));
  if (atRest) {
    verdicts.push(verdict('idle CPU, % of a core', cost, ({ idleCpuPercent }) => idleCpuPercent));
    verdicts.push(verdict('start, seconds', cost, ({ startSeconds }) => startSeconds));
  }
  return [...verdicts, verdict('errors', { value: 0 }, errorsOf)];
}
