/**
 * Rebuilds a partition's record from the replicas' promises after the store has lost the record or was rolled
 * back. The partition is fenced: nothing is written until a quorum of every voter set in the highest-epoch
 * evidence has reported. Then an epoch above all known epochs is reserved. The safety argument is in
 * docs/internals/controller.md ("Rebuild").
 * INVARIANT: the rebuilt record has `led` set, so neither its voters nor its previous voters can be dropped
 * without being sealed.
 */
import { type PartitionRecord, quorumSize, type Replica } from '../../../common/topology.ts';
import type { ReplicaReport } from '../../../wire/protocol/index.ts';
import { isHeldByQuorum } from '../leaders/index.ts';
import {
  type Context,
  checkRebuilt,
  emit,
  type PartitionState,
  quorumSets,
  REVISION_JUMP,
  sameSet,
} from '../state/index.ts';

/**
 * How long a partition stays fenced, in ms, before an error is logged. All running nodes have reported by
 * then, so an operator has to act.
 */
const LOG_AFTER_MS = 5_000;

/**
 * Evidence, from a replica's promise or a formerly stored record, that `epoch` was reserved with these voter
 * sets.
 */
interface Evidence {
  readonly epoch: number;
  readonly configuration: number;
  readonly voters: readonly Replica[];
  readonly previousVoters: readonly Replica[];
  /**
   * True if a quorum of `voters` holds an entry of `epoch`, so that the previous voters are no longer needed.
   */
  readonly established: boolean;
  /** True if a leader of `epoch` is known to have been recorded or to have appended an entry. */
  readonly led: boolean;
}

function evidenceFromReport(report: ReplicaReport): Evidence {
  const { configuration, voters, previousVoters } = report;
  const epoch = report.promiseEpoch;
  const established = report.ledEpoch === epoch && report.established;
  return { epoch, configuration, voters, previousVoters, established, led: report.lastEpoch === epoch };
}

function evidenceFromRecord(record: PartitionRecord): Evidence {
  const { epoch, configuration, voters, previousVoters, established, leader } = record;
  return { epoch, configuration, voters, previousVoters, established, led: leader !== null };
}

/** Returns the reports of the partition's healthy replicas on attached nodes, keyed by replica id. */
function reportsOf(context: Context, partition: number): Map<string, ReplicaReport> {
  const found = new Map<string, ReplicaReport>();
  for (const node of context.nodes.attached()) {
    for (const report of node.reports.get(partition)?.values() ?? []) {
      if (context.nodes.health(partition, { id: report.replica, node: node.id }) !== 'healthy') continue;
      found.set(report.replica, report);
    }
  }
  return found;
}

/** The voter sets and configuration number of a rebuilt record, taken from the highest-epoch evidence. */
type RebuiltSets = Pick<Evidence, 'voters' | 'previousVoters' | 'configuration'>;

function silentReplicas(set: readonly Replica[], reports: ReadonlyMap<string, ReplicaReport>): Replica[] {
  return set.filter((replica) => !reports.has(replica.id));
}

/** Returns a key that is equal for evidence with the same configuration number and voters. */
function groupKey({ configuration, voters }: Evidence): string {
  const ids = voters.map((replica) => replica.id).sort();
  return `${configuration}:${ids.join(',')}`;
}

/**
 * Returns whether every voter set in `others` equals the voters or previous voters of `one`. If so, sealing
 * the two sets of `one` covers them all.
 */
function covers(one: Evidence, others: readonly Evidence[]): boolean {
  const sets = others
    .flatMap((other) => [other.voters, other.previousVoters])
    .filter((set) => set.length > 0);
  return sets.every((set) => sameSet(set, one.voters) || sameSet(set, one.previousVoters));
}

/**
 * Selects the valid part of the evidence at the highest epoch. A rolled-back store may have reserved that
 * epoch twice with different voter sets. Evidence of a leader takes priority, then sets that cover all
 * others. Failing that, all replicas that are not lost must report, and until then the result is a message
 * that lists their nodes.
 */
