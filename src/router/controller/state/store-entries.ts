/** What the topology store holds: the record of the cluster with its plan of moves, and one of each node and partition. */
import type {
  AckDefaults,
  MoveSettings,
  NodeRecord,
  PartitionRecord,
  StoredAccess,
} from '../../../common/topology.ts';

/** The record under the key `cluster`, written last when the cluster is formed; later only its configuration changes. */
export interface ClusterRecord {
  readonly clusterId: string;
  readonly partitions: number;
  /** Voters that each partition is to have; at first as many as there were nodes for. */
  readonly replicationFactor: number;
  /** None, as in records of earlier versions: `ACK_DEFAULTS`. */
  readonly acks?: AckDefaults | null;
  /** None, as in records of earlier versions: `MOVE_SETTINGS`. */
  readonly moves?: MoveSettings | null;
  /** The last plan of moves; none: there was none yet. A field, since earlier versions start on no store with a key they do not know. */
  readonly rebalance?: MovePlan | null;
  /** None: `FIRST_POLICY`. */
  readonly access?: StoredAccess;
  /** See protocol-gate.ts. None, as in records of earlier versions: `UNGATED_PROTOCOL`. */
  readonly protocolGate?: number;
}

/** One voter changes its node; without `from` one is added, without `to` one is given up. */
export interface VoterMove {
  readonly partition: number;
  readonly from: string | null;
  readonly to: string | null;
}

/** What moves of replicas are to lead to: `replicationFactor` voters of each partition on these nodes, by `placement-rule.ts`. */
export interface Goal {
  readonly replicationFactor: number;
  /** Sorted by id. */
  readonly nodes: readonly { readonly id: string; readonly zone: string }[];
}

/**
 * The last plan of moves, a field of the cluster's record. How far it is, the partitions' records tell, so that any controller can go on
 * with it.
 */
export interface MovePlan {
  readonly id: string;
  /** `aborting`: nothing is begun any more, what is under way ends or is taken back. */
  readonly state: 'running' | 'aborting' | 'done' | 'aborted';
  /** Why it was made, for people. */
  readonly reason: string;
  readonly goal: Goal;
  /** In this order, as far as they are of one partition. */
  readonly moves: readonly VoterMove[];
}

/** Keys of the topology store: `cluster`, `node/<id>`, `partition/<n>`. */
export type StoreKey = 'cluster' | `node/${string}` | `partition/${number}`;

/** One key of the store. `revision` grows with every write of the key, from 1; a partition record carries its own. */
export type StoreEntry =
  | { readonly key: 'cluster'; readonly revision: number; readonly value: ClusterRecord }
  | { readonly key: `node/${string}`; readonly revision: number; readonly value: NodeRecord }
  | { readonly key: `partition/${number}`; readonly revision: number; readonly value: PartitionRecord };

/** One compare-and-swap: write `entry` (with its new revision) if the key is at `expectedRevision`; 0: absent. */
export interface StoreChange {
  readonly expectedRevision: number;
  readonly entry: StoreEntry;
}

/** Whether a node is to have replicas. */
export function isMember({ membership }: NodeRecord): boolean {
  return (membership ?? 'NODE_MEMBER') === 'NODE_MEMBER';
}

/** Whether a record is only what is left of a node that was forgotten: entries of the store are never deleted. */
export function isGone(record: Pick<NodeRecord, 'membership'> | null): boolean {
  return record?.membership === 'NODE_GONE';
}
