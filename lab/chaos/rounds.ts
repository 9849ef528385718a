/**
 * The rounds of a chaos run. Each round injects its faults, waits for evidence that they took effect, undoes
 * them, and waits until the cluster has recovered. `plan.ts` chooses the faults; `run.ts` runs the workloads.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { pushAll } from '#src/common/arrays.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { createRandom } from '#src/common/random.ts';
import type { FaultRequirements } from './bounds.ts';
import type { ChaosCluster, Target } from './cluster/index.ts';
import {
  type AbuseStats,
  type ActiveFault,
  type FaultContext,
  type FaultDriver,
  type SupportedFault,
  UNDETECTED,
} from './faults/index.ts';
import type { Monitor } from './monitor.ts';
import { planRounds, type Round } from './plan.ts';
import type { ChaosOptions } from './run-options.ts';
import type { ChaosEvent, FaultRecord } from './run-result.ts';
import { SickNodeCheck, type SickNodeResult } from './sick-node-check.ts';
import { RECOVERY_TIMEOUT_MS, type Supervisor } from './supervision.ts';
import { type LeaderAckWrites, MinorityProbes, nowUs, type WorkloadHarness } from './workload/index.ts';

/**
 * How long to wait for evidence of a fault's effect once the fault has been active for its planned duration,
 * in ms. Another fault may block that evidence forever, in which case the fault is reported as unconfirmed.
 */
const PROOF_TIMEOUT_MS = 75_000;
/**
 * The warm-up time per client before the first fault in a cluster with zones and etcd, in ms. Without it, the
 * latencies measured during the first fault would include JIT compilation.
 */
const WARM_UP_MS = 100;

/** The properties of a `FaultDriver` that are still needed once its fault has been injected. */
type FaultKind = Pick<FaultDriver, 'kind' | 'family' | 'planned' | 'destroys' | 'damages'>;

/** A fault that was injected in the current round. */
interface InjectedFault {
  readonly driver: FaultKind;
  readonly active: ActiveFault;
  readonly from: number;
  probes: MinorityProbes | null;
}

/**
 * The result of the scrub after a round of faults: the number of bad replicas, and a text to append to each
 * fault's evidence.
 */
interface ScrubResult {
  readonly bad: number;
  readonly text: string;
}

const NOT_SCRUBBED: ScrubResult = { bad: 0, text: '' };

/**
 * Resolves with the evidence that a fault took effect (`proof`), or with the reason why there is none
 * (`problem`).
 */
async function waitForProof({
  confirmed,
  extraDurationMs = 0,
}: ActiveFault): Promise<{ proof: string; problem: string }> {
  const settled = confirmed.then(
    (proof) => ({ proof, problem: '' }),
    (error: unknown) => ({ proof: '', problem: String(error) }),
  );
  const abort = new AbortController();
  const timedOut = { proof: '', problem: `no confirmation within ${PROOF_TIMEOUT_MS + extraDurationMs} ms` };
  const timeout = delay(PROOF_TIMEOUT_MS + extraDurationMs, timedOut, { signal: abort.signal }).catch(
    () => timedOut,
  );
  try {
    return await Promise.race([settled, timeout]);
  } finally {
    abort.abort();
  }
}

/**
 * The objects of a chaos run that the class `Rounds` needs in order to inject faults and to check their
 * effects.
 */
export interface RoundsContext<C extends ChaosCluster> {
  readonly options: ChaosOptions<C>;
  readonly target: Target<C>;
  readonly harness: WorkloadHarness;
  readonly monitor: Monitor;
  readonly supervisor: Supervisor;
  readonly leaderAckWrites: LeaderAckWrites;
}

/**
 * Runs the rounds of fault injection, and collects a record of each fault and the counters for the verdict.
 */
export class Rounds<C extends ChaosCluster> {
  readonly #options: ChaosOptions<C>;
  readonly #target: Target<C>;
  readonly #harness: WorkloadHarness;
  readonly #monitor: Monitor;
  readonly #supervisor: Supervisor;
  readonly #leaderAckWrites: LeaderAckWrites;
  readonly faults: FaultRecord[] = [];
  readonly faultRequirements: FaultRequirements[] = [];
  readonly sickNodes: SickNodeResult[] = [];
  minorityProbes = 0;
  plannedRounds = 0;
  floodRequests = 0;
  floodRefused = 0;
  readonly skipped: Record<string, number> = {};
  /**
   * The keys of the `flood` fault's writes that were rejected with OVERLOADED. None of them may exist at the
   * end of the run.
   */
  readonly refusedKeys: string[] = [];
  #injected: InjectedFault[] = [];
  /** The number of failovers that had been logged when the last round began. */
  #failovers = 0;

  constructor({ options, target, harness, monitor, supervisor, leaderAckWrites }: RoundsContext<C>) {
    this.#options = options;
    this.#target = target;
    this.#harness = harness;
    this.#monitor = monitor;
    this.#supervisor = supervisor;
    this.#leaderAckWrites = leaderAckWrites;
  }

