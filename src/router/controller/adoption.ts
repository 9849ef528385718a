/**
 * Taking over what is confirmed: records from the store (ours or another controller's), and what nodes carry with them.
 * Resets what is remembered about an attempt when its epoch is over.
 * INVARIANT: only what the store has confirmed becomes a partition's record; what it once held is kept as hearsay.
 */
import { laterAccess, type PartitionRecord, type Topology } from '../../common/topology.ts';
import { contradicts } from './formation/index.ts';
import { finishChange } from './leaders/index.ts';
import {
  type Context,
  countLeader,
  emit,
  hearPromise,
  type NodeState,
  type PartitionState,
  sameLeader,
  sameRecord,
} from './state/index.ts';

/** Collects promises, and records that the node was once pushed and that say more than ours. */
export function hearNode(context: Context, node: NodeState): void {
  for (const [partition, reports] of node.reports) {
    const state = context.partitions.get(partition);
    if (state === undefined) continue;
    for (const report of reports.values()) hearPromise(state, report.promiseEpoch);
  }
  hearTopology(context, node.knownTopology);
}

/** Collects what a node or a router was once pushed, and says more than the store. */
export function hearTopology(context: Context, known: Topology | null): void {
  if (known?.clusterId !== context.store.cluster()!.clusterId) return;
  // A store that was put back must not bring revoked rights back with it.
  context.pending.access = laterAccess(context.pending.access, known.access);
  for (const record of known.records) {
    const state = context.partitions.get(record.partition);
    if (state !== undefined) hearRecord(state, record);
  }
}

function hearRecord(state: PartitionState, record: PartitionRecord): void {
  if (state.record !== null && !contradicts(record, state.record)) return;
  state.hearsay.push(record);
  state.verifiedRevision = 0;
}

/** The store has confirmed a record, ours or another controller's: go on from it. */
export function adopt(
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
    state.hearsay.push(old);
    state.verifiedRevision = 0;
  }
  state.rebuilding = record === null;
  state.foundLeaderless = false;
  // Whoever wrote over it has compared it.
  state.found = false;
  if (record === null) return;
  state.hearsay = state.hearsay.filter((other) => contradicts(other, record));
  for (const replica of [...record.voters, ...record.previousVoters]) {
    context.nodes.expect(now, replica.node);
  }
  adoptEpoch(context, state, old, record, now);
  countLeader(context, state, record.leader?.node ?? null);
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
    context.moves.configurations += 1;
  }
  if (old === null || old.epoch !== record.epoch || old.reservationId !== record.reservationId) {
    if (old?.leader) state.lastLeader = old.leader;
    state.recordSince = now;
    state.replies.clear();
    state.sealed.clear();
    state.quorumAt = null;
    state.pausedSince = null;
    const { change } = state;
    if (change !== null && change.reservationId === record.reservationId) change.reservedAt = now;
    else finishChange(context, state, now);
  }
  if (record.leader !== null && !sameLeader(old?.leader ?? null, record.leader)) {
    state.recordSince = now;
    finishChange(context, state, now);
  }
  if (record.established) {
    state.failures = 0;
    state.unavailable = '';
  }
}
