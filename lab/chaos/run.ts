/**
 * A chaos run from its beginning to its verdict: workloads on a cluster, its own or somebody else's (cluster/target.ts), round after round of
 * faults, each of which has to show that it took effect, has to be undone, and has to be recovered from; then a last look at everything.
 * INVARIANT: whatever happens, all faults are undone and nothing of the run is left in the cluster when `runChaos` has ended.
 * Not here: what is concluded (verdict.ts), and how it is shown (html-report.ts, text-report.ts).
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import type { HistoryEvent } from '#src/common/history.ts';
import { createRandom } from '#src/common/random.ts';
import { type CheckReport, checkHistory } from '../check/index.ts';
import type { FaultRequirements } from './bounds.ts';
import type { ChaosCluster, ClusterSize, RenewalStats, Target } from './cluster/index.ts';
import {
  type AbuseStats,
  type ActiveFault,
  type FaultContext,
  type FaultDriver,
  LONG_KEY,
  type SupportedFault,
  type Tuning,
  UNDETECTED,
} from './faults/index.ts';
import { Monitor, type MonitorReport } from './monitor.ts';
import { planRounds, type Round, type RoundTiming } from './plan.ts';
import {
  findGaps,
  longestGapMs,
  relaxTtlsIfClocksDiffer,
  SHORT_TIMEOUT_PREFIX,
  type Window,
} from './stats.ts';
import {
  AvailabilityProbes,
  Bank,
  Counters,
  Duplicates,
  HotKeys,
  Inserts,
  LeaderAckWrites,
  MinorityProbes,
  nowUs,
  PER_CLIENT_PREFIX,
  PerClientKeys,
  READ_PROBE_PREFIX,
  Registers,
  SaltedCounters,
  Watchers,
  WeakReads,
  type Workload,
  WorkloadHarness,
  WRITE_PROBE_PREFIX,
} from './workload/index.ts';

/** What a run is made of. */
export interface ChaosOptions<C extends ChaosCluster> {
  readonly seed: number;
  /** Time for rounds; a round that has begun is ended. */
  readonly seconds: number;
  /** At most so many rounds; default: as many as there is time for. */
  readonly rounds?: number;
  readonly drivers: readonly SupportedFault<C>[];
  /** Part of the rounds with several faults at once. */
  readonly mixed: number;
  /** Faults at once at most, two at least; default: TOGETHER_MAX. */
  readonly together?: number;
  readonly clients: number;
  readonly paceMs: number;
  readonly paces?: RoundTiming;
  /** The cluster is in zones: every client is kept at work, and bounds are judged. */
  readonly zones?: boolean;
  readonly tuning?: Tuning;
  /** Ends the run early, in good order. */
  readonly signal?: AbortSignal;
  /** Told about what happens, as it does. */
  readonly on?: (event: ChaosEvent) => void;
}

/** Something that happened in a run. */
export type ChaosEvent =
  | {
      readonly event: 'started';
      readonly url: string;
      /** Of data and logs; empty: they are somebody else's. */
      readonly directory: string;
      /** Where the run writes; empty: in the default keyspace. */
      readonly keyspace: string;
    }
  | { readonly event: 'fault'; readonly round: number; readonly kind: string; readonly target: string }
  | { readonly event: 'skipped'; readonly round: number; readonly kind: string; readonly reason: string }
  | { readonly event: 'over'; readonly round: number; readonly fault: FaultRecord }
  /** Something of the run is left: in a cluster that is not its own, or the logs of one in which something was broken. */
  | { readonly event: 'left'; readonly text: string }
  | { readonly event: 'checking'; readonly operations: number };