  get #aborted(): boolean {
    return this.#options.signal?.aborted === true;
  }

  #emit(event: ChaosEvent): void {
    this.#options.on?.(event);
  }

  /** Sleeps for `ms`, but returns early if the run is interrupted. */
  async #sleep(ms: number): Promise<void> {
    const { signal } = this.#options;
    await delay(ms, undefined, signal ? { signal } : {}).catch(() => {});
  }

  async run(): Promise<void> {
    const { seed, seconds, drivers, mixed, rounds = Number.POSITIVE_INFINITY } = this.#options;
    if (this.#options.zones === true) await this.#sleep(this.#options.clients * WARM_UP_MS);
    const until = performance.now() + seconds * 1_000;
    let number = 0;
    for (const round of planRounds(seed, drivers, mixed, this.#options)) {
      if (number >= rounds || performance.now() >= until || this.#aborted) return;
      number += 1;
      const slack = this.#options.tuning?.slack ?? 1;
      const check = new SickNodeCheck(number, { harness: this.#harness, monitor: this.#monitor, slack });
      await this.#sleep(round.idleMs);
      if (this.#aborted) return;
      // Every round must start in a healthy cluster, so also recover from any process exit since the last
      // round.
      if ((await this.#supervisor.recover('the fault-free phase')) === null) return;
      if (!(await this.#runRound(number, round, check).finally(() => check.stop()))) return;
    }
  }

  /** Runs one round, and resolves with whether the cluster is healthy again afterwards. */
  async #runRound(number: number, { kinds, holdMs, seed }: Round, check: SickNodeCheck): Promise<boolean> {
    const { cluster, keyspace } = this.#target;
    const random = createRandom(seed);
    const { tuning } = this.#options;
    const context = { cluster, random, holdMs, map: this.#monitor.map, kinds, keyspace, tuning };
    const drivers = kinds.map((kind) => this.#options.drivers.find((driver) => driver.kind === kind)!);
    // A stall of the machine can cause a failover between two rounds, whose losses no planned change is to blame for.
    const failoversBefore = this.#failovers;
    this.#failovers = await this.#monitor.countFailovers();
    if (this.#failovers > failoversBefore && drivers.every(({ planned }) => planned === true))
      await this.#supervisor.check({
        name: 'the check of earlier writes acknowledged at leader',
        run: async () => void (await this.#leaderAckWrites.findLost(this.#harness)),
      });
    try {
      const prepared: SupportedFault<C>[] = [];
      for (const driver of drivers) {
        try {
          await driver.prepare?.(context);
          prepared.push(driver);
        } catch (error) {
          this.#skip(number, driver, error);
        }
      }
      for (const driver of prepared) {
        if (this.#injected.length > 0) await delay(random.next() * holdMs * 0.5);
        await this.#inject(number, driver, context, check);
      }
      await delay(holdMs);
    } catch (error) {
      await this.undoAll();
      throw error;
    }
    return this.#endRound(number, kinds, check);
  }

  /** Records that a fault could not be injected. Throws `error` again unless it is a RingkeepError. */
  #skip(number: number, { kind }: FaultKind, error: unknown): void {
    if (!(error instanceof RingkeepError)) throw error;
    this.skipped[kind] = (this.skipped[kind] ?? 0) + 1;
    this.#emit({ event: 'skipped', round: number, kind, reason: error.message });
  }

  async #inject(
    number: number,
    driver: SupportedFault<C>,
    context: FaultContext<C>,
    check: SickNodeCheck,
  ): Promise<void> {
    const from = nowUs();
    let active: ActiveFault;
    try {
      active = await driver.inject(context);
    } catch (error) {
      // A concurrent fault can make the injection impossible, for example if the target node is down.
      this.#skip(number, driver, error);
      // The failed injection may already have hit a node, so an exit of any node must not be reported as
      // unexpected. No data is damaged yet, so no node is marked as damaged.
      const { nodes } = this.#target.cluster;
      this.#target.recovery.onFault(nodes.map(({ name }) => name).join(' '), { family: driver.family });
      return;
    }
    check.onFault({ kind: driver.kind, family: driver.family, impairment: active.impairment });
    this.#emit({ event: 'fault', round: number, kind: driver.kind, target: active.target });
    const injected: InjectedFault = { driver, active, from, probes: null };
    this.#injected.push(injected);
    this.#target.recovery.onFault(active.target, driver);
    const isolated = this.#target.cluster.nodes.filter(({ name }) => active.cutOff.includes(name));
    if (isolated.length === 0) return;
    // Connect now, because an isolated leader refuses all requests after QUORUM_LOST_MS, even if it has a bug.
    injected.probes = new MinorityProbes(this.#harness, isolated);
    // Start probing the isolated nodes only once there is evidence that they are cut off, because messages
    // sent before the cut may still arrive.
    const isCut = await active.confirmed.then(
      () => true,
      () => false,
    );
    if (isCut) injected.probes.start();
  }

  /**
   * Undoes all faults of the round, and waits until the cluster is healthy and free of damage. Resolves with
   * whether the cluster recovered.
   */
  async #endRound(number: number, kinds: readonly string[], check: SickNodeCheck): Promise<boolean> {
    const injected = this.#injected.splice(0);
    // A failed injection may have stopped a process.
    if (injected.length === 0) return (await this.#supervisor.recover('a skipped fault')) !== null;
    for (const { probes } of injected) {
      await probes?.stop();
      this.minorityProbes += probes?.sentCount ?? 0;
    }
    const proofs = await Promise.all(injected.map(({ active }) => waitForProof(active)));
    const confirmed = injected.filter((_, at) => proofs[at]!.proof !== '').map(({ driver }) => driver.kind);
    const sickNodes = await check.finish(kinds.filter((kind) => !confirmed.includes(kind)));
    if (sickNodes !== null) this.sickNodes.push(sickNodes);
    await Promise.all(injected.map((fault) => this.#undoFault(fault)));
    for (const [at, { active }] of injected.entries()) {
      const stats = await active.abuse?.();
      if (stats === null)
        proofs[at] = { proof: '', problem: 'the client did not report the responses that it received' };
      else if (stats !== undefined) this.#judgeAbuse(stats);
    }
    this.#target.heal();
    const to = nowUs();
    const after = injected.map(({ driver }) => driver.kind).join(', ');
    const recoveryMs = await this.#supervisor.recover(after);
    for (const [at, { driver, active }] of injected.entries()) {
      const { finish } = active;
      if (finish === undefined) continue;
      proofs[at] = { proof: '', problem: 'it did not finish' };
      const run = async (): Promise<void> => {
        proofs[at] = { proof: await finish(), problem: '' };
      };
      if (recoveryMs !== null) await this.#supervisor.check({ name: `the end of ${driver.kind}`, run });
    }
    const scrubbed = recoveryMs === null ? NOT_SCRUBBED : await this.#scrub(injected, after);
    if (recoveryMs !== null)
      await this.#supervisor.check({
        name: 'the check of writes acknowledged at leader',
        run: () => this.#checkLeaderAckWrites(injected),
      });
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
        wholeMs: recoveryMs ?? RECOVERY_TIMEOUT_MS,
        writeGapMs: 0,
        readGapMs: 0,
      };
      this.faults.push(fault);
      if (active.requirements !== undefined)
        this.faultRequirements.push({ ...fault, requirements: active.requirements });
      this.#emit({ event: 'over', round: number, fault });
    }
    return recoveryMs !== null;
  }

  /**
   * Undoes a fault. A failure to restart a process is ignored here, because the following wait for a healthy
   * cluster reports it.
   */
  async #undoFault({ active }: InjectedFault): Promise<void> {
    try {
      await active.undo();
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
    }
  }

  /**
   * Scrubs the cluster for undetected damage if a fault of the round destroyed data. Resolves with the
   * findings, which are appended to that fault's evidence text.
   */
  async #scrub(injected: readonly InjectedFault[], after: string): Promise<ScrubResult> {
    if (!injected.some(({ driver }) => driver.destroys === true)) return NOT_SCRUBBED;
    let found = NOT_SCRUBBED;
    const run = async (): Promise<void> => {
      const bad = await this.#target.recovery.scrub();
      const text = bad === 0 ? 'no further damage' : `${bad} bad replicas, which are replaced`;
      found = { bad, text: `; the scrub finds ${text}` };
    };
    await this.#supervisor.check({ name: `scrub after ${after}`, run });
    return found;
  }

  /**
   * Records an abusive client's statistics, and reports malformed OVERLOADED errors as a violation of
   * guarantee G9 (bounded memory).
   */
  #judgeAbuse(stats: AbuseStats): void {
    this.floodRequests += stats.sent;
    this.floodRefused += stats.refused;
    pushAll(this.refusedKeys, stats.refusedKeys);
    if (stats.wrong > 0)
      this.#harness.addViolation(
        'G9',
        null,
        `${stats.wrong} rejections were not OVERLOADED with not_applied and a retry delay`,
      );
  }

  /**
   * Checks for lost writes that were acknowledged at level `leader`. A loss is a violation only if all faults
   * of the round were planned changes, such as graceful restarts.
   */
  async #checkLeaderAckWrites(injected: readonly InjectedFault[]): Promise<void> {
    const lostKeys = await this.#leaderAckWrites.findLost(this.#harness);
    // Ask after every round, so that a failover in this round does not excuse the losses of a later one.
    const hasFailedOver = await this.#monitor.unplannedSinceLast();
    if (!injected.every(({ driver }) => driver.planned === true)) return;
    // Losses are allowed if a planned leader handover turned into a failover because the old leader did not
    // respond. Do not judge the round then, nor if the logs that would show this are not accessible.
    if (hasFailedOver !== false) return;
    this.plannedRounds += 1;
    this.#harness.markExercised('G7');
    for (const key of lostKeys)
      this.#harness.addViolation(
        'G7',
        key,
        'a write acknowledged at leader was lost although all changes were planned',
      );
  }

  /** Undoes all faults that may still be active. */
  async undoAll(): Promise<void> {
    for (const { active, probes } of this.#injected.splice(0)) {
      await probes?.stop();
      await active.undo().catch(() => {});
    }
  }
}
