/**
 * What a run has shown, guarantee by guarantee: *held*, *broken*, or *not exercised*, which is said of everything that nothing
 * in the run could have broken, and of what could not be decided. Never a pass by silence.
 * INVARIANT: `broken` exactly if there is a breach of that guarantee.
 */
import type { HistoryEvent } from '#src/common/history.ts';
import type { CheckReport } from '../check/index.ts';
import type { RenewalStats } from './cluster/index.ts';
import type { Guarantee, Violation } from './workload/index.ts';

/** What is known of one injected fault. */
export interface FaultEvidence {
  readonly kind: string;
  readonly family: string;
  readonly planned: boolean;
  readonly destroys: boolean;
  /** It has shown that it took effect. */
  readonly confirmed: boolean;
  /** It has damaged bytes, and a node or the scrub has found that out. */
  readonly damaged: boolean;
}

/** All that a verdict rests on. */
export interface Evidence {
  readonly faults: readonly FaultEvidence[];
  readonly violations: readonly Violation[];
  /** What workloads have held against guarantees. */
  readonly exercised: ReadonlyMap<Guarantee, number>;
  readonly check: Pick<CheckReport, 'result' | 'operations' | 'keys'>;
  /** Writes that ended with an error, by outcome. */
  readonly failedWrites: number;
  /** Increments that were acknowledged. */
  readonly increments: number;
  /** Answers to clients in mode direct while there was no router. */
  readonly answersWithoutRouter: number;
  /** Acknowledged writes at `leader` that are gone, and such losses as the nodes have counted; null: nobody can read their logs. */
  readonly earlyLost: number;
  readonly earlyCounted: number | null;
  /** Questions to nodes that were cut off. */
  readonly minorityProbes: number;
  /** Requests of abusive clients, and those of them that were refused with OVERLOADED. */
  readonly floodRequests: number;
  readonly floodRefused: number;
  /** Partitions whose replicas could not be compared at the end. */
  readonly uncompared: number;
  /** The most resident memory of a node, null: it cannot be seen; and its bound, bytes. */
  readonly residentMax: number | null;
  readonly residentBound: number;
}

/** What is said of one guarantee. */
export interface GuaranteeVerdict {
  readonly guarantee: Guarantee;
  readonly title: string;
  readonly result: 'held' | 'broken' | 'not exercised';
  /** What it rests on, or why it is not exercised. */
  readonly reason: string;
  readonly breaches: readonly Violation[];
}

/** Bounds are ruled on in bounds.ts, and only where the cluster has some; security only where it is secure. */
export type GeneralGuarantee = Exclude<Guarantee, 'bounds' | 'secure'>;

const TITLES: Readonly<Record<GeneralGuarantee, string>> = {
  G1: 'Durability',
  G2: 'Linearizability',
  G3: 'Leader acknowledgements',
  G4: 'At most once',
  G5: 'Outcomes',
  G6: 'Splits',
  G7: 'Planned changes',
  G8: 'Damage',
  G9: 'Bounded memory',
  G10: 'No router on the data path',
  session: 'Sessions',
  stale: 'Bounds of staleness',
  ranges: 'Scans and watches',
  recovery: 'Recovery',
};

/** What an evidence shows of one guarantee: what it was held against, or why nothing was. */
type Coverage = { readonly by: string } | { readonly not: string };

const formatCount = (count: number, noun: string): string => `${count.toLocaleString('en')} ${noun}`;

function coveredIfAny(count: number, by: string, not: string): Coverage {
  return count > 0 ? { by } : { not };
}

function linearizabilityCoverage({ check: { result, operations, keys }, faults }: Evidence): Coverage {
  if (operations === 0 || faults.length === 0) return { not: 'no operation ran during a fault' };
  const undecided = keys.filter((key) => key.result === 'unknown').length;
  if (result !== 'illegal' && undecided > 0)
    return { not: `the checker could not decide ${formatCount(undecided, 'keys')}` };
  return {
    by: `${formatCount(operations, 'operations')} on ${formatCount(keys.length, 'keys')} were checked`,
  };
}

