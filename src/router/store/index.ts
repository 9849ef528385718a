/**
 * Topology storage: the `TopologyStore` interface, the embedded store on a router's own disk, and the store
 * in etcd.
 */
export * from './embedded-topology-store.ts';
export * from './etcd-keys.ts';
export * from './etcd-topology-store.ts';
export { closeStore, loadStore } from './queued-store.ts';
export type { StoreState, TopologyStore } from './topology-store.ts';
export { storeFormatFor } from './topology-store.ts';
