/**
 * Checks the guarantee G13 (sick nodes) during one round of faults: in each partition that has a healthy quorum
 * (healthy-quorums.ts), writes must resume, and their latency must return to normal (write-latency.ts), in
 * time. Both times count from the round's last fault. sick-node-verdict.ts judges the results of all rounds.
 * INVARIANT: the faults stay active until the result is known, so a bound is never met because a fault ended.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { type Bound, measureWaits, type Wait } from './bounds.ts';
import type { FaultFamily } from './cluster/index.ts';
import type { Impairment } from './faults/index.ts';
import { type CoveredPartition, findCoveredPartitions, type Layout } from './healthy-quorums.ts';
import type { Monitor } from './monitor.ts';
import { observedMs, type Window } from './stats.ts';
import { nowUs, type TimedWriter, TimedWrites, type WorkloadHarness } from './workload/index.ts';
import { findNormalSince, STEADY_MS, slowThresholdMs } from './write-latency.ts';

/** The bounds of G13 in docs/concepts/guarantees.md, in ms. */
const RESUME_MS = 3_000;
const NORMAL_MS = 10_000;
const POLL_MS = 200;
/** Stalls of the test runner extend a measurement to at most this many times its planned length. */
const EXTENSION_MAX = 3;

/** The result of checking G13 in one round. */
export interface SickNodeResult {
  readonly round: number;
  /** The kinds of the round's faults. */
  readonly kinds: readonly string[];
  /** The partitions that had a healthy quorum, and were measured. */
  readonly covered: readonly CoveredPartition[];
  /** The time above which a write counted as slow, in ms. Null if the round was not judged. */
  readonly slowAboveMs: number | null;
  /** The measured times. The `detail` of each is the key whose writes took longest. */
  readonly bounds: readonly Bound[];
  /** Why the round could not be judged. Empty if it was. */
  readonly unjudgedReason: string;
}

/** A fault of the round. */
export interface CheckedFault {
  readonly kind: string;
  readonly family: FaultFamily;
  readonly impairment: Impairment | undefined;
}

/** The parts of a chaos run that the check uses. */
export interface SickNodeContext {
  readonly harness: WorkloadHarness;
  readonly monitor: Pick<Monitor, 'layout' | 'map' | 'harnessStalls'>;
  /** The factor by which both bounds are multiplied. */
  readonly slack: number;
  /** Aborting it ends the check without a result. */
  readonly signal?: AbortSignal | undefined;
}

/** The state of the cluster when the round's first fault began, and the writes since then. */
interface Baseline {
  readonly layout: Layout;
  readonly slowAboveMs: number;
  readonly writes: TimedWrites;
}

/** Returns the waits of a writer, cut to the time from `from` to `to`. */
function waitsWithin({ key, waits }: TimedWriter, { from, to }: Window): Wait[] {
  return waits
    .map((wait) => ({ from: Math.max(wait.from, from), to: wait.to ?? to, detail: key }))
    .filter((wait) => wait.to > from);
}

/**
 * Returns the time from the start of `window` until a writer's latency was normal. It ends at Infinity unless
 * latency has since been normal for STEADY_MS. Time within `excused` does not make a write slow.
 */
function findSlowPeriod(
  writer: TimedWriter,
  window: Window,
  slowAboveMs: number,
  excused: readonly Window[],
): Wait {
  const since = findNormalSince(waitsWithin(writer, window), window.from, slowAboveMs, excused);
  // Only an acknowledgement shows that latency is normal. A write that hangs may not count as slow yet.
  const lastAcknowledgedAt = writer.waits.findLast(({ to }) => to !== null)?.to ?? since;
  const isSteady = lastAcknowledgedAt - since >= STEADY_MS * 1_000;
  return { from: window.from, to: isSteady ? since : Infinity, detail: writer.key };
}

/** Checks G13 in one round. Create it when the fault-free time before the round begins. */
export class SickNodeCheck {
  readonly #round: number;
  readonly #context: SickNodeContext;
  readonly #calmFrom = nowUs();
  readonly #faults: CheckedFault[] = [];
  #baseline: Baseline | null = null;
  #lastFaultAt = 0;

  constructor(round: number, context: SickNodeContext) {
    this.#round = round;
    this.#context = context;
  }

  /** The longest time that `finish` takes, in ms. */
  get durationMsMax(): number {
    return EXTENSION_MAX * this.#plannedMs;
  }