const COVERAGE: Readonly<Record<GeneralGuarantee, (evidence: Evidence) => Coverage>> = {
  G1: ({ exercised, faults }) => {
    const hits = faults.filter(({ family }) => family !== 'clients' && family !== 'clock');
    if (hits.length === 0) return { not: 'no fault that could replace a leader or terminate a process' };
    const count = exercised.get('G1') ?? 0;
    return coveredIfAny(
      count,
      `${formatCount(count, 'acknowledged writes')} survived ${formatCount(hits.length, 'faults')}`,
      'no write',
    );
  },
  G2: linearizabilityCoverage,
  G3: ({ exercised, faults, earlyLost, earlyCounted }) => {
    if (!faults.some(({ planned }) => !planned)) return { not: 'no unplanned fault' };
    const count = exercised.get('G3') ?? 0;
    if (earlyCounted === null && earlyLost > 0)
      return {
        not:
          `${formatCount(earlyLost, 'of them')} were lost; only the logs show whether the nodes ` +
          'counted the losses',
      };
    const counted = earlyCounted === null ? '' : `, ${formatCount(earlyCounted, 'losses')} counted by nodes`;
    const lost = `${formatCount(earlyLost, 'of them')} lost${counted}`;
    return coveredIfAny(count, `${formatCount(count, 'writes at leader')}; ${lost}`, 'no write at leader');
  },
  G4: ({ increments, faults }) => {
    if (faults.length === 0) return { not: 'no fault' };
    return coveredIfAny(
      increments,
      `${formatCount(increments, 'increments')} each count once`,
      'no increment',
    );
  },
  G5: ({ failedWrites, exercised }) => {
    const refused = exercised.get('G5') ?? 0;
    return coveredIfAny(
      refused,
      `${formatCount(refused, 'writes')} of ${formatCount(failedWrites, 'that failed')} were ` +
        'reported as not applied, and are absent',
      'no write was reported as not applied',
    );
  },
  G6: ({ minorityProbes }) =>
    coveredIfAny(
      minorityProbes,
      `${formatCount(minorityProbes, 'requests')} to nodes that were cut off, none answered`,
      'no node was cut off from a quorum',
    ),
  G7: ({ exercised, faults, earlyCounted }) => {
    if (earlyCounted === null && faults.some(({ planned }) => planned))
      return { not: 'only the logs show whether planned changes caused a failover' };
    const count = exercised.get('G7') ?? 0;
    return coveredIfAny(
      count,
      `nothing lost at any level in ${formatCount(count, 'rounds')} of planned changes`,
      'no round had only planned changes',
    );
  },
  G8: ({ faults }) => {
    const damage = faults.filter(({ damaged }) => damaged).length;
    const keys = faults.filter(({ damaged, kind }) => damaged && kind === 'damage').length;
    const inKeys = keys === 0 ? '' : `, ${formatCount(keys, 'of them flipped bits in keys')}`;
    return coveredIfAny(
      damage,
      `${formatCount(damage, 'corruptions')} were detected${inKeys}; no read returned a value that ` +
        'was never written',
      'no corruption was injected and detected',
    );
  },
  G9: ({ faults, floodRequests, floodRefused, residentMax, residentBound }) => {
    if (!faults.some(({ family }) => family === 'clients'))
      return { not: 'no abusive client had a confirmed effect' };
    const mib = (bytes: number): string => `${Math.round(bytes / 1024 / 1024)} MiB`;
    const memory =
      residentMax === null ? '' : `; at most ${mib(residentMax)} of ${mib(residentBound)} in a process`;
    const refused = `${formatCount(floodRefused, 'of them refused')}`;
    return coveredIfAny(
      floodRequests,
      `${formatCount(floodRequests, 'abusive requests')}, ${refused}${memory}`,
      'no flood',
    );
  },
  G10: ({ answersWithoutRouter, faults }) => {
    if (!faults.some(({ kind }) => kind === 'kill-router'))
      return { not: 'the router was never killed alone' };
    return coveredIfAny(
      answersWithoutRouter,
      `${formatCount(answersWithoutRouter, 'responses')} while there was no router`,
      'no request',
    );
  },
  session: ({ exercised }) => {
    const count = exercised.get('session') ?? 0;
    return coveredIfAny(count, formatCount(count, 'session reads, with tokens passed on'), 'no session read');
  },
  stale: ({ exercised }) => {
    const count = exercised.get('stale') ?? 0;
    return coveredIfAny(count, formatCount(count, 'stale reads are within their bounds'), 'no stale read');
  },
  ranges: ({ exercised }) => {
    const count = exercised.get('ranges') ?? 0;
    return coveredIfAny(
      count,
      `${formatCount(count, 'changes and scans')} are complete and in order`,
      'no scan, and no watch',
    );
  },
  recovery: ({ faults, exercised, uncompared }) => {
    const recovered = `${formatCount(exercised.get('recovery') ?? 0, 'times')} all replicas recovered`;
    const equal =
      uncompared === 0
        ? ', and all replicas are equal at the end'
        : `; the replicas of ${formatCount(uncompared, 'partitions')} could not be compared at the end`;
    return coveredIfAny(faults.length, recovered + equal, 'no fault');
  },
};