/** One fault of a run. */
export interface FaultRecord {
  readonly round: number;
  readonly kind: string;
  readonly family: string;
  readonly planned: boolean;
  readonly destroys: boolean;
  /** It has damaged bytes, and a node or the scrub has found that out. */
  readonly damaged: boolean;
  readonly target: string;
  /** From the injection to the end of its undoing, µs of the history's clock. */
  readonly window: Window;
  /** What showed that it took effect; empty: nothing did. */
  readonly proof: string;
  /** Why nothing did. */
  readonly problem: string;
  /** From its end until every replica was whole again, ms. */
  readonly wholeMs: number;
  /** The longest time that a partition acknowledged no write, and answered no quorum read of a key that nobody writes, ms. */
  readonly writeGapMs: number;
  readonly readGapMs: number;
}

/** All that a run has shown. */
export interface ChaosRun {
  readonly options: Pick<ChaosOptions<never>, 'seed' | 'seconds' | 'mixed' | 'clients' | 'paceMs' | 'zones'> &
    ClusterSize;
  /** µs of the history's clock. */
  readonly whole: Window;
  readonly faults: readonly FaultRecord[];
  readonly history: readonly HistoryEvent[];
  readonly check: CheckReport;
  readonly harness: WorkloadHarness;
  readonly monitor: MonitorReport;
  readonly leaderAckWrites: LeaderAckWrites;
  readonly minorityProbes: number;
  /** Rounds of planned changes alone in which nothing was lost. */
  readonly plannedRounds: number;
  /** Requests of abusive clients, and those of them that were refused with OVERLOADED. */
  readonly floodRequests: number;
  readonly floodRefused: number;
  /** Partitions whose replicas could not be compared at the end. */
  readonly uncompared: number;
  /** Faults that could not be injected, by kind. */
  readonly skipped: Readonly<Record<string, number>>;
  /** Faults that have demanded something, and kinds of those that have bounds and could not be injected or confirmed. */
  readonly faultRequirements: readonly FaultRequirements[];
  readonly unconfirmedKinds: readonly string[];
  /** Null: it has renewed no certificates. */
  readonly certificates: RenewalStats | null;
  /** Whether one lane alone writes a key, again and again. */
  isProbed(key: string): boolean;
}

/** A round is given up as not recovered from after this, ms. */
const RECOVERY_TIMEOUT_MS = 60_000;
/** What has not shown its effect so long after its time has none, ms: what it waits for may be held by another fault. */
const PROOF_TIMEOUT_MS = 75_000;
const GAP_MS = 50;
/** For the check of all histories, ms: of a run of half an hour these are millions of operations. */
const CHECK_TIMEOUT_MS = 900_000;
/** Time of one operation: long enough for a failover, so that probes show it as one gap. */
const OPERATION_TIMEOUT_MS = 10_000;
/** Load before the first round in zones, for each client, ms: while all processes still compile, a bound would measure that. */
const WARM_UP_MS = 100;

/** What a driver is known by when its fault is on. */
type FaultKind = Pick<FaultDriver, 'kind' | 'family' | 'planned' | 'destroys' | 'damages'>;

/** A fault of the present round. */
interface InjectedFault {
  readonly driver: FaultKind;
  readonly active: ActiveFault;
  readonly from: number;
  probes: MinorityProbes | null;
}

/** What a scrub after a fault has found. */
interface ScrubResult {
  readonly bad: number;
  readonly text: string;
}

const NOT_SCRUBBED: ScrubResult = { bad: 0, text: '' };

/** Resolves with what shows that a fault took effect, or why nothing does. */
async function waitForProof({
  confirmed,
  lastsMs = 0,
}: ActiveFault): Promise<{ proof: string; problem: string }> {
  const settled = confirmed.then(
    (proof) => ({ proof, problem: '' }),
    (error: unknown) => ({ proof: '', problem: String(error) }),
  );
  const abort = new AbortController();
  const timedOut = { proof: '', problem: `nothing is known after ${PROOF_TIMEOUT_MS + lastsMs} ms` };
  const timeout = delay(PROOF_TIMEOUT_MS + lastsMs, timedOut, { signal: abort.signal }).catch(() => timedOut);
  try {
    return await Promise.race([settled, timeout]);
  } finally {
    abort.abort();
  }
}

