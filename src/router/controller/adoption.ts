/**
 * Updates the in-memory state of partitions from records that the topology store has confirmed, whichever
 * controller wrote them. Also collects the promised epochs and cached records that nodes report when they
 * attach. Resets the state of a failover attempt when its epoch is over.
 * INVARIANT: only a record that the store has confirmed becomes a partition's record. Records that the store
 * held in the past are kept separately, and serve only to detect and repair a store that has lost writes.
 */
import { laterAccess, type PartitionRecord, type Topology } from '../../common/topology.ts';
import { contradicts } from './formation/index.ts';
import { finishChange } from './leaders/index.ts';
import {
  type Context,
  emit,
  type NodeState,
  type PartitionState,
  recordPromise,
  sameLeader,
  sameRecord,
  updateLeaderCount,
} from './state/index.ts';

/**
 * Collects a node's promised epochs, and any records in its cached topology that contradict the stored ones.
 */
export function observeNode(context: Context, node: NodeState): void {
  for (const [partition, reports] of node.reports) {
    const state = context.partitions.get(partition);
    if (state === undefined) continue;
    for (const report of reports.values()) recordPromise(state, report.promiseEpoch);
  }
  observeTopology(context, node.knownTopology);
}

/**
 * Collects the records and the access policy from a node's or router's cached topology where they are newer
 * than, or conflict with, those in the store.
 */
export function observeTopology(context: Context, known: Topology | null): void {
  if (known?.clusterId !== context.store.cluster()!.clusterId) return;
  // Keep the newer access policy, so that restoring the topology store from a backup does not restore revoked
  // permissions.
  context.pending.access = laterAccess(context.pending.access, known.access);
  for (const record of known.records) {
    const state = context.partitions.get(record.partition);
    if (state !== undefined) observeRecord(state, record);
    collectLostIncarnations(context, record);
  }
}

function collectLostIncarnations(context: Context, { jump }: PartitionRecord): void {
  for (const incarnation of jump?.lostIncarnations ?? []) context.lostIncarnations.add(incarnation);
}

function observeRecord(state: PartitionState, record: PartitionRecord): void {
  if (state.record !== null && !contradicts(record, state.record)) return;
  state.unverifiedRecords.push(record);
  state.verifiedRevision = 0;
}

/** Updates a partition's state from a record that the store has confirmed, whichever controller wrote it. */
export function adoptRecord(
  context: Context,
  state: PartitionState,
  record: PartitionRecord | null,
  now: number,
): void {
  const old = state.record;
  if (old !== null && record !== null && sameRecord(old, record)) return;
  state.record = record;
  context.dirtyRecords.add(state.partition);
  if (old !== null && (record === null || record.revision < old.revision)) {
    emit(context, 'error', 'store_went_back', { partition: state.partition, epoch: old.epoch });
    state.unverifiedRecords.push(old);
    state.verifiedRevision = 0;
  }
  state.rebuilding = record === null;
  state.loadedLeaderless = false;
  // The record that was loaded at startup has now been overwritten. Whichever controller wrote the new record
  // has already compared the old one with the epochs that the replicas promised.
  state.needsQuorumCheck = false;
  if (record === null) return;
  collectLostIncarnations(context, record);
  state.unverifiedRecords = state.unverifiedRecords.filter((other) => contradicts(other, record));
  for (const replica of [...record.voters, ...record.previousVoters]) {
    context.nodes.watch(now, replica.node);
  }
  adoptEpoch(context, state, old, record, now);
  updateLeaderCount(context, state, record.leader?.node ?? null);
}

function adoptEpoch(
  context: Context,
  state: PartitionState,
  old: PartitionRecord | null,
  record: PartitionRecord,
  now: number,
): void {
  if (old === null || old.configuration !== record.configuration) {
    state.configurationSince = now;
    context.moves.configurationChanges += 1;
  }
  if (old === null || old.epoch !== record.epoch || old.reservationId !== record.reservationId) {
    if (old?.leader) state.lastLeader = old.leader;
    state.recordSince = now;
    state.sealReplies.clear();
    state.sealsSent.clear();
    state.quorumAt = null;
    state.pausedSince = null;
    const { change } = state;
    const isPlanned = change !== null && change.reservationId === record.reservationId;
    state.handoverAt = isPlanned ? now : null;
    if (isPlanned) change.reservedAt = now;
    else finishChange(context, state, now);
  }
  if (record.leader !== null && !sameLeader(old?.leader ?? null, record.leader)) {
    state.recordSince = now;
    finishChange(context, state, now);
  }
  if (record.established) {
    state.failures = 0;
    state.unavailableReason = '';
  }
}
