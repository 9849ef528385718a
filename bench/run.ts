/**
 * Performs one run: has the client processes apply the load, samples the servers, injects the fault, and collects the
 * results.
 * INVARIANT: a run that is stopped early still accounts for every operation that it has started.
 */
import { RingkeepError } from '#src/common/errors.ts';
import type { Clients } from './load/clients.ts';
import type { ClientReport, RunPlan } from './load/messages.ts';
import { monotonicMs } from './load/monotonic.ts';
import type { Period } from './load/phases.ts';
import type { Progress } from './progress.ts';
import type { RunEvent } from './report/events.ts';
import { phasesOf } from './report/phases.ts';
import { RunCollector, type RunResult } from './report/run-result.ts';
import type { ClusterUnderTest } from './servers/cluster.ts';
import { measureCores } from './servers/cores.ts';
import { analyzeFailover } from './servers/failover.ts';
import { type Injected, injectDuring } from './servers/fault.ts';
import { type Server, ServerSampler } from './servers/sampler.ts';
import type { Settings } from './settings.ts';

/**
 * A task that runs concurrently with a benchmark run. It receives the bounds of the measured period, in
 * monotonic ms.
 */
export type BackgroundTask = (run: { readonly measureFrom: number; readonly endAt: number }) => Promise<void>;

/** All that a run needs. */
export interface RunContext {
  readonly settings: Settings;
  readonly cluster: ClusterUnderTest;
  readonly clients: Clients;
  readonly progress: Progress;
  /** Ends the run early. */
  readonly stopped: AbortSignal;
  readonly background?: BackgroundTask | null;
  /** The delay between planning the run and starting it, in which the client processes get ready. */
  readonly startDelayMs?: number;
  /** Called for every SILENCE_MS in which no operation succeeds, unless the run's own fault explains that. */
  readonly onSilence?: () => void;
  /** Called if the cluster does not accept the run's fault. Without it, the run rejects. */
  readonly onFaultRefused?: (error: RingkeepError) => void;
  /** Turns inserts into updates, so that a run of unplanned length does not change the size of the data. */
  readonly keepsRecords?: boolean;
}

const START_DELAY_MS = 200;
const SILENCE_MS = 60_000;

/** Returns the servers whose CPU and memory are sampled. One of `--prometheus` replaces a local one of its name. */
export function sampledServers(cluster: ClusterUnderTest, { servers }: Settings): Server[] {
  const local = cluster.servers().filter(({ name }) => !servers.some((server) => server.name === name));
  return [...local, ...servers.map((server) => ({ ...server, access: cluster.endpoint.access }))];
}

function planRun(
  { settings, background, keepsRecords = false, startDelayMs = START_DELAY_MS }: RunContext,
  number: number,
): RunPlan {
  const {
    read,
    ack,
    mode,
    warmUpMs,
    durationMs,
    operations,
    rate,
    arrival,
    inFlightMax,
    drainMs,
    spin,
    fault,
  } = settings;
  const startAt = monotonicMs() + startDelayMs;
  const at = (second: number): number => startAt + warmUpMs + second * 1_000;
  return {
    combination: { read, ack, mode },
    startAt,
    keepsRecords,
    recordGaps: Boolean(fault || background),
    fault: fault ? { from: at(fault.second), to: at(fault.second + fault.seconds) } : null,
    // Each run gets a different but reproducible sequence of arrival times.
    seed: settings.seed + number * 1_000_000,
    warmUpMs,
    durationMs,
    operations,
    rate,
    arrival,
    inFlightMax,
    drainMs,
    spin,
  };
}

class Run {
  readonly #context: RunContext;
  readonly #plan: RunPlan;
  readonly #collector = new RunCollector();
  /** The measured period as planned. It has no end if only a count ends the run. */
  readonly #period: Period;
  readonly #ended = new AbortController();
  #stoppedAt = Number.POSITIVE_INFINITY;

  constructor(context: RunContext, plan: RunPlan) {
    const from = plan.startAt + plan.warmUpMs;
    this.#context = context;
    this.#plan = plan;
    this.#period = { from, to: from + (plan.durationMs ?? Number.POSITIVE_INFINITY) };
  }