class Run<C extends ChaosCluster> {
  readonly options: ChaosOptions<C>;
  readonly target: Target<C>;
  readonly harness: WorkloadHarness;
  readonly monitor: Monitor;
  readonly leaderAckWrites = new LeaderAckWrites();
  readonly workloads: readonly Workload[];
  readonly faults: FaultRecord[] = [];
  readonly faultRequirements: FaultRequirements[] = [];
  minorityProbes = 0;
  plannedRounds = 0;
  floodRequests = 0;
  floodRefused = 0;
  uncompared = 0;
  readonly skipped: Record<string, number> = {};
  /** Of floods: nobody may have written them. */
  readonly #refusedKeys: string[] = [];
  #injected: InjectedFault[] = [];

  constructor(options: ChaosOptions<C>, target: Target<C>) {
    this.options = options;
    this.target = target;
    const { cluster, keyspace, size } = target;
    this.monitor = new Monitor(cluster);
    const { clients, paceMs, seed } = options;
    this.harness = new WorkloadHarness({
      url: cluster.url,
      access: () => cluster.access,
      adminAccess: cluster.adminAccess,
      nodes: cluster.nodeAddresses,
      routerZones: cluster.routerZones ?? [],
      partitions: size.partitions,
      keyspace,
      clients,
      paceMs,
      timeoutMs: OPERATION_TIMEOUT_MS,
      random: createRandom(seed),
    });
    this.workloads = [
      new Registers(),
      new Counters(),
      new HotKeys(),
      new SaltedCounters(),
      new Inserts(SHORT_TIMEOUT_PREFIX),
      new Bank(),
      new Watchers(),
      new WeakReads(),
      new AvailabilityProbes(options.zones === true ? paceMs : undefined),
      new Duplicates(),
      this.leaderAckWrites,
      ...(options.zones === true ? [new PerClientKeys()] : []),
    ];
  }

