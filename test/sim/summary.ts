/**
 * Sums up many seeds: operations, effective faults by kind, and how often each path of the protocol was
 * taken. A simulation whose faults have no effect proves nothing, so a path that is never taken is a finding.
 */
import { SPLIT_STEPS } from './checks/split-checks.ts';
import { FAULT_KINDS, type FaultKind, weightsOf } from './faults/nemesis.ts';
import { SPLIT_VICTIMS } from './faults/reshard-faults.ts';
import { choose, type Feature } from './features.ts';

/** The result of one seed. `counts` are pairs, so that they can be sent between processes. */
export interface SeedResult {
  readonly seed: number;
  readonly features: readonly Feature[];
  readonly operations: number;
  readonly virtualMs: number;
  readonly traceHash: string;
  readonly counts: readonly (readonly [name: string, count: number])[];
}

/** Seeds from which on a path that was never taken counts as missing. */
const COVERAGE_SEEDS_MIN = 200;

/** The paths that the seeds with a lease must exercise together. */
export const ELECTION_PATHS: readonly string[] = [
  'call of a term that is over refused',
  'controller run begun again in its term',
  'controller run ended: etcd was rolled back',
  'controller run ended: it leaves',
  'controller run ended: the router resigned',
  'controller run ended: the etcd lease expired',
  'controller run ended: the etcd lease was not renewed in time',
  'controller run ended: its term is over',
  'controller woke after a takeover',
  'etcd emptied',
  'etcd restored',
  'lease extended after a time without quorum',
  'router learnt the topology from a node',
  'router served without a controller',
  'superseded controller refused',
  'takeover',
  'term lower than the last',
  'two controllers at once, by a slow clock',
  'write without an answer found in etcd',
  'zone of the controller cut off',
];

/** The paths that a large set of seeds must exercise together. */
export const PATHS: readonly string[] = [
  ...ELECTION_PATHS,
  'copy looked at',
  'copy read',
  'counter salted',
  'counter unsalted',
  'peer counterOrder',
  'peer counterReply',
  'sub-counter incremented',
  'sub-counter was closed',
  'reply COUNTER_SALTED',
  'node key_salted',
  'node key_unsalted',
  'peer copyOrder',
  'peer copyReply',
  'controller cluster_record_rebuilt',
  'controller failover_started',
  'controller learner_added',
  'controller node_avoided',
  'controller sick_leader_replaced',
  'calm phase with a sick node',
  'controller planned_change_became_unplanned',
  'controller planned_change_finished',
  'controller record_rebuilt',
  'controller reconfiguration_reverted',
  'damage found',
  'damaged',
  'few copies',
  'controller node_rolled_back',
  'controller store_has_forgotten',
  'near cache get overtaken by a write',
  'near cache hit',
  'near cache miss',
  'node leader_established',
  'node leader_stepped_down',
  'node leader_writes_lost',
  'node replica_damaged',
  'node replica_dropped',
  'node scrub_agreed',
  'node scrub_undecided',
  'node snapshot_installed',
  'old copy of the same run put back',
  'old copy put back',
  'operation notApplied',
  'operation unknown',
  'plain receipt',
  'put kept an expiry',
  'reply ACK_NOT_REACHED',
  'reply DISK_FULL',
  'reply NOT_LEADER',
  'reply NO_QUORUM',
  'reply SESSION_EXPIRED',
  'reply SESSION_TIME',
  'reply all',
  'reply duplicate',
  'reply leader',
  'reply quorum',
  'reply value',
  'reply TOO_OLD',
  'run cut short',
  'run failed',
  'run found by an inquiry',
  'run of gets',
  'run of writes',
  'run was a duplicate',
  'ticks of a controller left out',
  'turns at rest',
  'scan on',
  'scan back',
  'scan of several pages',
  'scan summed up a counter',
  'view read',
  'view read while another leads',
  'view given up',
  'view gone with its node',
  ...['put', 'delete', 'increment', 'touch', 'batch', 'once', 'expireKeys', 'salt', 'fold'].map(
    (command) => `watch told ${command}`,
  ),
  'write met an expired key: applied',
  'write met an expired key: condition',
  'write without the gate after it was raised',
  'controller protocol_gate_raised',
  'controller protocol_gate_lowered',
  'watch passed over condition',
  'watch passed over refused',
  'watch passed over repeated',
  'watch told no news',
  'watch told from the WAL',
  'watch went on at another leader',
  'watch of a leader that a snapshot has filled',
  'router forwarded again',
  'router handed a plain request over',
  'router heard goaway',
  'router held',
  'router passed an answer on',
  'router passed an answer on as bytes',
  'router sent gets together',
  'router said CANCELLED not_applied',
  'router said DEADLINE_EXCEEDED not_applied',
  'router said DEADLINE_EXCEEDED unknown',
  'router said NO_QUORUM not_applied',
  'router said OVERLOADED not_applied',
  'router said SHUTTING_DOWN not_applied',
  'router said UNAVAILABLE not_applied',
  'router said UNAVAILABLE unknown',
  'session archived',
  'session restored',
  'start from summaries',
  'damage found behind a summary',
  'store emptied',
  'store put back',
  'sync failed',
  'wal truncate',
  'wiped',
];

