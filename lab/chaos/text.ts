/** A run as text for a terminal: a line for each event while it goes on, and the verdict at its end. */
import { aligned } from '../report/index.ts';
import { AS_RULING, boundCells } from './bounds.ts';
import type { ChaosEvent } from './run.ts';
import type { ChaosSummary, Quantiles } from './summary.ts';

const MARKS = { held: '✓', broken: '✗', 'not exercised': '–' } as const;

function ms(value: number): string {
  if (!Number.isFinite(value)) return '–';
  return value >= 1_000 ? `${(value / 1_000).toFixed(2)} s` : `${Math.round(value)} ms`;
}

function percent(part: number): string {
  return Number.isFinite(part) ? `${(part * 100).toFixed(part > 0.9995 ? 0 : 2)} %` : '–';
}

function both({ p50, max }: Quantiles): string {
  return `${ms(p50)} / ${ms(max)}`;
}

/** What the times without answers leave out, where that is worth knowing. */
function standstills({ standstillMs: { count, max } }: ChaosSummary): string[] {
  if (count === 0) return [];
  return [
    `this program itself stood still ${count} times, for ${max.toFixed(0)} ms at most: not counted as away`,
  ];
}

function bounds({ bounds: all = [] }: ChaosSummary): string[] {
  if (all.length === 0) return [];
  const rows = all.map((bound) => [`${MARKS[AS_RULING[bound.result]]} ${bound.kind}`, ...boundCells(bound)]);
  return [...aligned([['fault', 'bound', 'measured', 'required', '', ''], ...rows]), ''];
}

/** Returns the verdict as lines for people. */
export function verdictLines(summary: ChaosSummary, repeat: string): string[] {
  const { rulings, kinds, totals, calm, seed, seconds, verdict } = summary;
  const head = [
    'fault',
    'times',
    'confirmed',
    'available',
    'p99',
    'writes away p50/max',
    'reads away',
    'whole after',
  ];
  const rows = kinds.map(({ kind, times, confirmed, phase, writeGapMs, readGapMs, wholeMs }) => [
    kind,
    `${times}`,
    `${confirmed}`,
    percent(phase.availability),
    ms(phase.p99Ms),
    both(writeGapMs),
    both(readGapMs),
    both(wholeMs),
  ]);
  const quiet = ['none', '', '', percent(calm.availability), ms(calm.p99Ms), '', '', ''];
  const broken = rulings.filter(({ result }) => result === 'broken');
  return [
    ...aligned([head, ...rows, quiet]),
    '',
    ...bounds(summary),
    ...aligned(
      rulings.map(({ guarantee, title, result, reason }) => [
        `${MARKS[result]} ${guarantee}`,
        title,
        result,
        reason,
      ]),
    ),
    '',
    `${verdict}: ${totals.operations} operations, ${totals.failed} not applied, ${totals.unknown} unknown; ` +
      `${totals.faults} faults in ${totals.rounds} rounds, ${totals.leaderChanges} changes of leaders; ` +
      `${seconds.toFixed(0)} s, seed ${seed}`,
    ...standstills(summary),
    ...Object.entries(totals.skipped).map(([kind, times]) => `${kind} could not be injected, ${times} times`),
    ...(broken.length > 0 ? [`repeat with: ${repeat}`] : []),
  ];
}

/** Returns what has happened in a run as a line. */
export function eventLine(event: ChaosEvent): string {
  if (event.event === 'started') {
    const where = event.directory === '' ? `keyspace ${event.keyspace}` : `data in ${event.directory}`;
    return `cluster at ${event.url}, ${where}`;
  }
  if (event.event === 'left') return event.text;
  if (event.event === 'checking') return `checking ${event.operations} operations`;
  if (event.event === 'fault') return `${event.round}: ${event.kind} ${event.target}`;
  if (event.event === 'skipped') return `${event.round}: no ${event.kind}: ${event.reason}`;
  const { fault } = event;
  const shown = fault.proof !== '' ? fault.proof : `NOT CONFIRMED: ${fault.problem}`;
  return `${event.round}: over, whole after ${ms(fault.wholeMs)}; ${shown}`;
}
