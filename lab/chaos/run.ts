/**
 * A chaos run from its beginning to its verdict: workloads on a cluster, its own or somebody else's (cluster/target.ts), round after round of
 * faults, each of which has to show that it took effect, has to be undone, and has to be recovered from; then a last look at everything.
 * INVARIANT: whatever happens, all faults are undone and nothing of the run is left in the cluster when `runChaos` has ended.
 * Not here: what is concluded (verdict.ts), and how it is shown (page.ts, text.ts).
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import type { HistoryEvent } from '#src/common/history.ts';
import { createRandom } from '#src/common/random.ts';
import { type CheckReport, checkHistory } from '../check/index.ts';
import type { Demanding } from './bounds.ts';
import type { ChaosCluster, ClusterSize, RenewalFacts, Target } from './cluster/index.ts';
import {
  type AbuseFacts,
  type ActiveFault,
  type FaultContext,
  type FaultDriver,
  LONG_KEY,
  type PossibleFault,
  type Tuning,
  UNMET,
} from './faults/index.ts';
import { gapsOf, HASTY, longestIn, underAnyClock, type Window } from './figures.ts';
import { Monitor, type MonitorFacts } from './monitor.ts';
import { type Paces, planRounds, type Round } from './plan.ts';
import {
  Bank,
  Counters,
  CROWD,
  Crowd,
  Duplicates,
  EarlyWrites,
  HotKeys,
  Inserts,
  MinorityProbes,
  nowUs,
  Observers,
  PROBE_READS,
  PROBE_WRITES,
  Probes,
  Registers,
  SaltedCounters,
  Watchers,
  Workbench,
  type Workload,
} from './workload/index.ts';

/** What a run is made of. */
export interface ChaosOptions<C extends ChaosCluster> {
  readonly seed: number;
  /** Time for rounds; a round that has begun is ended. */
  readonly seconds: number;
  /** At most so many rounds; default: as many as there is time for. */
  readonly rounds?: number;
  readonly drivers: readonly PossibleFault<C>[];
  /** Part of the rounds with several faults at once. */
  readonly mixed: number;
  /** Faults at once at most, two at least; default: TOGETHER_MAX. */
  readonly together?: number;
  readonly clients: number;
  readonly paceMs: number;
  readonly paces?: Paces;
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
  readonly bench: Workbench;
  readonly monitor: MonitorFacts;
  readonly early: EarlyWrites;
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
  readonly demanding: readonly Demanding[];
  readonly unbounded: readonly string[];
  /** Null: it has renewed no certificates. */
  readonly certificates: RenewalFacts | null;
  /** Whether one lane alone writes a key, again and again. */
  isProbed(key: string): boolean;
}

/** A round is given up as not recovered from after this, ms. */
const RECOVER_MS = 60_000;
/** What has not shown its effect so long after its time has none, ms: what it waits for may be held by another fault. */
const PROOF_MS = 75_000;
const GAP_MS = 50;
/** For the check of all histories, ms: of a run of half an hour these are millions of operations. */
const CHECK_MS = 900_000;
/** Time of one operation: long enough for a failover, so that probes show it as one gap. */
const OPERATION_MS = 10_000;
/** Load before the first round in zones, for each client, ms: while all processes still compile, a bound would measure that. */
const WARM_MS = 100;

/** What a driver is known by when its fault is on. */
type Kind = Pick<FaultDriver, 'kind' | 'family' | 'planned' | 'destroys' | 'damages'>;

/** A fault of the present round. */
interface Injected {
  readonly driver: Kind;
  readonly active: ActiveFault;
  readonly from: number;
  probes: MinorityProbes | null;
}

/** What a scrub after a fault has found. */
interface Scrubbed {
  readonly bad: number;
  readonly text: string;
}

const NOT_SCRUBBED: Scrubbed = { bad: 0, text: '' };

/** Resolves with what shows that a fault took effect, or why nothing does. */
async function proofOf({ confirmed, lastsMs = 0 }: ActiveFault): Promise<{ proof: string; problem: string }> {
  const known = confirmed.then(
    (proof) => ({ proof, problem: '' }),
    (error: unknown) => ({ proof: '', problem: String(error) }),
  );
  const late = new AbortController();
  const nothing = { proof: '', problem: `nothing is known after ${PROOF_MS + lastsMs} ms` };
  const open = delay(PROOF_MS + lastsMs, nothing, { signal: late.signal }).catch(() => nothing);
  try {
    return await Promise.race([known, open]);
  } finally {
    late.abort();
  }
}