/** The paths of transactions and snapshots that a dozen seeds with transactions take between them. */
export const COMMON_TRANSACTION_PATHS: readonly string[] = [
  'snapshot added sub-counters',
  'snapshot lacked a partition',
  'snapshot read',
  'transaction client got CLOSED',
  'transaction committed in one partition',
  'transaction committed in several partitions',
  'transaction committed with a participant that only reads',
  'transaction condition failed',
  'transaction conflict logged',
  'transaction conflict: locked',
  'transaction conflict: untracked',
  'transaction conflict: written',
  'transaction decision resumed',
  'transaction failed with the outcome unknown',
  'transaction lock inherited',
  'transaction part dropped',
  'transaction read back in its session',
  'transaction succeeded after a reservation',
  'transaction summed the accounts',
  'transaction validated',
];

/** The paths that a large set of seeds with transactions must exercise together. */
const TRANSACTION_PATHS: readonly string[] = [
  ...COMMON_TRANSACTION_PATHS,
  'scan stopped at a lock',
  'snapshot added a part',
  'transaction ask answered aborted',
  'transaction ask answered pending',
  'transaction client got COUNTER_SALTED',
  'transaction client got VERSION_MISMATCH',
  'transaction conflict: expired',
  'transaction conflict: reserved',
  'transaction part refused by its entry',
  'transaction request relayed',
  'transaction was a duplicate',
  'watch told commit',
  'watch told finish',
];

/** The number of seeds with transactions from which on a path of theirs that was never taken counts as missing. */
const TRANSACTION_SEEDS_MIN = 100;

/** The paths that a large set of seeds with splits must exercise together. */
const SPLIT_PATHS: readonly string[] = [
  ...SPLIT_STEPS.flatMap((step) => SPLIT_VICTIMS.map((victim) => `split step ${step} lost its ${victim}`)),
  'reply PARTITION_SPLIT',
  'split child rebuilt',
  'split committed amid faults',
  'split committed by a later leader',
  'split copy replaced',
  'split forked a scan',
  'split forked a watch',
];

/** The number of seeds with splits from which on a path of theirs that was never taken counts as missing. */
const SPLIT_SEEDS_MIN = 200;

export class Summary {
  seeds = 0;
  operations = 0;
  virtualMs = 0;
  readonly failures: number[] = [];
  /** By name: how often, and in how many seeds. */
  readonly counts = new Map<string, { total: number; seeds: number }>();
  /** By kind of fault: how many of the seeds may have it. */
  readonly eligibleSeeds = new Map<FaultKind, number>();

  add({ features, operations, virtualMs, counts }: SeedResult): void {
    const weights = weightsOf(choose(features, true));
    for (const kind of FAULT_KINDS)
      if (weights[kind] > 0) this.eligibleSeeds.set(kind, (this.eligibleSeeds.get(kind) ?? 0) + 1);
    this.seeds += 1;
    this.operations += operations;
    this.virtualMs += virtualMs;
    for (const [name, count] of counts) {
      if (count === 0) continue;
      const known = this.counts.get(name);
      if (known === undefined) this.counts.set(name, { total: count, seeds: 1 });
      else {
        known.total += count;
        known.seeds += 1;
      }
    }
  }