  get #aborted(): boolean {
    return this.options.signal?.aborted === true;
  }

  #emit(event: ChaosEvent): void {
    this.options.on?.(event);
  }

  /** Ends early when the run is interrupted. */
  async #sleep(ms: number): Promise<void> {
    const { signal } = this.options;
    await delay(ms, undefined, signal ? { signal } : {}).catch(() => {});
  }

  async runRounds(): Promise<void> {
    const { seed, seconds, drivers, mixed, rounds = Number.POSITIVE_INFINITY } = this.options;
    if (this.options.zones === true) await this.#sleep(this.options.clients * WARM_UP_MS);
    const until = performance.now() + seconds * 1_000;
    let number = 0;
    for (const round of planRounds(seed, drivers, mixed, this.options)) {
      if (number >= rounds || performance.now() >= until || this.#aborted) return;
      number += 1;
      await this.#sleep(round.idleMs);
      if (this.#aborted) return;
      // Also what ended by itself since the last round: one fault begins where all is well.
      if ((await this.#recover('the calm')) === null) return;
      if (!(await this.#runRound(number, round))) return;
    }
  }

  /** Returns whether the cluster is whole again. */
  async #runRound(number: number, { kinds, holdMs, seed }: Round): Promise<boolean> {
    const { cluster, size, keyspace } = this.target;
    const random = createRandom(seed);
    const { tuning } = this.options;
    const context = { cluster, random, holdMs, partitions: size.partitions, keyspace, tuning };
    const drivers = kinds.map((kind) => this.options.drivers.find((driver) => driver.kind === kind)!);
    try {
      for (const driver of drivers) {
        if (this.#injected.length > 0) await delay(random.next() * holdMs * 0.5);
        await this.#inject(number, driver, context);
      }
      await delay(holdMs);
    } catch (error) {
      await this.undoAll();
      throw error;
    }
    return this.#endRound(number);
  }

  async #inject(number: number, driver: SupportedFault<C>, context: FaultContext<C>): Promise<void> {
    let from: number;
    let active: ActiveFault;
    try {
      await driver.prepare?.(context);
      from = nowUs();
      active = await driver.inject(context);
    } catch (error) {
      // Beside another fault it may not be possible: the node that it would hit is down.
      if (!(error instanceof RingkeepError)) throw error;
      // It may have hit its node already. Nothing is damaged yet: nobody may be emptied.
      const { nodes } = this.target.cluster;
      this.target.recovery.onFault(nodes.map(({ name }) => name).join(' '), { family: driver.family });
      this.skipped[driver.kind] = (this.skipped[driver.kind] ?? 0) + 1;
      this.#emit({ event: 'skipped', round: number, kind: driver.kind, reason: error.message });
      return;
    }
    this.#emit({ event: 'fault', round: number, kind: driver.kind, target: active.target });
    const injected: InjectedFault = { driver, active, from, probes: null };
    this.#injected.push(injected);
    this.target.recovery.onFault(active.target, driver);
    const isolated = this.target.cluster.nodes.filter(({ name }) => active.cutOff.includes(name));
    if (isolated.length === 0) return;
    // Once the cut is known to be there: what was under way before may still arrive.
    const isCut = await active.confirmed.then(
      () => true,
      () => false,
    );
    if (isCut) injected.probes = new MinorityProbes(this.harness, isolated);
  }

  /** Ends all faults of the round, and waits until the cluster is whole, and no damage is left in it. Returns whether it is. */
  async #endRound(number: number): Promise<boolean> {
    const injected = this.#injected.splice(0);
    if (injected.length === 0) return true;
    for (const { probes } of injected) {
      await probes?.stop();
      this.minorityProbes += probes?.sentCount ?? 0;
    }
    const proofs = await Promise.all(injected.map(({ active }) => waitForProof(active)));
    await Promise.all(injected.map((fault) => this.#undoFault(fault)));
    for (const [at, { active }] of injected.entries()) {
      const stats = await active.abuse?.();
      if (stats === null) proofs[at] = { proof: '', problem: 'the client has not said what it was told' };
      else if (stats !== undefined) this.#judgeAbuse(stats);
    }
    this.target.heal();
    const to = nowUs();
    const after = injected.map(({ driver }) => driver.kind).join(', ');
    const wholeMs = await this.#recover(after);
    const scrubbed = wholeMs === null ? NOT_SCRUBBED : await this.#scrub(injected, after);
    if (wholeMs !== null)
      await this.#reportIfFails('early writes', () => this.#checkLeaderAckWrites(injected));
    for (const [at, { driver, active, from }] of injected.entries()) {
      const { proof, problem } = proofs[at]!;
      const fault: FaultRecord = {
        round: number,
        kind: driver.kind,
        family: driver.family,
        planned: driver.planned === true,
        destroys: driver.destroys === true,
        target: active.target,
        window: { from, to },
        damaged: driver.damages === true && proof !== '' && (!proof.endsWith(UNDETECTED) || scrubbed.bad > 0),
        proof: proof !== '' && driver.destroys === true ? proof + scrubbed.text : proof,
        problem,
        wholeMs: wholeMs ?? RECOVERY_TIMEOUT_MS,
        writeGapMs: 0,
        readGapMs: 0,
      };
      this.faults.push(fault);
      if (active.requirements !== undefined)
        this.faultRequirements.push({ ...fault, requirements: active.requirements });
      this.#emit({ event: 'over', round: number, fault });
    }
    return wholeMs !== null;
  }

  /** Waits until every replica is whole. Returns how long that took, ms; null: it is not, which is a breach. */
  async #recover(after: string): Promise<number | null> {
    try {
      const ms = await this.target.recovery.waitUntilHealthy(RECOVERY_TIMEOUT_MS);
      for (const finding of this.target.recovery.takeUnexplainedExits())
        this.harness.addViolation('recovery', null, finding);
      this.harness.markExercised('recovery');
      return ms;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      const text = `not whole ${RECOVERY_TIMEOUT_MS / 1_000} s after ${after}: ${error.message}`;
      this.harness.addViolation('recovery', null, text);
      return null;
    }
  }

  /** Undoes a fault. A process that does not start again is for the recovery, which reports it. */
  async #undoFault({ active }: InjectedFault): Promise<void> {
    try {
      await active.undo();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  }

  /** Looks for damage that nobody has met, where a fault has done some. Returns what it found, to be added to a proof. */
  async #scrub(injected: readonly InjectedFault[], after: string): Promise<ScrubResult> {
    if (!injected.some(({ driver }) => driver.destroys === true)) return NOT_SCRUBBED;
    let found = NOT_SCRUBBED;
    await this.#reportIfFails(`scrub after ${after}`, async () => {
      const bad = await this.target.recovery.scrub();
      const text = bad === 0 ? 'nothing more' : `${bad} bad replicas, which are replaced`;
      found = { bad, text: `; the scrub finds ${text}` };
    });
    return found;
  }

  /** What does not come to an answer is a breach, and no reason to end without a verdict. */
  async #reportIfFails(description: string, act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.harness.addViolation('recovery', null, `${description}: ${error.code}: ${error.message}`);
    }
  }

  /** What was refused must be so truthfully. */
  #judgeAbuse(stats: AbuseStats): void {
    this.floodRequests += stats.sent;
    this.floodRefused += stats.refused;
    this.#refusedKeys.push(...stats.refusedKeys);
    if (stats.wrong > 0)
      this.harness.addViolation(
        'G9',
        null,
        `${stats.wrong} refusals are not OVERLOADED, not applied, retry after`,
      );
  }

  /** What planned changes alone may not lose; anything else may, at `leader`. */
  async #checkLeaderAckWrites(injected: readonly InjectedFault[]): Promise<void> {
    const lostKeys = await this.leaderAckWrites.findLost(this.harness);
    if (!injected.every(({ driver }) => driver.planned === true)) return;
    // Reported as what it became: the old leader did not answer.
    if ((await this.monitor.unplannedSinceLast()) !== false) return;
    this.plannedRounds += 1;
    this.harness.markExercised('G7');
    for (const key of lostKeys)
      this.harness.addViolation(
        'G7',
        key,
        'a write acknowledged at leader is gone after planned changes alone',
      );
  }

  /** Undoes what may be on. */
  async undoAll(): Promise<void> {
    for (const { active, probes } of this.#injected.splice(0)) {
      await probes?.stop();
      await active.undo().catch(() => {});
    }
  }

  /** Reads what floods were refused. */
  async #verifyRefused(): Promise<void> {
    const values = await this.harness.client(0).getMany(this.#refusedKeys, { timeoutMs: 60_000 });
    for (const [at, key] of this.#refusedKeys.entries())
      if (values[at] !== undefined)
        this.harness.addViolation('G9', key, 'was refused with OVERLOADED and is there');
  }

  /** Writes what slow readers ask for. */
  async prepare(): Promise<void> {
    await this.harness.client(0).put(LONG_KEY, Buffer.alloc(LONG_BYTES, 'x').toString());
  }

  async verify(): Promise<void> {
    await this.harness.stop();
    for (const workload of this.workloads)
      await this.#reportIfFails(workload.name, () => workload.verify(this.harness));
    await this.#reportIfFails('what floods were refused', () => this.#verifyRefused());
    const keys = this.harness.history.map(({ key }) => key);
    await this.#reportIfFails('the comparison of all replicas', async () => {
      const { problems, uncompared: open } = await this.target.compare(keys);
      for (const { key, text } of problems) this.harness.addViolation('recovery', key, text);
      this.uncompared = open;
    });
  }
}

