/** Where the topology is kept: the contract of a store, and the one that a router has on its own disk. */
export * from './embedded-topology-store.ts';
export type { TopologyStore } from './topology-store.ts';
