/**
 * Determines which router is the controller and where the topology is stored, and migrates the topology
 * between stores.
 */
export { type EtcdOptions, etcdAccess } from './etcd-access.ts';
export { readRouterKeys } from './router-keys.ts';
export { formatLocation, parseLocation, type TopologyLocation } from './topology-location.ts';
export { TopologySource } from './topology-source.ts';