class Run<C extends ChaosCluster> {
  readonly options: ChaosOptions<C>;
  readonly target: Target<C>;
  readonly bench: Workbench;
  readonly monitor: Monitor;
  readonly early = new EarlyWrites();
  readonly workloads: readonly Workload[];
  readonly faults: FaultRecord[] = [];
  readonly demanding: Demanding[] = [];
  minorityProbes = 0;
  plannedRounds = 0;
  floodRequests = 0;
  floodRefused = 0;
  uncompared = 0;
  readonly skipped: Record<string, number> = {};
  /** Of floods: nobody may have written them. */
  readonly #refusedKeys: string[] = [];
  #injected: Injected[] = [];

  constructor(options: ChaosOptions<C>, target: Target<C>) {
    this.options = options;
    this.target = target;
    const { cluster, keyspace, size } = target;
    this.monitor = new Monitor(cluster);
    const { clients, paceMs, seed } = options;
    this.bench = new Workbench({
      url: cluster.url,
      access: () => cluster.access,
      overseer: cluster.overseer,
      nodes: cluster.nodeAddresses,
      routerZones: cluster.routerZones ?? [],
      partitions: size.partitions,
      keyspace,
      clients,
      paceMs,
      timeoutMs: OPERATION_MS,
      random: createRandom(seed),
    });
    this.workloads = [
      new Registers(),
      new Counters(),
      new HotKeys(),
      new SaltedCounters(),
      new Inserts(HASTY),
      new Bank(),
      new Watchers(),
      new Observers(),
      new Probes(options.zones === true ? paceMs : undefined),
      new Duplicates(),
      this.early,
      ...(options.zones === true ? [new Crowd()] : []),
    ];
  }

