/**
 * What a client knows of its cluster. Every client: its id, its number of partitions and its longest value, from the first welcome or topology.
 * A direct one also who leads each partition and where the nodes are, from pushes and from the hints of nodes that refused. Pure.
 * INVARIANT: id and number of partitions never change once known: keys would be looked for in the wrong partition.
 * INVARIANT: per partition, a record is replaced only by one of a higher epoch, or of the same epoch and a
 * higher revision; a hint counts only while its epoch is not below the record's.
 */

import { RingkeepError } from '../../common/errors.ts';
import { VALUE_BYTES_CEILING } from '../../common/limits.ts';
import {
  applyNodeRecord,
  type NodeRecord,
  type PartitionRecord,
  quorumSize,
  type Topology,
} from '../../common/topology.ts';

/** Facts of one cluster; only `meet` writes them. */
export class ClusterInfo {
  /** Empty before it was met. */
  clusterId = '';
  /** 0 before it was met. */
  partitions = 0;
  /** Longest value in bytes that it takes, as far as is known. */
  valueBytesMax = VALUE_BYTES_CEILING;

  /**
   * Takes what somebody says of the cluster; `valueBytesMax` 0 says nothing. Returns null, or why it is not
   * usable: NOT_READY if it has no partitions yet, WRONG_CLUSTER if it is another than before.
   */
  observe(clusterId: string, partitions: number, valueBytesMax: number): RingkeepError | null {
    if (partitions === 0) return new RingkeepError('NOT_READY', 'the cluster has not been formed yet');
    const sameId = this.clusterId === '' || clusterId === '' || clusterId === this.clusterId;
    if (!sameId || (this.partitions !== 0 && partitions !== this.partitions)) {
      const known = `${this.clusterId} with ${this.partitions} partitions`;
      const text =
        `cluster ${clusterId} with ${partitions} partitions is not the cluster ` +
        `that this client first connected to, ${known}`;
      return new RingkeepError('WRONG_CLUSTER', text);
    }
    if (this.clusterId === '') this.clusterId = clusterId;
    this.partitions = partitions;
    if (valueBytesMax > 0) this.valueBytesMax = valueBytesMax;
    return null;
  }
}

/** A node to send to. */
export interface Target {
  readonly node: string;
  /** HOST:PORT for clients. */
  readonly address: string;
}

interface LeaderHint {
  readonly node: string;
  readonly epoch: number;
}

/** Partition leaders and node addresses. */
export class TopologyView {
  readonly #nodes = new Map<string, NodeRecord>();
  readonly #records = new Map<number, PartitionRecord>();
  readonly #hints = new Map<number, LeaderHint>();

  /** Client addresses of the routers, as they were told last. */
  routers: readonly string[] = [];

  /** Client addresses of all nodes, those alive first. */
  addresses(): string[] {
    const nodes = [...this.#nodes.values()].filter((node) => node.clientAddress !== '');
    const alive = nodes.filter((node) => node.alive);
    return [...alive, ...nodes.filter((node) => !node.alive)].map((node) => node.clientAddress);
  }

  /** Takes a pushed topology; returns the partitions whose leader may have changed. */
  apply(topology: Topology): number[] {
    if (topology.full) this.#nodes.clear();
    for (const node of topology.nodes) applyNodeRecord(this.#nodes, node);
    if (topology.routers?.length)
      this.routers = topology.routers.map(({ clientAddress }) => clientAddress).filter(Boolean);
    const changed: number[] = [];
    for (const record of topology.records) {
      const known = this.#records.get(record.partition);
      if (known !== undefined && !isNewer(record, known)) continue;
      this.#records.set(record.partition, record);
      const hint = this.#hints.get(record.partition);
      if (hint !== undefined && (hint.epoch < record.epoch || record.leader !== null)) {
        this.#hints.delete(record.partition);
      }
      changed.push(record.partition);
    }
    return changed;
  }

  /** Takes a refusing node's word for the leader of `epoch`, unless something newer is known. */
  addHint(partition: number, node: string, epoch: number): void {
    if (!this.#nodes.has(node)) return;
    const record = this.#records.get(partition);
    if (record !== undefined && (record.leader === null ? epoch < record.epoch : epoch <= record.epoch))
      return;
    const known = this.#hints.get(partition);
    if (known !== undefined && epoch <= known.epoch) return;
    this.#hints.set(partition, { node, epoch });
  }

  /** Returns where the leader of a partition is, or null while none is known. */
  leaderOf(partition: number): Target | null {
    const node = this.#hints.get(partition)?.node ?? this.#records.get(partition)?.leader?.node;
    return node === undefined ? null : this.targetOf(node);
  }

  /** Returns where a node is, or null if that is not known. */
  targetOf(node: string): Target | null {
    const record = this.#nodes.get(node);
    return record === undefined || record.clientAddress === ''
      ? null
      : { node, address: record.clientAddress };
  }

  /** Returns the client addresses of the nodes in a zone. */
  addressesIn(zone: string): string[] {
    return [...this.#nodes.values()].filter((node) => node.zone === zone).map((node) => node.clientAddress);
  }

  /** Returns where the voters of a partition are, those alive. */
  votersOf(partition: number): Target[] {
    const voters = this.#records.get(partition)?.voters ?? [];
    return voters.flatMap(({ node }) => (this.#nodes.get(node)?.alive ? (this.targetOf(node) ?? []) : []));
  }

  /** Says which voters of a partition without a leader are missing for a quorum; empty when none are, or it is led. */
  describeMissingQuorum(partition: number): string {
    const record = this.#records.get(partition);
    if (record === undefined || record.leader !== null) return '';
    const dead = record.voters.filter(({ node }) => this.#nodes.get(node)?.alive === false);
    const { length } = record.voters;
    if (length - dead.length >= quorumSize(length)) return '';
    const names = dead.map(({ node }) => node).join(', ');
    return `partition ${partition} has no leader: ${dead.length} of ${length} voters are down (${names})`;
  }
}

function isNewer(record: PartitionRecord, known: PartitionRecord): boolean {
  if (record.epoch !== known.epoch) return record.epoch > known.epoch;
  return record.revision > known.revision;
}
