/** What a modest user meets beside others: the neighbours, and the figures of their rounds. Nothing here runs. */
import { alignColumns } from '#lab/report/index.ts';
import { formatSpread, type Spread, spreadOf } from '../report/spread.ts';
import type { Environment } from '../servers/machine.ts';

/** Operations a second: of the modest user, and what a neighbour asks for or is held to. */
export const MODEST_RATE = 200;
export const NEIGHBOUR_RATE = 300;
/** Wrong passwords a second, each on a connection of its own. */
export const GUESS_RATE = 100;

/** In the order in which they are shown. */
export const NEIGHBOURS = {
  nobody: 'nobody',
  polite: `a user who asks for ${NEIGHBOUR_RATE} a second`,
  held: `a greedy user with a rate of ${NEIGHBOUR_RATE}`,
  greedy: 'a greedy user without a rate',
  guesser: `${GUESS_RATE} wrong passwords a second`,
} as const;

export type Neighbour = keyof typeof NEIGHBOURS;

/** What one run has shown: the neighbour's answers per second, and the modest user's times in ms. */
export interface Figures<T = number> {
  readonly neighbour: Neighbour;
  readonly throughput: T;
  readonly p50: T;
  readonly p99: T;
}

export interface NeighboursDocument extends Environment {
  readonly seconds: number;
  readonly results: readonly Figures<Spread>[];
  readonly runs: readonly Figures[];
}

/** Returns the figures of all rounds, of which every neighbour has one at least. */
export function resultsOf(runs: readonly Figures[]): Figures<Spread>[] {
  return (Object.keys(NEIGHBOURS) as Neighbour[]).map((neighbour) => {
    const own = runs.filter((run) => run.neighbour === neighbour);
    const of = (figure: 'throughput' | 'p50' | 'p99') => spreadOf(own.map((run) => run[figure]));
    return { neighbour, throughput: of('throughput'), p50: of('p50'), p99: of('p99') };
  });
}

/** Returns the results as a table. */
export function resultsText(results: readonly Figures<Spread>[]): string {
  const rows = results.map(({ neighbour, throughput, p50, p99 }) => [
    NEIGHBOURS[neighbour],
    formatSpread(throughput, (value) => value.toFixed(0)),
    ...[p50, p99].map((times) => formatSpread(times, (value) => value.toFixed(1))),
  ]);
  return alignColumns([['beside', 'its answers/s', 'p50 of the modest user, ms', 'p99'], ...rows]).join('\n');
}
