/**
 * What happens when a leader dies: reserve a new epoch, seal the replicas, choose the one with the highest log, confirm it.
 * Committed writes survive it; those acknowledged at `leader` may not. Unanswered ones are sent again by src/client/engine/runner.ts.
 * What to do next follows from the confirmed record; only the Seal answers and the clocks are remembered here, so a controller
 * can stop and another take over at any point. A planned change ends here too: a failover that needs the old leader's answer.
 * INVARIANT: Seals are sent only for a reservation that the store has confirmed; a leader is recorded only after a quorum
 * of each set has sealed it, and it is the one with the highest last (epoch, index) of all the answers that count.
 * Of two voters of which one is lost, the other stands for that quorum (`two-voters.ts`).
 * Source: docs/internals/protocol.md, "Failover"; the state diagram is in docs/internals/controller.md.
 */
import { type PartitionRecord, quorumSize, type Replica } from '../../../common/topology.ts';
import type { ReplicaReport, SealReply } from '../../../wire/protocol/index.ts';
import {
  backoff,
  type Context,
  confirmEstablished,
  emit,
  hasReplica,
  isAdmitted,
  isResendDue,
  neverLed,
  type PartitionState,
  quorumSets,
  recordPromise,
  recordSend,
  replicasToSeal,
  reserve,
  sameSet,
  updateLeaderCount,
  withLeader,
  writeRecord,
} from '../state/index.ts';
import { isInLeaderZone } from './leader-zone.ts';
import { hasLostOneOfTwo, leadsAlone } from './two-voters.ts';

/** Answers to Seals, by replica id. */
type Replies = ReadonlyMap<string, SealReply>;

/** Reserves the next epoch, above the record's and every promise heard of. `voters` default to the present ones. */
export function reserveEpoch(
  context: Context,
  state: PartitionState,
  reason: string,
  voters?: readonly Replica[],
): void {
  const record = state.record!;
  const reservationId = context.random.id();
  const epoch = Math.max(record.epoch, state.highestPromise) + 1;
  if (record.leader !== null && !record.established) state.failures += 1;
  if (state.change !== null) state.change.reservationId = reservationId;
  const next = reserve(record, { epoch, reservationId, voters });
  const fields = { partition: state.partition, epoch, reason, configuration: next.configuration };
  emit(context, state.change === null ? 'warn' : 'info', 'epoch_reserving', fields);
  if (state.change === null) state.unavailableReason = reason;
  writeRecord(context, state, next);
}

/** Returns why the recorded leader cannot go on in its epoch, or the empty text. */
export function leaderProblem(context: Context, state: PartitionState, now: number): string {
  const record = state.record!;
  const leader = record.leader!;
  const { alive, reason } = context.nodes.verdict(leader.node);
  if (!alive) return `leader's node ${leader.node} is dead: ${reason}`;
  const { attached, boot } = context.nodes.get(leader.node) ?? {};
  if (!attached) return '';
  if (boot !== leader.boot)
    return `leader's node ${leader.node} restarted (boot ${boot}, was ${leader.boot})`;
  const health = context.nodes.health(state.partition, { id: leader.replica, node: leader.node });
  if (health === 'lost') return `leader's replica on ${leader.node} is lost`;
  const report = context.nodes.reportOf(state.partition, leader);
  if (report?.ledEpoch !== record.epoch) {
    const timeoutMs = backoff(context.options.leadTimeoutMs, context.options.establishMsMax, state.failures);
    return now - state.recordSince < timeoutMs ? '' : `${leader.node} does not lead after ${timeoutMs} ms`;
  }
  if (report.established) return '';
  // Another epoch would only begin the copy to its learner anew.
  if (leadsAlone(context, record)) return '';
  const { establishMs, establishMsMax } = context.options;
  const timeoutMs = backoff(establishMs, establishMsMax, state.failures);
  return now - state.recordSince < timeoutMs
    ? ''
    : `${leader.node} has committed nothing after ${timeoutMs} ms`;
}