  async perform(): Promise<RunResult | null> {
    const { settings, cluster, stopped } = this.#context;
    const measureFrom = this.#period.from;
    const sampler = new ServerSampler(() => sampledServers(cluster, settings), measureFrom);
    const cores = measureCores(this.#period);
    const injecting = this.#inject();
    const background = this.#context.background?.({
      measureFrom,
      endAt: measureFrom + (settings.durationMs ?? 0),
    });
    // Both tasks are awaited only after the client processes have finished, and may fail before then.
    for (const task of [injecting, background]) task?.catch(this.#stop);
    stopped.addEventListener('abort', this.#stop);
    try {
      const reports = await this.#applyLoad();
      const injected = await injecting;
      await background;
      if (this.#stoppedAt <= measureFrom) return null;
      return this.#finish(reports, injected, { servers: sampler.stop(), cores: cores() });
    } finally {
      stopped.removeEventListener('abort', this.#stop);
      sampler.stop();
      cores();
      // Wait for the tasks, so that they can undo their changes to the cluster.
      await Promise.allSettled([injecting, background]);
    }
  }

  readonly #stop = (): void => {
    if (this.#ended.signal.aborted) return;
    this.#stoppedAt = monotonicMs();
    this.#context.clients.stop(this.#stoppedAt);
    this.#ended.abort();
  };

  async #inject(): Promise<Injected | null> {
    const { settings, cluster, progress, onFaultRefused } = this.#context;
    const period = this.#plan.fault;
    if (!settings.fault || period === null) return null;
    return injectDuring(
      { cluster, settings, period, ended: this.#ended.signal, log: progress.log },
      settings.fault,
    ).catch((error: unknown) => {
      if (!(error instanceof RingkeepError) || onFaultRefused === undefined) throw error;
      onFaultRefused(error);
      return null;
    });
  }

  async #applyLoad(): Promise<ClientReport[]> {
    const { clients, progress, onSilence } = this.#context;
    const waiting = new Map<number, number>();
    const stopRows = progress.startRows(this.#period.from, this.#collector, () =>
      [...waiting.values()].reduce((sum, count) => sum + count, 0),
    );
    const silence = setInterval(() => {
      if (monotonicMs() - SILENCE_MS > (this.#plan.fault?.to ?? this.#period.from)) onSilence?.();
    }, SILENCE_MS);
    try {
      return await clients.run(this.#plan, (update) => {
        waiting.set(update.process, update.waiting);
        this.#collector.add(update.interval);
        if (Object.keys(update.interval.succeeded).length > 0) silence.refresh();
      });
    } finally {
      clearInterval(silence);
      stopRows();
      this.#ended.abort();
    }
  }

  #finish(
    reports: readonly ClientReport[],
    injected: Injected | null,
    usage: Pick<RunResult, 'servers' | 'cores'>,
  ): RunResult {
    const { rate, operations, fault } = this.#plan;
    const measureFrom = this.#period.from;
    const endAt = Math.min(this.#period.to, this.#stoppedAt);
    const durationMs = endAt < this.#period.to ? endAt - measureFrom : this.#plan.durationMs;
    const gaps = reports.map((report) => report.gaps);
    const analysis = injected?.kill && analyzeFailover(injected.kill, gaps, { measureFrom, endAt });
    const result = this.#collector.finish({ rate, measureFrom, durationMs, operations }, reports, {
      ...usage,
      events: [...(analysis?.events ?? []), ...this.#events(injected)].sort((a, b) => a.second - b.second),
      failover: analysis?.failover ?? null,
    });
    if (injected === null || fault === null) return result;
    const reported = reports.map((report) => report.phases!);
    const phases = phasesOf(reported, result.gaps, fault, { from: measureFrom, to: endAt });
    return { ...result, fault: { text: injected.text, phases } };
  }

  #events(injected: Injected | null): RunEvent[] {
    const events: RunEvent[] = [];
    const add = (event: RunEvent['event'], at: number, detail: string): void => {
      // Ctrl-C also reaches the processes of a temporary cluster, whose exits are then no part of the run.
      if (at >= this.#plan.startAt && at < this.#stoppedAt)
        events.push({ event, second: (at - this.#period.from) / 1_000, detail });
    };
    // A kill and the exits that it causes are already reported with the failover.
    const killed = injected?.kill ? injected.nodes : [];
    if (injected?.kill === null) add('fault', injected.at, injected.text);
    if (injected !== null && this.#context.settings.kill === null)
      add('healed', injected.healedAt, 'the fault has ended');
    for (const { node, event, at, reason } of this.#context.cluster.events) {
      if (event === 'restarted') add('node back', at, `${node} was restarted`);
      else if (!killed.includes(node)) add('ended', at, `${node} ${reason}`);
    }
    return events;
  }
}

/**
 * Performs a run, whose `number` selects its arrival times. Resolves with null if it was stopped before its measured
 * period began. Rejects if a client process, the fault or the background task fails.
 */
export async function performRun(context: RunContext, number: number): Promise<RunResult | null> {
  return context.stopped.aborted ? null : new Run(context, planRun(context, number)).perform();
}
