/** What the router has recorded, held against what is really so: who leads, and what the cluster has yet to come to by itself. */
import { type NodeRecord, type PartitionRecord, quorumSize, type Topology } from '../common/topology.ts';
import type { Leader, Salting } from '../node/core/index.ts';
import type { CoreRunner } from '../node/shell/index.ts';
import { type Network, ROUTER } from './network.ts';
import type { LocalNode } from './node.ts';

/** A partition that takes writes. */
export interface Led {
  readonly runner: CoreRunner;
  readonly leadership: Leader;
  readonly salting: Salting;
}

export class Overview {
  /** The node that was named last, by partition. */
  readonly leaders: string[] = [];
  readonly #records = new Map<number, PartitionRecord>();
  readonly #known = new Map<string, NodeRecord>();
  readonly #nodes: ReadonlyMap<string, LocalNode>;
  readonly #network: Network;

  constructor(nodes: ReadonlyMap<string, LocalNode>, network: Network) {
    this.#nodes = nodes;
    this.#network = network;
  }

  take(change: Topology): void {
    for (const node of change.nodes) this.#known.set(node.id, node);
    for (const record of change.records) {
      this.#records.set(record.partition, record);
      if (record.leader !== null) this.leaders[record.partition] = record.leader.node;
    }
  }

  /** The partitions whose leaders can commit. */
  led(): Led[] {
    return [...this.#records.values()].flatMap((record) => this.#ledOf(record) ?? []);
  }

  /** What is still to come, in words; null: nothing. */
  missing(): string | null {
    if (this.#records.size === 0) return 'the cluster is not formed';
    for (const [id, { runner }] of this.#nodes) {
      const known = this.#known.get(id);
      if (known?.membership === 'NODE_GONE') continue;
      if (!this.#reaches(ROUTER, id)) {
        if (known?.alive) return `the router does not miss ${id}`;
      } else if (!known?.alive || known.boot !== runner?.core.options.boot) return `${id} is not attached`;
    }
    const open = [...this.#records.values()].find(
      (record) => this.#ledOf(record) === null && this.#getsLeader(record),
    );
    return open === undefined ? null : `partition ${open.partition} has no leader`;
  }

  #runnerOf(id: string): CoreRunner | undefined {
    return this.#nodes.get(id)?.runner;
  }

  #reaches(from: string, id: string): boolean {
    return this.#runnerOf(id) !== undefined && this.#network.connects(from, id);
  }

  #writesFor(from: string, id: string): boolean {
    return this.#reaches(from, id) && !this.#runnerOf(id)!.core.diskFull;
  }

  #hasQuorum(from: string, { voters }: PartitionRecord): boolean {
    return voters.filter(({ node }) => this.#writesFor(from, node)).length >= quorumSize(voters.length);
  }

  #canCommit(id: string, record: PartitionRecord): boolean {
    return this.#writesFor(id, id) && this.#hasQuorum(id, record);
  }

  /** Not for certain where the router still hears of a leader that cannot commit. */
  #getsLeader(record: PartitionRecord): boolean {
    const id = record.leader?.node ?? '';
    return this.#hasQuorum(ROUTER, record) && (!this.#reaches(ROUTER, id) || this.#canCommit(id, record));
  }

  #ledOf(record: PartitionRecord): Led | null {
    const { leader, established, partition, epoch } = record;
    if (leader === null || !established || !this.#canCommit(leader.node, record)) return null;
    const runner = this.#runnerOf(leader.node)!;
    const led = runner.core.leadershipOf(partition);
    if (led === null) return null;
    const { leader: leadership, salting } = led;
    const serves = leadership.epoch === epoch && leadership.serving && leadership.pauseTarget === '';
    return serves && leadership.hasQuorumContact() ? { runner, leadership, salting } : null;
  }
}
