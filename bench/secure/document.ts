/**
 * What a secure cluster costs: the loads, their aims, and the figures of pairs of runs. Two runs of a pair follow each other at once, so that
 * what else the machine does meets both; a figure is the median of what the pairs show, never the quotient of two medians.
 */
import { alignColumns } from '#lab/report/index.ts';
import { type Spread, spreadOf } from '../report/spread.ts';
import type { Environment } from '../servers/machine.ts';

/** One load. Under many in flight the CPU of an operation is compared, in µs; under one its p50, in ms. */
export interface Load {
  readonly operation: 'put' | 'get';
  readonly mode: 'direct' | 'routed';
  readonly inFlight: number;
}

export const LOADS: readonly Load[] = (['direct', 'routed'] as const).flatMap((mode): Load[] => [
  { operation: 'put', mode, inFlight: 256 },
  { operation: 'get', mode, inFlight: 256 },
  { operation: 'put', mode, inFlight: 1 },
]);

/** The figure of a load on both clusters. */
export interface Pair {
  readonly load: Load;
  readonly open: number;
  readonly secure: number;
}

/** All pairs of one load. */
export interface Cost extends Load {
  readonly pairs: number;
  readonly open: Spread;
  readonly secure: Spread;
  /** What the secure run of a pair takes more, and may at most: percent of CPU, or ms of p50. */
  readonly more: Spread;
  readonly aim: number;
  readonly met: boolean;
}

export interface SecureDocument extends Environment {
  readonly seconds: number;
  readonly costs: readonly Cost[];
  readonly pairs: readonly Pair[];
}

const CPU_PERCENT_MAX = 15;
const LATENCY_MS_MAX = 0.3;

/** Whether latency is compared, not CPU. */
export const isSingle = ({ inFlight }: Load): boolean => inFlight === 1;

/** Returns what is measured of a load, for people. */
export function titleOf(load: Load): string {
  const what = isSingle(load)
    ? 'p50 of one put at a time'
    : `CPU of a ${load.operation}, ${load.inFlight} in flight`;
  return `${what}, ${load.mode}`;
}

/** Returns a figure of a load with its unit. */
export function figureText(load: Load, value: number): string {
  return isSingle(load) ? `${value.toFixed(2)} ms` : `${value.toFixed(1)} µs`;
}

/** Returns the cost of each load that has pairs. */
export function costsOf(pairs: readonly Pair[]): Cost[] {
  return LOADS.flatMap((load) => {
    const own = pairs.filter((pair) => titleOf(pair.load) === titleOf(load));
    if (own.length === 0) return [];
    const more = spreadOf(
      own.map(({ open, secure }) => (isSingle(load) ? secure - open : 100 * (secure / open - 1))),
    );
    const aim = isSingle(load) ? LATENCY_MS_MAX : CPU_PERCENT_MAX;
    const open = spreadOf(own.map((pair) => pair.open));
    const secure = spreadOf(own.map((pair) => pair.secure));
    return [{ ...load, pairs: own.length, open, secure, more, aim, met: more.median <= aim }];
  });
}

/** Returns the costs as a table. */
export function costsText(costs: readonly Cost[]): string {
  const rows = costs.map((cost) => {
    const [unit, digits] = isSingle(cost) ? ['ms', 2] : ['%', 1];
    const signed = (value: number): string => `${value < 0 ? '' : '+'}${value.toFixed(digits)}`;
    const { median, min, max } = cost.more;
    return [
      titleOf(cost),
      ...[cost.open, cost.secure].map((spread) => figureText(cost, spread.median)),
      `${signed(median)} ${unit} (${signed(min)} to ${signed(max)})`,
      `${cost.aim} ${unit}`,
      cost.met ? 'yes' : 'NO',
    ];
  });
  return alignColumns([['', 'open', 'secure', 'more (range of pairs)', 'aim', 'met'], ...rows]).join('\n');
}