/** Fails an established or recorded leader over. A pair of sets that could not be established in time is reverted. */
export function failOver(context: Context, state: PartitionState, now: number, reason: string): void {
  const record = state.record!;
  emit(context, 'warn', 'failover_started', { partition: state.partition, epoch: record.epoch, reason });
  context.stableSince = now;
  // Nobody was asked to pause yet: nothing obliges the change to go on.
  if (state.change !== null && state.change.lastPrepare === undefined && state.change.reservationId === '')
    state.change = null;
  const isOverdue = now - state.configurationSince >= context.options.reconfigureMs;
  const isRevertFutile = hasLostOneOfTwo(context, state.partition, record.previousVoters);
  if (record.previousVoters.length > 0 && isOverdue && !isRevertFutile) revertReconfiguration(context, state);
  else reserveEpoch(context, state, reason);
}

function revertReconfiguration(context: Context, state: PartitionState): void {
  const { partition, epoch, configuration, led, previousVoters } = state.record!;
  emit(context, 'warn', 'reconfiguration_reverted', { partition, epoch, configuration, led });
  if (state.change === null) state.changeFailures += 1;
  reserveEpoch(context, state, 'reconfiguration not established in time', previousVoters);
}

/** Records that the leader has committed an entry of its epoch, once it says so. Returns whether it did. */
export function confirmWhenEstablished(context: Context, state: PartitionState): boolean {
  const record = state.record!;
  const report = context.nodes.reportOf(state.partition, record.leader!);
  if (report?.ledEpoch !== record.epoch || !report.established) return false;
  writeRecord(context, state, confirmEstablished(record));
  return true;
}

/**
 * Whether a quorum of the voters of an epoch holds an entry of it, fsynced. With it they hold everything that its leader took
 * over, from the previous voters too, and none of them has heard of a later epoch. `reportOf`: what a healthy replica reports.
 */
export function isHeldByQuorum(
  { epoch, configuration, voters }: Pick<PartitionRecord, 'epoch' | 'configuration' | 'voters'>,
  reportOf: (replica: Replica) => ReplicaReport | undefined,
): boolean {
  const holders = voters.filter((replica) => {
    const report = reportOf(replica);
    return (
      report?.durableEpoch === epoch &&
      report.promiseEpoch === epoch &&
      report.configuration === configuration &&
      sameSet(report.voters, voters)
    );
  });
  return holders.length >= quorumSize(voters.length);
}

/**
 * Takes leave of the previous voters before a failover, where those that follow hold an entry of the epoch though no leader
 * has told so. The previous voters may have dropped their replicas by a record that a restored store has forgotten.
 */
export function confirmIfQuorumHolds(context: Context, state: PartitionState): boolean {
  const record = state.record!;
  if (record.leader === null || record.previousVoters.length === 0) return false;
  const held = isHeldByQuorum(record, (replica) =>
    context.nodes.health(state.partition, replica) === 'healthy'
      ? context.nodes.reportOf(state.partition, replica)
      : undefined,
  );
  if (held) writeRecord(context, state, confirmEstablished(record));
  return held;
}

/** One step of an epoch that has no leader yet: seal, wait for quorums and grace, choose the leader. */
export function stepSealing(context: Context, state: PartitionState, now: number): void {
  const record = state.record!;
  if (record.epoch === 0 || (neverLed(record) && replaceLostInitialVoters(context, record) !== null)) {
    const reason = record.epoch === 0 ? 'new partition' : 'a voter was lost before the first leader';
    return reserveEpoch(context, state, reason, replaceLostInitialVoters(context, record) ?? record.voters);
  }
  if (state.loadedLeaderless) {
    // Joining is for duelling controllers. Found at the start, the reservation may be all that a restored store
    // remembers of an epoch that had a leader, and equal epochs are answered again by replicas without its entries.
    reserveEpoch(context, state, 'reservation found at the start');
    return;
  }
  sendSeals(context, state, now);
  const replies = countedReplies(context, state);
  const missing = missingQuorum(context, record, replies);
  if (missing !== '') {
    state.quorumAt = null;
    state.unavailableReason = missing;
    if (shouldRevertVoters(context, state, now, replies)) revertReconfiguration(context, state);
    return;
  }
  state.quorumAt ??= now;
  if (awaitsOthers(context, state, now, replies) || awaitsOldLeader(context, state, now, replies)) return;
  chooseLeader(context, state, replies);
}

