/**
 * A run in figures: what `--json` prints, the page shows and the command says. Everything in it comes from the run; nothing is
 * rounded but for show.
 */

import type { HistoryEvent } from '#src/common/history.ts';
import type { Counterexample, KeyOperations } from '../check/index.ts';
import { type Bound, judgeBounds, measureBounds } from './bounds.ts';
import type { RenewalStats } from './cluster/index.ts';
import type { LeaderChange } from './monitor.ts';
import type { ChaosRun, FaultRecord } from './run-result.ts';
import {
  computePhaseStats,
  computeQuantiles,
  type PhaseStats,
  type Slice,
  slicesOf,
  type Window,
  windowsOutside,
} from './stats.ts';
import { type Evidence, type GuaranteeVerdict, judgeGuarantees, judgeSecurity } from './verdict.ts';
import {
  findIllegalHistories,
  findMemoryViolations,
  findUncountedLosses,
  findUnservedPartitions,
  findUnwrittenValues,
} from './violations.ts';
import type { Violation } from './workload/index.ts';

/** What the faults of one kind have done. */
export interface KindSummary {
  readonly kind: string;
  readonly family: string;
  readonly times: number;
  /** Those that have shown that they took effect. */
  readonly confirmed: number;
  /** Over its faults that were on alone, ms: until every partition took writes, and answered quorum reads, again. */
  readonly writeGapMs: Quantiles;
  readonly readGapMs: Quantiles;
  /** From its end until every replica was whole. */
  readonly wholeMs: Quantiles;
  /** Operations that were called while it was on. */
  readonly phase: PhaseStats;
}