  get #plannedMs(): number {
    return NORMAL_MS * this.#context.slack + STEADY_MS + (this.#baseline?.slowAboveMs ?? 0) + POLL_MS;
  }

  /** Records that a fault has just been injected. */
  onFault(fault: CheckedFault): void {
    const isFirst = this.#faults.push(fault) === 1;
    this.#lastFaultAt = nowUs();
    if (!isFirst || fault.impairment === undefined) return;
    const { harness, monitor } = this.#context;
    const calm = harness.history.slice(
      harness.history.findLastIndex(({ return: end }) => end !== null && end < this.#calmFrom) + 1,
    );
    this.#baseline = {
      layout: monitor.layout,
      slowAboveMs: slowThresholdMs(calm),
      writes: new TimedWrites(harness, monitor.map),
    };
  }

  /**
   * Waits until the cluster has met or missed the bounds, and resolves with the result. Call it before the
   * faults are undone. `doubtfulKinds` are the faults that failed to inject or gave no evidence of an effect.
   * Resolves with null if no fault of the round concerns G13.
   */
  async finish(doubtfulKinds: readonly string[]): Promise<SickNodeResult | null> {
    const faults = this.#faults;
    if (!faults.some(({ family, impairment }) => impairment || family === 'links' || family === 'disk'))
      return null;
    const heading = { round: this.#round, kinds: faults.map(({ kind }) => kind) };
    const unjudged = (unjudgedReason: string): SickNodeResult => ({
      ...heading,
      covered: [],
      slowAboveMs: null,
      bounds: [],
      unjudgedReason,
    });
    const unknown = faults.find(({ impairment }) => impairment === undefined);
    if (unknown !== undefined) return unjudged(`which nodes stay healthy under ${unknown.kind} is not known`);
    if (doubtfulKinds.length > 0) return unjudged(`${doubtfulKinds[0]} was not confirmed to take effect`);
    const { layout, slowAboveMs, writes } = this.#baseline!;
    const impairments = faults.map(({ impairment }) => impairment!);
    const covered = findCoveredPartitions(layout, impairments);
    if (covered.length === 0)
      return unjudged('no partition has a healthy quorum that reaches the controller');
    const mild = faults.find(({ impairment }) => (impairment?.delayMs ?? Infinity) <= slowAboveMs);
    if (mild !== undefined)
      return unjudged(
        `${mild.kind} adds ${mild.impairment?.delayMs} ms, and writes of up to ${slowAboveMs} ms are normal`,
      );
    const writers = writes.writers.filter((writer) =>
      covered.some((one) => one.partition === writer.partition),
    );
    const stopsWrites = impairments.some(({ delayMs }) => delayMs === undefined);
    const bounds = await this.#measure(writers, slowAboveMs, stopsWrites);
    if (bounds === null) return unjudged('the run was interrupted');
    return { ...heading, covered, slowAboveMs, bounds, unjudgedReason: '' };
  }

  /** Waits until every writer has had normal latency for STEADY_MS, or that can no longer happen in time. */
  async #measure(
    writers: readonly TimedWriter[],
    slowAboveMs: number,
    stopsWrites: boolean,
  ): Promise<Bound[] | null> {
    const { monitor, slack, signal } = this.#context;
    const from = this.#lastFaultAt;
    const heading = { round: this.#round, kind: this.#faults.map(({ kind }) => kind).join(' + ') };
    for (;;) {
      await delay(POLL_MS);
      if (signal?.aborted === true) return null;
      const window = { from, to: nowUs() };
      const stalls = monitor.harnessStalls.filter(({ to }) => to > from);
      const findSlowPeriods = (excused: readonly Window[]): Wait[] =>
        writers.map((writer) => findSlowPeriod(writer, window, slowAboveMs, excused));
      const slowPeriods = findSlowPeriods([]);
      const isOverdue = observedMs(window, stalls) > this.#plannedMs;
      const isAbandoned = !isOverdue && observedMs(window, []) > this.durationMsMax;
      if (!isOverdue && !isAbandoned && slowPeriods.some(({ to }) => to === Infinity)) continue;
      const waits = writers.flatMap((writer) => waitsWithin(writer, window));
      const resume = measureWaits(waits, RESUME_MS * slack, stalls);
      const normal = measureWaits(slowPeriods, NORMAL_MS * slack, stalls);
      // The cluster may not be to blame if stalls of the test runner made the writes slow, or left it no time.
      const isExcused =
        normal.result === 'missed' &&
        (isAbandoned || measureWaits(findSlowPeriods(stalls), NORMAL_MS * slack, stalls).result !== 'missed');
      return [
        ...(stopsWrites ? [{ ...heading, what: 'time until writes resume', ...resume }] : []),
        {
          ...heading,
          what: 'time until latency is normal',
          ...normal,
          result: isExcused ? 'undecided' : normal.result,
        },
      ];
    }
  }

  /** Stops the check's writes, and resolves when they have ended. They may wait for the faults to be undone. */
  async stop(): Promise<void> {
    await this.#baseline?.writes.stop();
  }
}