/** While nothing was ever led, lost voters are simply made anew on the same nodes; null when none is lost. */
function replaceLostInitialVoters(context: Context, record: PartitionRecord): Replica[] | null {
  let lost = false;
  const voters = record.voters.map((replica) => {
    if (context.nodes.health(record.partition, replica) !== 'lost') return replica;
    lost = true;
    return context.nodes.allocateReplica(replica.node, context.random);
  });
  return lost ? voters : null;
}

function sendSeals(context: Context, state: PartitionState, now: number): void {
  const { partition, epoch, reservationId, configuration, voters, previousVoters } = state.record!;
  for (const replica of replicasToSeal(state.record!)) {
    const node = context.nodes.get(replica.node);
    if (node === undefined || !node.attached) continue;
    // It would not answer.
    if (!isAdmitted(context.store.node(node.id), node)) continue;
    const reply = state.sealReplies.get(replica.id);
    // A promise of an earlier process run holds, but its boot id could not lead: ask again.
    if (reply !== undefined && reply.boot === node.boot) continue;
    const sent = state.sealsSent.get(replica.id);
    if (!isResendDue(sent, now, node.stream)) continue;
    state.sealsSent.set(replica.id, recordSend(context, sent, now, node.stream));
    const seal = {
      partition,
      replica: replica.id,
      epoch,
      reservationId,
      configuration,
      voters,
      previousVoters,
    };
    context.outbox.seals.push({ node: replica.node, seal });
  }
}

/** The answers that count: of replicas whose node is not known dead and runs as it did when it answered. */
function countedReplies(context: Context, state: PartitionState): Map<string, SealReply> {
  const counted = new Map<string, SealReply>();
  for (const replica of replicasToSeal(state.record!)) {
    const reply = state.sealReplies.get(replica.id);
    if (reply === undefined || !context.nodes.isAlive(replica.node)) continue;
    const node = context.nodes.get(replica.node);
    if (node?.attached === true && node.boot !== reply.boot) continue;
    if (context.nodes.health(state.partition, replica) === 'lost') continue;
    counted.set(replica.id, reply);
  }
  return counted;
}

/** Returns which quorum is missing, or the empty text. */
function missingQuorum(context: Context, record: PartitionRecord, replies: Replies): string {
  for (const [name, set] of quorumSets(record.voters, record.previousVoters)) {
    const have = set.filter((replica) => replies.has(replica.id)).length;
    if (have >= quorumSize(set.length)) continue;
    // Voters that were never led are given up instead: with a leader they would have to be kept.
    const mustBeKept = record.led || name !== 'voters';
    if (have === 1 && mustBeKept && hasLostOneOfTwo(context, record.partition, set)) continue;
    const silent = set.filter((replica) => !replies.has(replica.id)).map((replica) => replica.node);
    return `${have} of ${quorumSize(set.length)} ${name} answered; silent: ${silent.join(', ')}`;
  }
  return '';
}

/** Whether new voters that never led are to be given up because they do not answer in time. */
function shouldRevertVoters(context: Context, state: PartitionState, now: number, replies: Replies): boolean {
  const { led, previousVoters, voters } = state.record!;
  if (led || previousVoters.length === 0) return false;
  if (now - state.configurationSince < context.options.reconfigureMs) return false;
  return voters.filter((replica) => replies.has(replica.id)).length < quorumSize(voters.length);
}

/** The grace of G3: replicas that may still answer are waited for, briefly. */
function awaitsOthers(context: Context, state: PartitionState, now: number, replies: Replies): boolean {
  if (now - state.quorumAt! >= context.options.sealGraceMs) return false;
  return replicasToSeal(state.record!).some(
    (replica) =>
      !replies.has(replica.id) &&
      context.nodes.isAlive(replica.node) &&
      context.nodes.health(state.partition, replica) !== 'lost',
  );
}