/** NaN, in JSON null, of none. */
export interface Quantiles {
  readonly count: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** A key without an order of its operations, and a small history that proves it. */
export interface IllegalKey extends Counterexample {
  readonly keyspace: string;
  readonly key: string;
}

/** A run in figures. */
export interface ChaosSummary {
  readonly verdict: 'held' | 'broken' | 'not exercised';
  readonly seed: number;
  readonly seconds: number;
  readonly nodes: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly rulings: readonly GuaranteeVerdict[];
  /** What faults have demanded, measured; only of a cluster in zones. */
  readonly bounds?: readonly Bound[];
  /** Only of a secure cluster of the run's own. */
  readonly certificates?: RenewalStats;
  readonly totals: {
    readonly operations: number;
    readonly succeeded: number;
    readonly failed: number;
    readonly unknown: number;
    readonly histories: number;
    readonly faults: number;
    readonly unconfirmed: number;
    /** Faults that could not be injected, by kind. */
    readonly skipped: Readonly<Record<string, number>>;
    readonly rounds: number;
    readonly leaderChanges: number;
  };
  readonly calm: PhaseStats;
  readonly kinds: readonly KindSummary[];
  readonly faults: readonly FaultRecord[];
  /** Of each key whose history is illegal the smallest part that no order of operations explains, of the first ones. */
  readonly illegal: readonly IllegalKey[];
  /** Of the first other keys that a breach names the last operations. */
  readonly failing: readonly KeyOperations[];
  readonly slices: readonly Slice[];
  readonly leaderChanges: readonly LeaderChange[];
  /** How long this program itself stood still, ms: times without answers do not count it. */
  readonly standstillMs: Quantiles;
  /** Beginning of the run, µs of the history's clock. */
  readonly from: number;
}

const SLICE_MS = 500;
const FAILING_MAX = 10;
const OPERATIONS_MAX = 60;
/** Memory that a process may take, docs/GUARANTEES.md (G9), bytes. */
const RESIDENT_BYTES_MAX = 1024 * 1024 * 1024;

/** Returns how values are spread. */
export function quantiles(values: readonly number[]): Quantiles {
  return { count: values.length, ...computeQuantiles(values) };
}

/** The time that two windows share; one that ends before it begins: none. */
function intersect(one: Window, other: Window): Window {
  return { from: Math.max(one.from, other.from), to: Math.min(one.to, other.to) };
}

/** All that is wrong. */
function findViolations({
  harness,
  check,
  monitor,
  leaderAckWrites,
  faults,
  history,
  options,
}: ChaosRun): Violation[] {
  const alone = faults.filter(({ round }) => faults.filter((other) => other.round === round).length === 1);
  const kills = alone.filter(({ kind }) => kind === 'kill-router').map(({ window }) => window);
  // Whoever watches over it may have started it again before the fault was over.
  const windows = kills.flatMap((kill) => monitor.routerOutages.map((outage) => intersect(kill, outage)));
  const { directClients: direct } = harness;
  const { leaderChanges } = monitor;
  return [
    ...harness.violations,
    ...findIllegalHistories(check),
    ...findUnwrittenValues(history),
    ...findUncountedLosses({ lost: leaderAckWrites.lost, counted: monitor.earlyCounted }, faults),
    ...findMemoryViolations(monitor.residentMax, RESIDENT_BYTES_MAX),
    ...findUnservedPartitions({ windows, history, direct, partitions: options.partitions, leaderChanges }),
  ];
}

function collectEvidence(run: ChaosRun): Evidence {
  const { faults, harness, check, monitor, leaderAckWrites, minorityProbes, history } = run;
  const writes = history.filter(({ op }) => op !== 'get');
  const kills = faults.filter(({ kind }) => kind === 'kill-router').map(({ window }) => window);
  const within = (windows: readonly Window[], call: number, end: number): boolean =>
    windows.some(({ from, to }) => call >= from && end < to);
  return {
    faults: faults.map((fault) => ({ ...fault, confirmed: fault.proof !== '' })),
    violations: findViolations(run),
    exercised: harness.exercised,
    check,
    failedWrites: writes.filter(({ output }) => output !== null && output.result !== 'ok').length,
    increments: harness.exercised.get('G4') ?? 0,
    answersWithoutRouter: history.filter(
      ({ client, call, return: end, output }) =>
        output?.result === 'ok' &&
        end !== null &&
        harness.directClients.has(client) &&
        // It may have been started again before the fault was over.
        within(kills, call, end) &&
        within(monitor.routerOutages, call, end),
    ).length,
    earlyLost: leaderAckWrites.lost.length,
    earlyCounted: monitor.earlyCounted,
    minorityProbes,
    floodRequests: run.floodRequests,
    floodRefused: run.floodRefused,
    uncompared: run.uncompared,
    residentMax: monitor.residentMax,
    residentBound: RESIDENT_BYTES_MAX,
  };
}

function summarizeKinds({ faults, history }: ChaosRun): KindSummary[] {
  const kinds = [...new Set(faults.map(({ kind }) => kind))].sort();
  const countFaultsIn = (round: number): number => faults.filter((fault) => fault.round === round).length;
  return kinds.map((kind) => {
    const ofKind = faults.filter((fault) => fault.kind === kind);
    const alone = ofKind.filter(({ round }) => countFaultsIn(round) === 1);
    return {
      kind,
      family: ofKind[0]!.family,
      times: ofKind.length,
      confirmed: ofKind.filter(({ proof }) => proof !== '').length,
      writeGapMs: quantiles(alone.map(({ writeGapMs }) => writeGapMs)),
      readGapMs: quantiles(alone.map(({ readGapMs }) => readGapMs)),
      wholeMs: quantiles(ofKind.map(({ wholeMs }) => wholeMs)),
      phase: computePhaseStats(
        history,
        ofKind.map(({ window }) => window),
      ),
    };
  });
}

/** The operations on keys that breaches name, and that the checker has not shown to be illegal by themselves. */
function collectFailingKeys(
  rulings: readonly GuaranteeVerdict[],
  history: readonly HistoryEvent[],
  check: ChaosRun['check'],
): KeyOperations[] {
  const illegal = new Set(check.keys.filter((key) => key.illegal !== undefined).map(({ key }) => key));
  const reasons = new Map<string, string>();
  for (const { guarantee, breaches } of rulings)
    for (const { key, text } of breaches)
      if (key !== null && !illegal.has(key) && !reasons.has(key)) reasons.set(key, `${guarantee}: ${text}`);
  return [...reasons].slice(0, FAILING_MAX).map(([key, reason]) => {
    const all = history.filter((event) => event.key === key).sort((a, b) => a.call - b.call);
    const events = all.slice(-OPERATIONS_MAX);
    const keyspace = events[0]?.keyspace ?? '';
    return { keyspace, key, reason, events, earlier: all.length - events.length };
  });
}

/** Measures what faults demand. `rulings`: on the guarantees. */
function measureRunBounds(
  { faultRequirements, history, monitor, isProbed }: ChaosRun,
  rulings: readonly GuaranteeVerdict[],
): Bound[] {
  const lost = rulings
    .filter(({ guarantee }) => guarantee === 'G1' || guarantee === 'G2')
    .flatMap(({ breaches }) => breaches.map(({ key, text }) => key ?? text));
  return measureBounds(faultRequirements, { history, harnessStalls: monitor.harnessStalls, isProbed, lost });
}

/** Returns a run in figures. */
export function summarize(run: ChaosRun): ChaosSummary {
  const { options, whole, faults, history, check, monitor, certificates } = run;
  const rulings = judgeGuarantees(collectEvidence(run));
  const bounds = options.zones === true ? measureRunBounds(run, rulings) : null;
  if (bounds !== null) rulings.push(judgeBounds(bounds, run.unconfirmedKinds));
  // Renewals alone do not make a run pass.
  const isAnyHeld = rulings.some(({ result }) => result === 'held');
  if (certificates !== null) rulings.push(judgeSecurity(certificates, history));
  const broken = rulings.some(({ result }) => result === 'broken');
  // What the checker could not decide is not a pass, and neither is a bound that was not tried or decided.
  const hasUndecidedBounds =
    run.unconfirmedKinds.length > 0 || bounds?.some(({ result }) => result === 'undecided');
  const isDecided = check.result !== 'unknown' && hasUndecidedBounds !== true;
  const held = isDecided && isAnyHeld;
  const windows: Window[] = faults.map(({ window }) => window);
  const results = history.map(({ output }) => output?.result ?? 'unknown');
  return {
    verdict: broken ? 'broken' : held ? 'held' : 'not exercised',
    seed: options.seed,
    seconds: (whole.to - whole.from) / 1e6,
    nodes: options.nodes,
    partitions: options.partitions,
    replicationFactor: options.replicationFactor,
    rulings,
    ...(bounds && { bounds }),
    ...(certificates && { certificates }),
    totals: {
      operations: history.length,
      succeeded: results.filter((result) => result === 'ok').length,
      failed: results.filter((result) => result === 'not_applied' || result === 'applied').length,
      unknown: results.filter((result) => result === 'unknown').length,
      histories: check.keys.length,
      faults: faults.length,
      unconfirmed: faults.filter(({ proof }) => proof === '').length,
      skipped: run.skipped,
      rounds: new Set(faults.map(({ round }) => round)).size,
      leaderChanges: monitor.leaderChanges.length,
    },
    calm: computePhaseStats(history, windowsOutside(windows, whole)),
    kinds: summarizeKinds(run),
    faults,
    illegal: check.keys.flatMap(({ keyspace, key, illegal }) =>
      illegal === undefined ? [] : [{ keyspace, key, ...illegal }],
    ),
    failing: collectFailingKeys(rulings, history, check),
    slices: slicesOf(history, whole, SLICE_MS),
    leaderChanges: monitor.leaderChanges,
    standstillMs: quantiles(monitor.harnessStalls.map(({ from, to }) => (to - from) / 1_000)),
    from: whole.from,
  };
}
