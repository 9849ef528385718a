/**
 * What becomes of the replicas that damage has hit, before a node runs: one that has others is given up, and the controller replaces
 * it; a partition's only one is salvaged.
 */
import { parseReplicaId } from '../../common/replica-id.ts';
import type { PartitionRecord, Topology } from '../../common/topology.ts';
import {
  dedupLimits,
  GENERATIONS_PER_BOOT,
  generationOf,
  initialMeta,
  type NodeCoreOptions,
  storeRange,
  UnknownEntryError,
} from '../core/index.ts';
import { type NodeStore, type RowRange, rangesOverlap } from '../store/index.ts';
import type { OpenedWal, RecoveredReplica, ReplicaMeta, WalAppend } from '../wal/index.ts';
import { hasCompleteLog, rebuild, salvage, storedIndex } from './salvage.ts';

/** What may become of a replica, as people are told. */
export const OUTCOME_MESSAGES = {
  replaced: 'replicas are discarded and rebuilt from the other replicas',
  rebuilt: 'replicas are rebuilt from the WAL, no key is lost',
  whole: 'replicas are recovered from the store, no key is lost',
  lost: 'keys are lost and requests for them are rejected: see `ringkeep damage`',
} as const;

/** What is to become of one. */
export interface DamageDecision {
  readonly replica: RecoveredReplica;
  readonly outcome: keyof typeof OUTCOME_MESSAGES;
  /** For the WAL, once the store is synced. */
  readonly records: readonly WalAppend[];
}

/** What a start has found. */
export interface RecoveryContext {
  readonly options: NodeCoreOptions;
  readonly store: NodeStore;
  readonly lost: readonly RowRange[];
  readonly opened: OpenedWal;
  readonly topology: Topology | null;
}

/** Tells whether rows of a replica lie in one of the ranges. */
export function hasLostRows({ partition, meta }: RecoveredReplica, lost: readonly RowRange[]): boolean {
  return lost.some((rows) => rangesOverlap(rows, storeRange(partition, meta.generation)));
}

/** Tells whether no other replica may hold what this one has acknowledged, by its promise or a record that is not older. */
export function isSoleVoter(meta: ReplicaMeta, record: PartitionRecord | undefined): boolean {
  const { voters, previousVoters } =
    record !== undefined && record.epoch >= meta.promiseEpoch ? record : meta;
  return voters.length === 1 && voters[0]!.id === meta.replica && previousVoters.length === 0;
}

/** Only replicas whose very identity has gone with a part of the WAL: the topology still names them, and the store has their rows. */
async function findOrphanedReplicas({
  options,
  store,
  opened,
  topology,
}: RecoveryContext): Promise<RecoveredReplica[]> {
  const known = new Set(opened.replicas.map(({ partition }) => partition));
  const replicas: RecoveredReplica[] = [];
  for (const record of topology?.records ?? []) {
    const { partition, voters, configuration } = record;
    const ownVoter = voters.find(({ id }) => parseReplicaId(id)?.incarnation === options.incarnation);
    if (
      known.has(partition) ||
      ownVoter === undefined ||
      !record.led ||
      !isSoleVoter(initialMeta(ownVoter.id, 0), record)
    )
      continue;
    const range = { from: storeRange(partition, 0).from, to: storeRange(partition + 1, 0).from };
    const [last] = (await store.page({ ...range, reverse: true, bytesMax: 1 })).rows;
    const generation = last === undefined ? spareGeneration(options) : generationOf(last.key);
    const meta = { ...initialMeta(ownVoter.id, generation), voters, configuration };
    replicas.push({ partition, meta, firstIndex: 1, lastIndex: 0, epochs: [], damage: 'its log is missing' });
  }
  return replicas;
}

/** The one generation of this run that its core does not give out. */
function spareGeneration({ boot }: NodeCoreOptions): number {
  return boot * GENERATIONS_PER_BOOT;
}

function markForReplacement(replica: RecoveredReplica): DamageDecision {
  const { partition, meta } = replica;
  const record = { type: 'meta', partition, meta: { ...meta, damaged: true } } as const;
  return { replica, outcome: 'replaced', records: meta.damaged ? [] : [record] };
}

async function salvageReplica(
  replica: RecoveredReplica,
  { options, store, lost, opened }: RecoveryContext,
): Promise<DamageDecision> {
  const { partition } = replica;
  const damaged = {
    ...{ ...replica, store, lost, limits: dedupLimits(options) },
    endIndex: opened.ends.get(partition) ?? null,
    entries: (from: number) => opened.entries(partition, from),
  };
  if (hasCompleteLog(damaged) && !opened.broken.has(partition)) {
    const meta = await rebuild(damaged, spareGeneration(options));
    return { replica, outcome: 'rebuilt', records: [{ type: 'meta', partition, meta }] };
  }
  // Where the store has all that lies before a break of the log, the entries behind it are what it needs.
  const suffix = opened.rests.get(partition);
  const suffixFields =
    suffix !== undefined && storedIndex(store, replica) >= replica.lastIndex
      ? {
          firstIndex: suffix.firstIndex,
          lastIndex: suffix.lastIndex,
          epochs: suffix.epochs,
          entries: (from: number) => opened.suffixEntries(partition, from),
        }
      : {};
  const meta = await salvage({ ...damaged, ...suffixFields });
  // Only a log that begins anew ends its damage.
  const drop: WalAppend[] = opened.replicas.includes(replica) ? [{ type: 'drop', partition }] : [];
  return {
    replica,
    outcome: meta.lost ? 'lost' : 'whole',
    records: [...drop, { type: 'meta', partition, meta }],
  };
}

/** Decides of every damaged replica, and writes to the store what the only ones go on with. Rejects with DiskError. */
export async function resolveDamage(context: RecoveryContext): Promise<DamageDecision[]> {
  const { options, opened, lost, topology } = context;
  const decisions: DamageDecision[] = [];
  for (const replica of [...opened.replicas, ...(await findOrphanedReplicas(context))]) {
    const { partition, meta, damage } = replica;
    if (damage === null && !hasLostRows(replica, lost)) continue;
    const isOwn = parseReplicaId(meta.replica)?.incarnation === options.incarnation;
    const record = topology?.records.find((candidate) => candidate.partition === partition);
    try {
      decisions.push(
        isOwn && isSoleVoter(meta, record)
          ? await salvageReplica(replica, context)
          : markForReplacement(replica),
      );
    } catch (error) {
      // A later build has written it, and can go on with it.
      if (!(error instanceof UnknownEntryError)) throw error;
      decisions.push(markForReplacement(replica));
    }
  }
  return decisions;
}
