/**
 * Defines the options of `ringkeep bench` and converts them to settings. YCSB parameters come from a preset,
 * property files, `-p`, and flags of the same name, with later sources taking precedence. The remaining
 * options have no YCSB equivalent.
 */
import { readFileSync } from 'node:fs';
import { type Command, InvalidArgumentError, Option } from 'commander';
import {
  type ClusterOptions,
  collect,
  durationIn,
  integerParser,
  resolveCluster,
  sizeParser,
  withCluster,
} from '#src/cli/shared/index.ts';
import type { Ack, ReadLevel } from '#src/client/index.ts';
import { pushAll } from '#src/common/arrays.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { PARTITIONS_MAX, REPLICATION_FACTOR_MAX } from '#src/common/limits.ts';
import { parseDurationMs } from '#src/common/units.ts';
import { ARRIVALS, type ArrivalKind } from './load/arrivals.ts';
import { READ_LEVELS } from './load/target.ts';
import type { SweepPlan } from './report/knee.ts';
import type { KillPlan } from './servers/failover.ts';
import type { Server } from './servers/sampler.ts';
import { checkSettings, loadSettingsOf, type Settings } from './settings.ts';
import { DISTRIBUTIONS } from './workload/choosers.ts';
import {
  checkNames,
  PRESETS,
  type Properties,
  parseProperties,
  parseProperty,
  presetName,
  readParameters,
  splitKnown,
  TRANSFER,
} from './workload/parameters.ts';

export interface BenchFlags extends ClusterOptions {
  readonly workload?: string;
  readonly recordcount?: string;
  readonly operationcount?: string;
  readonly maxexecutiontime?: string;
  readonly threadcount?: string;
  readonly target?: string;
  readonly requestdistribution?: string;
  readonly valueSize?: number;
  readonly property: readonly string[];
  readonly properties: readonly string[];
  readonly mode: 'routed' | 'direct';
  readonly ack: Ack;
  readonly read: ReadLevel;
  readonly arrival: ArrivalKind;
  readonly processes: number;
  readonly runs: number;
  readonly warmup: number;
  readonly drain?: number;
  readonly load: boolean;
  readonly spin: boolean;
  readonly tail: boolean;
  readonly seed: number;
  readonly spawn?: number | true;
  readonly secure?: true;
  readonly partitions?: number;
  readonly replicationFactor?: number;
  readonly sweep?: readonly number[] | true;
  readonly sweepFactor: number;
  readonly sweepRefine: number;
  readonly p99Limit?: number;
  readonly kill?: KillPlan;
  readonly prometheus: readonly string[];
  readonly html?: string;
  readonly hgrm?: string;
  readonly compareWith?: string;
}

const NODES_MAX = 64;
const SWEEP_FROM = 1_000;
const SWEEP_ACHIEVED_MIN = 0.95;
const VALUE_BYTES_MAX = 8 * 1024 * 1024;

function number(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (text.trim() !== '' && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`It must be a number from ${min} to ${max}.`);
  };
}

function parseRates(text: string): number[] {
  const list = text.split(',').map(Number);
  const rising = list.every((rate, at) => rate > (list[at - 1] ?? 0));
  if (rising && list.every(Number.isFinite)) return list;
  throw new InvalidArgumentError('It must be a list of rising rates such as 1000,2000,4000.');
}

function parseKillPlan(text: string): KillPlan {
  const [, who, time = ''] = /^([^@\s]+)@(.+)$/.exec(text) ?? [];
  const second = /^\d+(\.\d+)?$/.test(time) ? Number(time) : parseDurationMs(time) / 1_000;
  if (who !== undefined && second >= 0) return { who, second };
  throw new InvalidArgumentError('It must be NODE@SECONDS such as leader@10s or n2@10s.');
}

/** Returns a parser that accepts a number greater than 0 and at most `max`. */
export function decimal(max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (text.trim() !== '' && value > 0 && value <= max) return value;
    throw new InvalidArgumentError(`It must be a number above 0, at most ${max}.`);
  };
}

/** Returns a parser for a comma-separated subset of `all`. The parser returns names in the order of `all`. */
export function subsetParser<Name extends string>(all: readonly Name[]): (text: string) => Name[] {
  return (text) => {
    const wanted = text.split(',');
    const unknown = wanted.find((name) => !all.some((known) => known === name));
    if (unknown === undefined) return all.filter((name) => wanted.includes(name));
    throw new InvalidArgumentError(`There is no "${unknown}"; there are ${all.join(', ')}.`);
  };
}