  get #aborted(): boolean {
    return this.options.signal?.aborted === true;
  }

  #say(event: ChaosEvent): void {
    this.options.on?.(event);
  }

  /** Ends early when the run is interrupted. */
  async #pause(ms: number): Promise<void> {
    const { signal } = this.options;
    await delay(ms, undefined, signal ? { signal } : {}).catch(() => {});
  }

  async rounds(): Promise<void> {
    const { seed, seconds, drivers, mixed, rounds = Number.POSITIVE_INFINITY } = this.options;
    if (this.options.zones === true) await this.#pause(this.options.clients * WARM_MS);
    const until = performance.now() + seconds * 1_000;
    let number = 0;
    for (const round of planRounds(seed, drivers, mixed, this.options)) {
      if (number >= rounds || performance.now() >= until || this.#aborted) return;
      number += 1;
      await this.#pause(round.calmMs);
      if (this.#aborted) return;
      // Also what ended by itself since the last round: one fault begins where all is well.
      if ((await this.#recover('the calm')) === null) return;
      if (!(await this.#round(number, round))) return;
    }
  }

  /** Returns whether the cluster is whole again. */
  async #round(number: number, { kinds, holdMs, seed }: Round): Promise<boolean> {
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
      await this.abandon();
      throw error;
    }
    return this.#undo(number);
  }

  async #inject(number: number, driver: PossibleFault<C>, context: FaultContext<C>): Promise<void> {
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
      this.target.recovery.begins(nodes.map(({ name }) => name).join(' '), { family: driver.family });
      this.skipped[driver.kind] = (this.skipped[driver.kind] ?? 0) + 1;
      this.#say({ event: 'skipped', round: number, kind: driver.kind, reason: error.message });
      return;
    }
    this.#say({ event: 'fault', round: number, kind: driver.kind, target: active.target });
    const injected: Injected = { driver, active, from, probes: null };
    this.#injected.push(injected);
    this.target.recovery.begins(active.target, driver);
    const isolated = this.target.cluster.nodes.filter(({ name }) => active.cutOff.includes(name));
    if (isolated.length === 0) return;
    // Once the cut is known to be there: what was under way before may still arrive.
    const isCut = await active.confirmed.then(
      () => true,
      () => false,
    );
    if (isCut) injected.probes = new MinorityProbes(this.bench, isolated);
  }

  /** Ends all faults of the round, and waits until the cluster is whole, and no damage is left in it. Returns whether it is. */
  async #undo(number: number): Promise<boolean> {
    const injected = this.#injected.splice(0);
    if (injected.length === 0) return true;
    for (const { probes } of injected) {
      await probes?.stop();
      this.minorityProbes += probes?.asked ?? 0;
    }
    const proofs = await Promise.all(injected.map(({ active }) => proofOf(active)));
    await Promise.all(injected.map((fault) => this.#end(fault)));
    for (const [at, { active }] of injected.entries()) {
      const facts = await active.abuse?.();
      if (facts === null) proofs[at] = { proof: '', problem: 'the client has not said what it was told' };
      else if (facts !== undefined) this.#judgeAbuse(facts);
    }
    this.target.heal();
    const to = nowUs();
    const after = injected.map(({ driver }) => driver.kind).join(', ');
    const wholeMs = await this.#recover(after);
    const scrubbed = wholeMs === null ? NOT_SCRUBBED : await this.#scrub(injected, after);
    if (wholeMs !== null) await this.#guarded('early writes', () => this.#lookAtEarlyWrites(injected));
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
        damaged: driver.damages === true && proof !== '' && (!proof.endsWith(UNMET) || scrubbed.bad > 0),
        proof: proof !== '' && driver.destroys === true ? proof + scrubbed.text : proof,
        problem,
        wholeMs: wholeMs ?? RECOVER_MS,
        writeGapMs: 0,
        readGapMs: 0,
      };
      this.faults.push(fault);
      if (active.demands !== undefined) this.demanding.push({ ...fault, demands: active.demands });
      this.#say({ event: 'over', round: number, fault });
    }
    return wholeMs !== null;
  }

  /** Waits until every replica is whole. Returns how long that took, ms; null: it is not, which is a breach. */
  async #recover(after: string): Promise<number | null> {
    try {
      const ms = await this.target.recovery.whole(RECOVER_MS);
      for (const finding of this.target.recovery.unexplained()) this.bench.breach('recovery', null, finding);
      this.bench.held('recovery');
      return ms;
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      const text = `not whole ${RECOVER_MS / 1_000} s after ${after}: ${error.message}`;
      this.bench.breach('recovery', null, text);
      return null;
    }
  }

  /** Undoes a fault. A process that does not start again is for the recovery, which reports it. */
  async #end({ active }: Injected): Promise<void> {
    try {
      await active.undo();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  }

  /** Looks for damage that nobody has met, where a fault has done some. Returns what it found, to be added to a proof. */
  async #scrub(injected: readonly Injected[], after: string): Promise<Scrubbed> {
    if (!injected.some(({ driver }) => driver.destroys === true)) return NOT_SCRUBBED;
    let found = NOT_SCRUBBED;
    await this.#guarded(`scrub after ${after}`, async () => {
      const bad = await this.target.recovery.scrub();
      const text = bad === 0 ? 'nothing more' : `${bad} bad replicas, which are replaced`;
      found = { bad, text: `; the scrub finds ${text}` };
    });
    return found;
  }

  /** What does not come to an answer is a breach, and no reason to end without a verdict. */
  async #guarded(what: string, act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      this.bench.breach('recovery', null, `${what}: ${error.code}: ${error.message}`);
    }
  }

  /** What was refused must be so truthfully. */
  #judgeAbuse(facts: AbuseFacts): void {
    this.floodRequests += facts.sent;
    this.floodRefused += facts.refused;
    this.#refusedKeys.push(...facts.refusedKeys);
    if (facts.wrong > 0)
      this.bench.breach('G9', null, `${facts.wrong} refusals are not OVERLOADED, not applied, retry after`);
  }

  /** What planned changes alone may not lose; anything else may, at `leader`. */
  async #lookAtEarlyWrites(injected: readonly Injected[]): Promise<void> {
    const gone = await this.early.look(this.bench);
    if (!injected.every(({ driver }) => driver.planned === true)) return;
    // Reported as what it became: the old leader did not answer.
    if ((await this.monitor.unplannedSinceLast()) !== false) return;
    this.plannedRounds += 1;
    this.bench.held('G7');
    for (const key of gone)
      this.bench.breach('G7', key, 'a write acknowledged at leader is gone after planned changes alone');
  }

  /** Undoes what may be on. */
  async abandon(): Promise<void> {
    for (const { active, probes } of this.#injected.splice(0)) {
      await probes?.stop();
      await active.undo().catch(() => {});
    }
  }

  /** Reads what floods were refused. */
  async #verifyRefused(): Promise<void> {
    const values = await this.bench.client(0).getMany(this.#refusedKeys, { timeoutMs: 60_000 });
    for (const [at, key] of this.#refusedKeys.entries())
      if (values[at] !== undefined) this.bench.breach('G9', key, 'was refused with OVERLOADED and is there');
  }

  /** Writes what slow readers ask for. */
  async prepare(): Promise<void> {
    await this.bench.client(0).put(LONG_KEY, Buffer.alloc(LONG_BYTES, 'x').toString());
  }

  async verify(): Promise<void> {
    await this.bench.stop();
    for (const workload of this.workloads)
      await this.#guarded(workload.name, () => workload.verify(this.bench));
    await this.#guarded('what floods were refused', () => this.#verifyRefused());
    const keys = this.bench.history.map(({ key }) => key);
    await this.#guarded('the comparison of all replicas', async () => {
      const { problems, open } = await this.target.compare(keys);
      for (const { key, text } of problems) this.bench.breach('recovery', key, text);
      this.uncompared = open;
    });
  }
}