/** A planned change needs the old leader's answer; without it, it goes on as an unplanned failover that says so. */
function awaitsOldLeader(context: Context, state: PartitionState, now: number, replies: Replies): boolean {
  const change = state.change;
  if (change === null || change.unplanned || replies.has(change.leader.replica)) return false;
  const since = change.reservedAt ?? now;
  const isWithinTimeout = now - since < context.options.requiredSealMs;
  if (isWithinTimeout && context.nodes.isAlive(change.leader.node)) return true;
  change.unplanned = true;
  emit(context, 'error', 'planned_change_became_unplanned', {
    partition: state.partition,
    epoch: state.record!.epoch,
    node: change.leader.node,
    reason: change.reason,
  });
  return false;
}

/** The highest last (epoch, index) wins; ties go to the leader zone, and to whoever makes for the better balance. */
function chooseLeader(context: Context, state: PartitionState, replies: Replies): void {
  const record = state.record!;
  let best: { replica: Replica; reply: SealReply } | null = null;
  for (const replica of replicasToSeal(record)) {
    const reply = replies.get(replica.id);
    if (reply === undefined) continue;
    const order = best === null ? 1 : compareLogs(reply, best.reply);
    if (order > 0 || (order === 0 && winsTie(context, state, replica, best!.replica)))
      best = { replica, reply };
  }
  const { replica, reply } = best!;
  if (context.nodes.live(replica.node) === null) {
    // It has just gone: it comes back, or the detector's verdict takes its answer out of the count.
    state.unavailableReason = `winner's node ${replica.node} is not connected`;
    return;
  }
  emit(context, 'info', 'leader_chosen', {
    partition: state.partition,
    epoch: record.epoch,
    node: replica.node,
    lastEpoch: reply.lastEpoch,
    lastIndex: reply.lastIndex,
    answers: replies.size,
  });
  updateLeaderCount(context, state, replica.node);
  const leader = { replica: replica.id, node: replica.node, boot: reply.boot };
  writeRecord(context, state, withLeader(record, leader));
}

function compareLogs(a: SealReply, b: SealReply): number {
  return a.lastEpoch - b.lastEpoch || a.lastIndex - b.lastIndex;
}

/** Whether `a` is the better leader than `b` when their logs are level. */
function winsTie(context: Context, state: PartitionState, a: Replica, b: Replica): boolean {
  const rankA = rank(context, state, a);
  const rankB = rank(context, state, b);
  for (const [index, value] of rankA.entries()) {
    if (value !== rankB[index]!) return value < rankB[index]!;
  }
  return a.id < b.id;
}

/** Smaller is better, first difference decides. */
function rank(context: Context, state: PartitionState, replica: Replica): number[] {
  const record = state.record!;
  const penaltyUnless = (condition: boolean): number => (condition ? 0 : 1);
  const first = record.configuration === 1 && state.lastLeader === null;
  return [
    penaltyUnless(hasReplica(record.voters, replica.id)),
    penaltyUnless(context.nodes.live(replica.node) !== null),
    penaltyUnless(!context.nodes.isDraining(replica.node)),
    penaltyUnless(state.change?.preferred === replica.id),
    penaltyUnless(isInLeaderZone(context, replica.node)),
    penaltyUnless(state.lastLeader?.replica === replica.id),
    penaltyUnless(first && record.voters[0]!.id === replica.id),
    context.leaderCounts.get(replica.node) ?? 0,
  ];
}

/** Takes an answer to a Seal. A refusal is remembered; `partition-steps.ts` then asks the store what is true. */
export function onSealReply(context: Context, state: PartitionState, node: string, reply: SealReply): void {
  const record = state.record;
  if (!reply.accepted) recordPromise(state, reply.promiseEpoch);
  if (record === null || record.leader !== null) return;
  if (reply.epoch !== record.epoch || reply.reservationId !== record.reservationId) return;
  const replica = replicasToSeal(record).find((candidate) => candidate.id === reply.replica);
  if (replica === undefined || replica.node !== node) return;
  if (reply.accepted) {
    state.sealReplies.set(replica.id, reply);
    return;
  }
  state.verifiedRevision = 0;
  state.refusedReservation = `${reply.epoch}/${reply.reservationId}`;
  const { epoch, promiseEpoch } = reply;
  emit(context, 'warn', 'seal_refused', { partition: state.partition, node, epoch, promiseEpoch });
}