/** Adds all options of `ringkeep bench` to `command`. */
export function addOptions(command: Command): Command {
  const choice = <T extends string>(flags: string, text: string, choices: readonly T[], value: T) =>
    new Option(flags, text).choices(choices).default(value);
  return withCluster(command)
    .option('--workload <name>', 'YCSB workload, a to f, or transfer (default: a)')
    .option('--recordcount <n>', 'records that are loaded (default: 10000)')
    .option('--operationcount <n>', 'end after this many operations')
    .option(
      '--maxexecutiontime <s>',
      'seconds to measure, after the warm-up (default: 10)',
      durationIn('s', (text) => text && `${number(0, 1e6)(text)}`),
    )
    .option('--threadcount <n>', 'operations in flight (default: 64; 4096 per process in an open loop)')
    .option('--target <n>', 'operations per second: an open loop; without it, a closed loop')
    .option('--requestdistribution <name>', `how records are chosen: ${DISTRIBUTIONS.join(', ')}`)
    .option('--value-size <bytes>', 'size of each value (default: 1000)', sizeParser(0, VALUE_BYTES_MAX))
    .option('-p, --property <name=value>', 'any YCSB parameter; repeatable', collect, [])
    .option('-P, --properties <file>', 'parameters from a file, in YCSB format; repeatable', collect, [])
    .addOption(
      choice(
        '--mode <mode>',
        'through the router, or straight to the nodes',
        ['routed', 'direct'] as const,
        'routed',
      ),
    )
    .addOption(
      choice('--ack <level>', 'acknowledgement of writes', ['leader', 'quorum', 'all'] as const, 'quorum'),
    )
    .addOption(choice('--read <level>', 'read level', READ_LEVELS, 'linearizable'))
    .addOption(
      choice('--arrival <kind>', 'how operations are spaced in time, with --target', ARRIVALS, 'poisson'),
    )
    .option('--processes <n>', 'client processes', integerParser(1, 256), 1)
    .option('--runs <n>', 'repeated runs', integerParser(1, 1_000), 1)
    .option('--warmup <s>', 'seconds of warm-up before measuring', durationIn('s', number(0, 86_400)), 3)
    .option(
      '--drain <s>',
      'seconds to wait for pending operations at the end (default: the timeout of a request)',
      durationIn('s', number(0, 3_600)),
    )
    .option('--no-load', 'do not write the records first')
    .option('--spin', 'start operations to the microsecond; costs a core per process', false)
    .option('--no-tail', 'do not measure where the time of the slowest operations goes')
    .option('--seed <n>', 'seed of all random choices', integerParser(0, 2 ** 31), 1)
    .option('--spawn [nodes]', 'start a temporary cluster (default: 3 nodes)', integerParser(1, NODES_MAX))
    .option('--secure', 'spawn the cluster with TLS, and use a token limited to the records')
    .option('--partitions <n>', 'partitions of a spawned cluster', integerParser(1, PARTITIONS_MAX))
    .option(
      '--replication-factor <n>',
      'replicas in a spawned cluster',
      integerParser(1, REPLICATION_FACTOR_MAX),
    )
    .option('--kill <node@s>', 'kill a spawned node at this time, such as leader@10s', parseKillPlan)
    .option(
      '--sweep [rates]',
      'raise the rate until the cluster cannot keep up (the knee), or try these rates: 1000,2000,4000',
      parseRates,
    )
    .option('--sweep-factor <n>', 'ratio of each rate to the one before', number(1.01, 100), 1.5)
    .option(
      '--sweep-refine <n>',
      'number of rates to try between the last sustained rate and the first failed one',
      integerParser(0, 20),
      2,
    )
    .option(
      '--p99-limit <ms>',
      'highest p99 that a sweep accepts for a rate',
      durationIn('ms', number(0, 3_600_000)),
    )
    .option('--prometheus <name=url>', 'sample this server over HTTP; repeatable', collect, [])
    .option('--html <file>', 'write an HTML report with charts')
    .option('--compare-with <file>', 'compare with the --json output of an earlier run')
    .option('--hgrm <dir>', 'write HdrHistogram percentile files');
}

const BY_FLAG = [
  ...(['recordcount', 'operationcount', 'maxexecutiontime', 'threadcount'] as const),
  ...(['target', 'requestdistribution'] as const),
] as const;