/** Returns the ruling on every guarantee, in their order. A fault that has not shown its effect counts for nothing. */
export function judgeGuarantees(all: Evidence): GuaranteeVerdict[] {
  const evidence = { ...all, faults: all.faults.filter(({ confirmed }) => confirmed) };
  const none = evidence.faults.length === 0 ? { not: 'no fault was confirmed to have taken effect' } : null;
  return (Object.keys(TITLES) as GeneralGuarantee[]).map((guarantee) => {
    const violations = evidence.violations.filter((violation) => violation.guarantee === guarantee);
    const coverage = none ?? COVERAGE[guarantee](evidence);
    const title = TITLES[guarantee];
    if (violations.length > 0) {
      const [first] = violations as [Violation];
      const where = first.key === null ? '' : `${first.key}: `;
      return {
        guarantee,
        title,
        result: 'broken' as const,
        reason: `${where}${first.text}`,
        breaches: violations,
      };
    }
    if ('not' in coverage)
      return {
        guarantee,
        title,
        result: 'not exercised' as const,
        reason: coverage.not,
        breaches: violations,
      };
    return { guarantee, title, result: 'held' as const, reason: coverage.by, breaches: violations };
  });
}

/** What the user of the workloads must never be told, whatever fault is on. */
const AUTH_ERROR_CODES: readonly string[] = ['UNAUTHENTICATED', 'PERMISSION_DENIED', 'TLS_FAILED'];

/** Returns the ruling on a secure cluster: every process has taken up every renewal, and no operation was turned away. */
export function judgeSecurity(
  stats: RenewalStats,
  history: readonly Pick<HistoryEvent, 'key' | 'output'>[],
): GuaranteeVerdict {
  const heading = { guarantee: 'secure', title: 'Certificates and permissions' } as const;
  const { guarantee } = heading;
  const violations: Violation[] = stats.missed.map((text) => ({ guarantee, key: null, text }));
  for (const code of AUTH_ERROR_CODES) {
    const rejected = history.filter(({ output }) => output?.code === code);
    if (rejected.length > 0)
      violations.push({
        guarantee,
        key: rejected[0]!.key,
        text: `${formatCount(rejected.length, 'operations')} ended with ${code}`,
      });
  }
  if (violations.length > 0)
    return { ...heading, result: 'broken', reason: violations[0]!.text, breaches: violations };
  if (stats.takenUp === 0)
    return {
      ...heading,
      result: 'not exercised',
      reason: 'no process kept running through a certificate renewal',
      breaches: violations,
    };
  const taken = `reloaded ${formatCount(stats.takenUp, 'times')} without a restart`;
  const reason = `${formatCount(stats.renewals, 'renewals')} of all certificates, ${taken}; no rejection`;
  return { ...heading, result: 'held', reason, breaches: violations };
}