/** The value that a slow reader asks for. */
const LONG_BYTES = 256 * 1024;

/** Gives each fault its gaps, which only the whole history tells. */
function addGaps(
  faults: readonly FaultRecord[],
  history: readonly HistoryEvent[],
  runWindow: Window,
  harnessStalls: readonly Window[],
): FaultRecord[] {
  const writes = findGaps(history, WRITE_PROBE_PREFIX, runWindow, GAP_MS);
  const reads = findGaps(history, READ_PROBE_PREFIX, runWindow, GAP_MS);
  return faults.map((fault) => ({
    ...fault,
    writeGapMs: longestGapMs(writes, fault.window, harnessStalls),
    readGapMs: longestGapMs(reads, fault.window, harnessStalls),
  }));
}

/** Works on a cluster until the run is over. Resolves with when that was, and with what processes tell of themselves. */
async function executeRun<C extends ChaosCluster>(
  run: Run<C>,
): Promise<Pick<ChaosRun, 'whole' | 'monitor' | 'certificates'>> {
  const { options, target } = run;
  const { url } = target.cluster;
  await target.start();
  options.on?.({ event: 'started', url, directory: target.directory, keyspace: target.keyspace });
  await run.harness.open();
  await run.monitor.start();
  const from = nowUs();
  await run.prepare();
  for (const workload of run.workloads) workload.start(run.harness);
  await run.runRounds();
  const whole = { from, to: nowUs() };
  const certificates = (await target.stopRenewals?.()) ?? null;
  await run.verify();
  return { whole, certificates, monitor: await run.monitor.stop() };
}

