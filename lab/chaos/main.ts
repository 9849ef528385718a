/**
 * What `ringkeep chaos` does: chooses the cluster and the faults by its flags, runs them (run.ts), and writes the verdict as text,
 * as JSON and as a page.
 * INVARIANT: the status is 0 only if nothing was broken and something was shown to hold.
 */
import { writeFile } from 'node:fs/promises';
import {
  type AccessFlags,
  EXIT,
  notReached,
  print,
  type Reach,
  requireWritable,
  resolveCluster,
} from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { maskedUrl } from '#src/common/secrets.ts';
import { toJson } from '#src/common/text.ts';
import { aligned } from '../report/index.ts';
import {
  type ChaosCluster,
  type FaultFamily,
  type ProcessCluster,
  RunningCluster,
  type Target,
} from './cluster/index.ts';
import { DRIVERS, type PossibleFault, RUNNING_DRIVERS, ZONE_DRIVERS } from './faults/index.ts';
import { ownTarget } from './own-target.ts';
import { renderChaos } from './page.ts';
import { isNamed, SCENARIOS } from './plan.ts';
import { type ChaosEvent, type ChaosRun, runChaos } from './run.ts';
import { runningTarget } from './running-target.ts';
import { type ChaosSummary, summarize } from './summary.ts';
import { eventLine, verdictLines } from './text.ts';

/** The flags of the command (command.ts). */
export interface ChaosFlags extends Omit<AccessFlags, 'url'> {
  readonly scenario: string;
  readonly faults?: string;
  readonly mixed?: number;
  readonly together?: number;
  readonly seconds: number;
  readonly rounds?: number;
  readonly seed?: number;
  readonly nodes: number;
  readonly partitions: number;
  readonly replicationFactor: number;
  readonly clients: number;
  /** A cluster in zones, and how the times of its faults are changed. */
  readonly etcd: boolean;
  readonly outageSeconds?: number;
  readonly slack?: number;
  readonly secure: boolean;
  readonly html?: string;
  readonly history?: string;
  readonly keep: boolean;
  readonly list: boolean;
  readonly json: boolean;
  /** A cluster that runs already. */
  readonly url?: string;
  /** Whether --scenario was given. */
  readonly scenarioNamed: boolean;
}

/** Mean pause of a lane between two operations, ms: some hundred operations a second, which leaves room for the faults. */
const PACE_MS = 12;

/**
 * In zones this program also carries every byte of etcd, and often of the clients. It takes one new connection for each turn of its loop,
 * so the more clients have to dial at once, the shorter its turns have to be.
 */
function zonesPaceMs(clients: number): number {
  return Math.max(100, 2 * clients);
}

/** Returns the command that draws the same rounds, on a machine with the same programs. */
function commandOf(flags: ChaosFlags, { seed }: ChaosSummary): string {
  const { url, faults, scenario, mixed, together, seconds, rounds } = flags;
  const { nodes, partitions, replicationFactor, clients } = flags;
  const own = flags.etcd
    ? { partitions, 'outage-seconds': flags.outageSeconds, slack: flags.slack }
    : { nodes, partitions, 'replication-factor': replicationFactor };
  const size = url === undefined ? own : {};
  const options = {
    url: url && maskedUrl(url),
    ...(faults === undefined ? { scenario } : { faults }),
    mixed,
    together,
    seconds,
    rounds,
    seed,
  };
  return Object.entries({ ...options, ...size, clients })
    .filter(([, value]) => value !== undefined)
    .reduce(
      (text, [name, value]) => `${text} --${name} ${value}`,
      `ringkeep chaos${flags.etcd ? ' --etcd' : ''}${flags.secure ? ' --secure' : ''}`,
    );
}

/** A fault of the list, and why it is not possible; empty: it is. */
interface Offer<C extends ChaosCluster> {
  readonly kind: string;
  readonly family: FaultFamily;
  readonly text: string;
  readonly lack: string;
  /** Of what is possible. */
  readonly driver: PossibleFault<C> | null;
}

/** What faults there are, where they may be made, and where they are. */
interface Stage<C extends ChaosCluster> {
  readonly offers: readonly Offer<C>[];
  readonly prepare: (seed: number, drivers: readonly PossibleFault<C>[]) => Promise<Target<C>>;
  /** Faults where none are named. */
  readonly usual: readonly string[] | null;
  readonly leave: () => void;
}

/** What is in brackets behind a fault that is not possible. */
function bracketed({ lack }: { readonly lack: string }): string {
  return lack === '' ? '' : ` [not here: ${lack}]`;
}

function chosen<C extends ChaosCluster>(
  offers: readonly Offer<C>[],
  names: readonly string[],
): PossibleFault<C>[] {
  for (const name of names) {
    if (!offers.some((offer) => isNamed(offer, name)))
      throw new RingkeepError('INVALID_ARGUMENT', `there is no fault ${name}; see: ringkeep chaos --list`);
  }
  const meant = offers.filter((offer) => names.some((name) => isNamed(offer, name)));
  const possible = meant.flatMap(({ driver }) => (driver === null ? [] : [driver]));
  // One that is named by its own name is not left out in silence.
  const refused = meant.filter(({ driver, kind }) => driver === null && names.includes(kind));
  if (possible.length > 0 && refused.length === 0) return possible;
  const reasons = (refused.length > 0 ? refused : meant).map((offer) => `${offer.kind}${bracketed(offer)}`);
  const what = refused.length > 0 ? 'not possible' : 'no fault is possible';
  throw new RingkeepError('INVALID_ARGUMENT', `${what}: ${reasons.join(', ')}`);
}

