/** Gives the tests of this folder a simulated cluster that they operate like one of `ringkeep/testing`. */
import type { ConnectOptions, RingkeepClient } from '../../../src/client/index.ts';
import { partitionOf } from '../../../src/common/cluster/hash.ts';
import { eventually } from '../../support/wait.ts';
import type { Cluster, ClusterShape } from '../cluster.ts';
import { simulateSdk } from '../sdk-test.ts';
import type { SimNode } from '../servers/sim-node.ts';

/** The faults of one node. `restart` and `resume` resolve once the node knows a leader of every partition. */
export interface VirtualNode {
  readonly id: string;
  kill(): void;
  restart(): Promise<void>;
  pause(): void;
  resume(): Promise<void>;
  /** Leaves no free byte, not even in the reserve, and resolves once the node has noticed that. */
  fillDisk(): Promise<void>;
  freeDisk(): void;
}

function operate(cluster: Cluster, node: SimNode): VirtualNode {
  const recover = async (action: 'start' | 'resume'): Promise<void> => {
    node[action]();
    const isLed = (): boolean =>
      node.knownTopology()?.records.every(({ established }) => established) ?? false;
    await eventually(`the ${action} of ${node.id}`, isLed);
  };
  return {
    id: node.id,
    kill: () => cluster.stopNode(node, 'process'),
    restart: () => recover('start'),
    pause: () => node.pause(),
    resume: () => recover('resume'),
    async fillDisk() {
      const { diskFullCount } = node;
      node.disk.limitFreeBytes(0);
      await eventually(`${node.id} to notice its full disk`, () => node.diskFullCount > diskFullCount);
    },
    freeDisk: () => node.disk.limitFreeBytes(Number.POSITIVE_INFINITY),
  };
}

/** The cluster of a file's tests. Each call of `run` forms a new one, and the other members work only during that call. */
export class VirtualCluster {
  nodes: readonly VirtualNode[] = [];
  readonly #shape: Partial<ClusterShape>;
  #cluster!: Cluster;

  constructor(shape: Partial<ClusterShape> = {}) {
    this.#shape = shape;
  }

  /** Runs a test on virtual time. `shape` has its differences from the other tests of the file. */
  run(body: () => Promise<void>, shape: Partial<ClusterShape> = {}): Promise<void> {
    const start = (cluster: Cluster): Promise<void> => {
      this.#cluster = cluster;
      this.nodes = cluster.nodes.map((node) => operate(cluster, node));
      return body();
    };
    return simulateSdk(start, { shape: { ...this.#shape, ...shape } });
  }

  /** Returns a client on a host of its own, which ends with the test. Like a user's, it has no logger by default. */
  connect(options: Partial<ConnectOptions> = {}): RingkeepClient {
    const { sdk } = this.#cluster;
    return sdk.connect(`app${sdk.hosts.length}`, { logger: undefined, ...options });
  }

  /** Returns the node that leads the partition of a key. */
  leaderOf(key: string): VirtualNode {
    const { invariants, shape } = this.#cluster;
    const { leader } = invariants.record(partitionOf(Buffer.from(key), shape.partitions))!;
    return this.nodes.find(({ id }) => id === leader?.node)!;
  }

  /** Returns the ids of the nodes that are voters of a partition. */
  votersOf(partition: number): string[] {
    return this.#cluster.invariants.record(partition)!.voters.map(({ node }) => node);
  }

  /** Delays each message between a node and the routers. */
  slow(node: string, delayMs: number): void {
    const { network, routers } = this.#cluster;
    for (const { id } of routers) {
      network.slowDown(id, node, delayMs);
      network.slowDown(node, id, delayMs);
    }
  }
}
