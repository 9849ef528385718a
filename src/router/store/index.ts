/** Where the topology is kept: the contract of a store, the one that a router has on its own disk, and the one in etcd. */
export * from './embedded-topology-store.ts';
export * from './etcd-keys.ts';
export * from './etcd-topology-store.ts';
export { closeStore, loadStore } from './queued-store.ts';
export type { StoreState, TopologyStore } from './topology-store.ts';