async function list(offers: readonly Offer<never>[]): Promise<void> {
  await print(
    [
      ...aligned(offers.map((offer) => [offer.family, offer.kind, offer.text + bracketed(offer)])),
      '',
      ...aligned(SCENARIOS.map(({ name, text }) => ['scenario', name, text])),
    ].join('\n'),
  );
}

/** A cluster of the run's own. */
async function ownStage(flags: ChaosFlags): Promise<Stage<ProcessCluster>> {
  const { nodes, partitions, keep, etcd, secure } = flags;
  const size = { nodes, partitions, replicationFactor: Math.min(flags.replicationFactor, nodes) };
  const offers = [...DRIVERS, ...ZONE_DRIVERS].map((driver) => {
    const { replicationFactor } = size;
    const lack =
      !etcd && ZONE_DRIVERS.includes(driver)
        ? 'needs --etcd'
        : (driver.missing({ nodes: Array.from({ length: nodes }), replicationFactor, isZoned: etcd }) ?? '');
    return { ...driver, lack, driver: lack === '' ? driver : null };
  });
  const prepare: Stage<ProcessCluster>['prepare'] = (seed, drivers) =>
    ownTarget({
      ...size,
      seed,
      keep,
      etcd,
      secure,
      cutsClients: drivers.some(({ cutsClients }) => cutsClients),
    });
  return { offers, prepare, usual: null, leave: () => {} };
}

/** Somebody else's cluster. */
async function runningStage(reach: Reach): Promise<Stage<RunningCluster>> {
  const cluster = await RunningCluster.attach(reach).catch((error: unknown) => {
    throw error instanceof RingkeepError ? notReached(reach, error) : error;
  });
  const offers = [...DRIVERS, ...ZONE_DRIVERS].map(({ kind, family, text }) => {
    const driver = RUNNING_DRIVERS.find((each) => each.kind === kind) ?? null;
    if (driver === null) return { kind, family, text, lack: 'needs a cluster of its own', driver };
    const lack = driver.missing(cluster) ?? '';
    return { kind, family, text: driver.text, lack, driver: lack === '' ? driver : null };
  });
  // What hits processes of others is done only if it was asked for.
  const usual = ['clients'];
  return { offers, prepare: () => runningTarget(cluster), usual, leave: () => cluster.release() };
}

async function inject<C extends ChaosCluster>(stage: Stage<C>, flags: ChaosFlags): Promise<ChaosRun> {
  const scenario = SCENARIOS.find(({ name }) => name === flags.scenario)!;
  const usual = flags.scenarioNamed ? null : stage.usual;
  const named = flags.faults?.split(',').map((name) => name.trim()) ?? usual;
  // Faults that are named are on alone, unless it is said how often they are not.
  const mixed = named === null ? scenario.mixed : 0;
  const drivers = chosen(stage.offers, named ?? scenario.faults);
  const seed = flags.seed ?? Math.floor(Math.random() * 2 ** 32);
  const stop = new AbortController();
  const interrupted = (): void => stop.abort();
  process.once('SIGINT', interrupted).once('SIGTERM', interrupted);
  try {
    const options = {
      seed,
      seconds: flags.seconds,
      ...(flags.rounds === undefined ? {} : { rounds: flags.rounds }),
      drivers,
      mixed: flags.mixed === undefined ? mixed : flags.mixed / 100,
      ...(flags.together === undefined ? {} : { together: flags.together }),
      clients: flags.clients,
      paceMs: flags.etcd ? zonesPaceMs(flags.clients) : PACE_MS,
      zones: flags.etcd,
      tuning: {
        slack: flags.slack ?? 1,
        ...(flags.outageSeconds && { outageMs: flags.outageSeconds * 1_000 }),
      },
      signal: stop.signal,
      on: (event: ChaosEvent) =>
        void process.stderr.write(flags.json ? `${toJson(event)}\n` : `${eventLine(event)}\n`),
    };
    return await runChaos(options, await stage.prepare(seed, drivers));
  } finally {
    process.off('SIGINT', interrupted).off('SIGTERM', interrupted);
  }
}

async function onStage<C extends ChaosCluster>(stage: Stage<C>, flags: ChaosFlags): Promise<number> {
  if (flags.list) {
    await list(stage.offers);
    return EXIT.OK;
  }
  const run = await inject(stage, flags);
  const summary = summarize(run);
  if (flags.history !== undefined)
    await writeFile(
      flags.history,
      [...run.history, ...run.bench.told].map((event) => `${toJson(event)}\n`).join(''),
    );
  if (flags.html !== undefined) await writeFile(flags.html, renderChaos(summary, run.check));
  const repeat = commandOf(flags, summary);
  await print(flags.json ? toJson({ ...summary, repeat }) : verdictLines(summary, repeat).join('\n'));
  return { held: EXIT.OK, broken: EXIT.FAILED, 'not exercised': EXIT.UNDECIDED }[summary.verdict];
}

/** Does what the flags say; resolves with the exit status. */
export async function chaos(flags: ChaosFlags): Promise<number> {
  requireWritable(flags.html);
  requireWritable(flags.history);
  if (flags.url === undefined) return onStage(await ownStage(flags), flags);
  const stage = await runningStage(resolveCluster({ ...flags, url: flags.url }));
  try {
    return await onStage(stage, flags);
  } finally {
    stage.leave();
  }
}