function resolveEvidence(
  highest: readonly Evidence[],
  awaitedReplicas: (set: readonly Replica[]) => Replica[],
): Evidence[] | string {
  const group = (key: string): Evidence[] => highest.filter((evidence) => groupKey(evidence) === key);
  if (new Set(highest.map(groupKey)).size === 1) return [...highest];
  const led = new Set(highest.filter((evidence) => evidence.led).map(groupKey));
  if (led.size === 1) return group([...led][0]!);
  const covering = highest.find((evidence) => covers(evidence, highest));
  if (covering !== undefined) return group(groupKey(covering));
  const missing = awaitedReplicas(
    highest.flatMap((evidence) => [...evidence.voters, ...evidence.previousVoters]),
  );
  if (missing.length > 0) {
    const nodes = new Set(missing.map((replica) => replica.node));
    return `promises of one epoch disagree; waiting for ${[...nodes].join(', ')}`;
  }
  const last = highest.reduce((best, one) => (one.configuration > best.configuration ? one : best));
  return group(groupKey(last));
}

function findVoterSets(
  evidence: readonly Evidence[],
  reports: ReadonlyMap<string, ReplicaReport>,
  isLost: (replica: Replica) => boolean,
): RebuiltSets | string {
  const known = evidence.filter(({ voters }) => voters.length > 0);
  if (known.length === 0) return 'no node has reported this partition';
  const epoch = Math.max(...known.map((one) => one.epoch));
  const resolved = resolveEvidence(
    known.filter((one) => one.epoch === epoch),
    (set) => silentReplicas(set, reports).filter((replica) => !isLost(replica)),
  );
  if (typeof resolved === 'string') return resolved;
  const { voters, configuration } = resolved[0]!;
  const established =
    resolved.some((one) => one.established) ||
    isHeldByQuorum({ epoch, configuration, voters }, ({ id }) => reports.get(id));
  // A promise that was raised by an Append does not include the previous voters, but one made for a Seal
  // does.
  const paired = resolved.find((one) => one.previousVoters.length > 0);
  const previousVoters = established ? [] : (paired?.previousVoters ?? []);
  for (const [name, set] of quorumSets(voters, previousVoters)) {
    const silent = silentReplicas(set, reports);
    const have = set.length - silent.length;
    if (have >= quorumSize(set.length)) continue;
    const nodes = silent.map((replica) => replica.node).join(', ');
    const isQuorumPossible =
      have + silent.filter((replica) => !isLost(replica)).length >= quorumSize(set.length);
    const action = isQuorumPossible
      ? 'start them, or restore the network connection to them'
      : 'too many of their replicas are lost: restore a newer backup of the topology store';
    return `${have} of ${quorumSize(set.length)} ${name} have reported; waiting for ${nodes}; ${action}`;
  }
  return { voters, previousVoters, configuration };
}

/**
 * Performs one rebuild step for a fenced partition: writes the rebuilt record once enough replicas have
 * reported, and otherwise records what is missing.
 */
export function stepRebuild(context: Context, state: PartitionState, now: number): void {
  const { partition } = state;
  const reports = reportsOf(context, partition);
  const records =
    state.record === null ? state.unverifiedRecords : [...state.unverifiedRecords, state.record];
  const evidence = [...[...reports.values()].map(evidenceFromReport), ...records.map(evidenceFromRecord)];
  const result = findVoterSets(
    evidence,
    reports,
    (replica) => context.nodes.health(partition, replica) === 'lost',
  );
  if (typeof result === 'string') {
    state.unavailableReason = `fenced until rebuilt: ${result}`;
    state.fenced ??= { since: now, loggedReason: '' };
    if (now - state.fenced.since < LOG_AFTER_MS || state.fenced.loggedReason === result) return;
    state.fenced.loggedReason = result;
    return emit(context, 'error', 'partition_fenced', { partition, reason: result });
  }
  state.fenced = null;
  const epoch = Math.max(state.highestPromise, ...evidence.map((one) => one.epoch)) + 1;
  const revisions = records.map((record) => record.revision);
  const next: PartitionRecord = {
    partition,
    revision: Math.max(context.store.revisionOf(`partition/${partition}`), ...revisions) + REVISION_JUMP,
    epoch,
    reservationId: context.random.id(),
    configuration: result.configuration,
    voters: result.voters,
    previousVoters: result.previousVoters,
    led: true,
    learners: [],
    leader: null,
    established: false,
  };
  checkRebuilt(state.record, next);
  const { configuration } = next;
  emit(context, 'warn', 'record_rebuilt', { partition, epoch, configuration, heard: reports.size });
  context.store.write([{ key: `partition/${partition}`, revision: next.revision, value: next }]);
}