/** The value that a slow reader asks for. */
const LONG_BYTES = 256 * 1024;

/** Gives each fault its gaps, which only the whole history tells. */
function withGaps(
  faults: readonly FaultRecord[],
  history: readonly HistoryEvent[],
  whole: Window,
  standstills: readonly Window[],
): FaultRecord[] {
  const writes = gapsOf(history, PROBE_WRITES, whole, GAP_MS);
  const reads = gapsOf(history, PROBE_READS, whole, GAP_MS);
  return faults.map((fault) => ({
    ...fault,
    writeGapMs: longestIn(writes, fault.window, standstills),
    readGapMs: longestIn(reads, fault.window, standstills),
  }));
}

/** Works on a cluster until the run is over. Resolves with when that was, and with what processes tell of themselves. */
async function work<C extends ChaosCluster>(
  run: Run<C>,
): Promise<Pick<ChaosRun, 'whole' | 'monitor' | 'certificates'>> {
  const { options, target } = run;
  const { url } = target.cluster;
  await target.begin();
  options.on?.({ event: 'started', url, directory: target.directory, keyspace: target.keyspace });
  await run.bench.open();
  await run.monitor.start();
  const from = nowUs();
  await run.prepare();
  for (const workload of run.workloads) workload.start(run.bench);
  await run.rounds();
  const whole = { from, to: nowUs() };
  const certificates = (await target.endRenewals?.()) ?? null;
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
  let shown: Awaited<ReturnType<typeof work>>;
  let history: readonly HistoryEvent[];
  let check: CheckReport | null = null;
  try {
    shown = await work(run);
    history = underAnyClock(run.bench.history, run.faults, target.cluster.oneMachine);
    options.on?.({ event: 'checking', operations: history.length });
    check = await checkHistory([...history, ...run.bench.told], { timeoutMs: CHECK_MS });
  } finally {
    await run.abandon();
    run.monitor.cease();
    await run.bench.close();
    const left = await target.end(check?.result !== 'ok' || run.bench.breaches.length > 0);
    if (left !== '') options.on?.({ event: 'left', text: left });
  }
  const { whole, monitor, certificates } = shown;
  const isOpen = (kind: string): boolean =>
    kind in run.skipped || run.faults.some((fault) => fault.kind === kind && fault.proof === '');
  return {
    options: { ...options, ...target.size },
    whole,
    faults: withGaps(run.faults, history, whole, monitor.standstills),
    history,
    check,
    bench: run.bench,
    monitor,
    early: run.early,
    minorityProbes: run.minorityProbes,
    plannedRounds: run.plannedRounds,
    floodRequests: run.floodRequests,
    floodRefused: run.floodRefused,
    uncompared: run.uncompared,
    skipped: run.skipped,
    demanding: run.demanding,
    unbounded: options.drivers.filter(({ alone, kind }) => alone && isOpen(kind)).map(({ kind }) => kind),
    certificates,
    isProbed: (key) => key.startsWith(`${PROBE_WRITES}-`) || key.startsWith(`${CROWD}-`),
  };
}