/**
 * Runs chaos on a cluster, and ends with it as its target says. Resolves with what it has shown, also when something was broken.
 * Rejects with RingkeepError if the run cannot begin at all.
 */
export async function runChaos<C extends ChaosCluster>(
  options: ChaosOptions<C>,
  target: Target<C>,
): Promise<ChaosRun> {
  const run = new Run(options, target);
  let outcome: Awaited<ReturnType<typeof executeRun>>;
  let history: readonly HistoryEvent[];
  let check: CheckReport | null = null;
  try {
    outcome = await executeRun(run);
    history = relaxTtlsIfClocksDiffer(run.harness.history, run.faults, target.cluster.isSingleMachine);
    options.on?.({ event: 'checking', operations: history.length });
    check = await checkHistory([...history, ...run.harness.watchEvents], { timeoutMs: CHECK_TIMEOUT_MS });
  } finally {
    await run.undoAll();
    run.monitor.stopTimers();
    await run.harness.close();
    const leftovers = await target.tearDown(check?.result !== 'ok' || run.harness.violations.length > 0);
    if (leftovers !== '') options.on?.({ event: 'left', text: leftovers });
  }
  const { whole, monitor, certificates } = outcome;
  const isUnconfirmed = (kind: string): boolean =>
    kind in run.skipped || run.faults.some((fault) => fault.kind === kind && fault.proof === '');
  return {
    options: { ...options, ...target.size },
    whole,
    faults: addGaps(run.faults, history, whole, monitor.harnessStalls),
    history,
    check,
    harness: run.harness,
    monitor,
    leaderAckWrites: run.leaderAckWrites,
    minorityProbes: run.minorityProbes,
    plannedRounds: run.plannedRounds,
    floodRequests: run.floodRequests,
    floodRefused: run.floodRefused,
    uncompared: run.uncompared,
    skipped: run.skipped,
    faultRequirements: run.faultRequirements,
    unconfirmedKinds: options.drivers
      .filter(({ alone, kind }) => alone && isUnconfirmed(kind))
      .map(({ kind }) => kind),
    certificates,
    isProbed: (key) => key.startsWith(`${WRITE_PROBE_PREFIX}-`) || key.startsWith(`${PER_CLIENT_PREFIX}-`),
  };
}