/** Merges the YCSB parameters from files and flags. Also returns the unsupported names found in the files. */
function collectProperties(flags: BenchFlags): {
  readonly properties: Properties;
  readonly ignored: string[];
} {
  const properties: Record<string, string> = {};
  const ignored: string[] = [];
  for (const file of flags.properties) {
    const { known, other } = splitKnown(parseProperties(readFileSync(file, 'utf8')));
    Object.assign(properties, known);
    pushAll(ignored, other);
  }
  for (const text of flags.property) {
    const property = parseProperty(text);
    checkNames(splitKnown(property).other);
    Object.assign(properties, property);
  }
  for (const name of BY_FLAG) if (flags[name] !== undefined) properties[name] = flags[name];
  if (flags.valueSize !== undefined) {
    Object.assign(properties, { fieldcount: '1', fieldlength: `${flags.valueSize}` });
  }
  return { properties, ignored };
}

/**
 * Returns the YCSB workload preset that the flags or properties name. If they name none, returns preset `a`,
 * or null if property files were given, because YCSB applies no preset to property files.
 */
function chosenPreset(flags: BenchFlags, properties: Properties): string | null {
  const named = flags.workload ?? properties.workload;
  if (named !== undefined) return presetName(named);
  return flags.properties.length === 0 ? 'a' : null;
}

function parseServer(text: string): Server {
  const at = text.indexOf('=');
  const metricsUrl = text.slice(at + 1);
  if (at < 1 || !URL.canParse(metricsUrl)) {
    throw new RingkeepError('INVALID_ARGUMENT', `--prometheus takes NAME=URL, not "${text}"`);
  }
  return { name: text.slice(0, at), pid: null, metricsUrl };
}

function sweepOf(flags: BenchFlags, target: number | null): SweepPlan | null {
  if (flags.sweep === undefined) return null;
  return {
    rates: flags.sweep === true ? [] : flags.sweep,
    from: target ?? SWEEP_FROM,
    factor: flags.sweepFactor,
    refinements: flags.sweepRefine,
    achievedMin: SWEEP_ACHIEVED_MIN,
    p99MsMax: flags.p99Limit ?? Number.POSITIVE_INFINITY,
  };
}

function shapeOf({ spawn, secure, partitions, replicationFactor }: BenchFlags): Settings['spawn'] {
  if (spawn === undefined && secure) {
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      '--secure requires --spawn; to measure a running secure cluster, use --url ringkeeps://',
    );
  }
  if (spawn === undefined && (partitions !== undefined || replicationFactor !== undefined)) {
    throw new RingkeepError('INVALID_ARGUMENT', '--partitions and --replication-factor require --spawn');
  }
  return {
    ...(typeof spawn === 'number' ? { nodes: spawn } : {}),
    ...(secure && { secure }),
    ...(partitions === undefined ? {} : { partitions }),
    ...(replicationFactor === undefined ? {} : { replicationFactor }),
  };
}

/**
 * Converts the flags to settings. Also returns the names of unsupported parameters in property files.
 * @throws RingkeepError INVALID_ARGUMENT, or a system error if a file cannot be read
 */
export function readSettings(
  flags: BenchFlags,
  urlGiven: boolean,
): { readonly settings: Settings; readonly ignored: readonly string[] } {
  const { properties, ignored } = collectProperties(flags);
  const preset = chosenPreset(flags, properties);
  const parameters = readParameters({
    ...(preset === null ? {} : PRESETS[preset]),
    ...properties,
    workload: preset ?? '',
  });
  if (flags.spawn !== undefined && urlGiven) {
    throw new RingkeepError('INVALID_ARGUMENT', '--spawn and --url cannot be used together');
  }
  if (flags.spawn !== undefined && flags.context !== undefined) {
    throw new RingkeepError('INVALID_ARGUMENT', '--spawn and --context cannot be used together');
  }
  const endpoint = flags.spawn === undefined ? resolveCluster(flags) : null;
  const { mode, ack, read, arrival, processes, runs, load, spin, seed, kill, timeout } = flags;
  // The SDK's timer follows one call at a time, and a transfer reads its accounts concurrently.
  const tail = flags.tail && preset !== TRANSFER;
  const settings = checkSettings({
    url: endpoint?.url ?? null,
    ...(endpoint && { endpoint }),
    spawn: shapeOf(flags),
    workload: parameters.workload,
    workloadName: preset,
    mode,
    ack,
    read,
    arrival,
    processes,
    runs,
    load,
    spin,
    tail,
    seed,
    ...loadSettingsOf(parameters, processes, flags.sweep !== undefined),
    warmUpMs: flags.warmup * 1_000,
    requestTimeoutMs: timeout,
    drainMs: flags.drain === undefined ? timeout : flags.drain * 1_000,
    sweep: sweepOf(flags, parameters.target),
    kill: kill ?? null,
    servers: flags.prometheus.map(parseServer),
  });
  return { settings, ignored };
}