  /** A table of all counts: the name, the total, and the share of seeds. */
  describe(): string {
    const rows = [...this.counts].sort(([left], [right]) => (left < right ? -1 : 1));
    const width = Math.max(0, ...rows.map(([name]) => name.length));
    return rows
      .map(([name, { total, seeds }]) => {
        const part = `${((100 * seeds) / Math.max(1, this.seeds)).toFixed(0)} %`;
        return `${name.padEnd(width)}  ${String(total).padStart(9)}  ${part.padStart(5)}`;
      })
      .join('\n');
  }

  /** The summary in one line. */
  formatLine(seconds: number): string {
    const total = (name: string): number => this.counts.get(name)?.total ?? 0;
    const faults = FAULT_KINDS.map((kind) => `${kind} ${total(`fault ${kind}`)}`).join(', ');
    const completed = countCompleted(total);
    const kinds = FAULT_KINDS.reduce((sum, kind) => sum + (this.counts.get(`fault ${kind}`)?.seeds ?? 0), 0);
    const average = (count: number): string => (count / Math.max(1, this.seeds)).toFixed(1);
    return (
      `sim: ${this.seeds} seeds, ${(this.seeds / seconds).toFixed(1)} seeds/s, ${this.operations} operations ` +
      `(${completed} completed), ${(this.virtualMs / 3_600_000).toFixed(2)} virtual hours; ` +
      `leaders established ${total('node leader_established')}; on average ${average(completed)} completed, ` +
      `${average(kinds)} kinds of faults, ${average(total('node leader_established'))} leaders a seed; ` +
      `splits: ${total('split step commit')}, ${total('split committed amid faults')} amid faults; ` +
      `runs: ${total('run of writes')} of writes, ${total('run of gets')} of gets; faults: ${faults}; ` +
      `${this.failures.length} failed${this.failures.length > 0 ? `: ${this.failures.join(' ')}` : ''}`
    );
  }
}

/** Operations that were decided and answered: also writes whose condition did not hold, or that repeated an earlier one. */
function countCompleted(total: (name: string) => number): number {
  const ends = ['applied', 'refused', 'repeated', 'reads'];
  return ends.reduce((sum, end) => sum + total(`operation ${end}`), 0);
}

/**
 * The minimum activity of a large set of seeds, on average or in a share of them. Less would prove too
 * little.
 */
const COVERAGE_MIN = { operations: 300, leaders: 2, faultKinds: 3, partWithFault: 0.05 };

/** Returns the paths of transactions that no seed has taken, if enough seeds had transactions. */
export function findTransactionGaps({ counts }: Summary): string[] {
  if ((counts.get('transaction client started')?.seeds ?? 0) < TRANSACTION_SEEDS_MIN) return [];
  return TRANSACTION_PATHS.filter((name) => !counts.has(name)).map((name) => `never taken: ${name}`);
}

/** Returns the paths of splits that no seed has taken, if enough seeds had splits. */
export function findSplitGaps({ counts }: Summary): string[] {
  if ((counts.get('split target reached')?.seeds ?? 0) < SPLIT_SEEDS_MIN) return [];
  return SPLIT_PATHS.filter((name) => !counts.has(name)).map((name) => `never taken: ${name}`);
}

/** Returns the required coverage that the seeds have missed, if there were enough of them. */
export function findCoverageGaps({ seeds, counts, eligibleSeeds }: Summary): string[] {
  if (seeds < COVERAGE_SEEDS_MIN) return [];
  const found = PATHS.filter((name) => !counts.has(name)).map((name) => `never taken: ${name}`);
  const total = (name: string): number => counts.get(name)?.total ?? 0;
  const withFault = FAULT_KINDS.map((kind) => counts.get(`fault ${kind}`)?.seeds ?? 0);
  const averages = {
    operations: countCompleted(total) / seeds,
    // The first one is not a change.
    leaders: total('node leader_established') / seeds,
    faultKinds: withFault.reduce((sum, count) => sum + count, 0) / seeds,
  };
  for (const [name, average] of Object.entries(averages)) {
    const least = COVERAGE_MIN[name as keyof typeof averages];
    if (average < least) found.push(`${average.toFixed(1)} ${name} a seed, not ${least}`);
  }
  for (const [at, kind] of FAULT_KINDS.entries()) {
    const among = eligibleSeeds.get(kind) ?? 0;
    if (withFault[at]! < Math.floor(among * COVERAGE_MIN.partWithFault))
      found.push(`${kind} in ${withFault[at]} seeds of ${among}`);
  }
  return found;
}
