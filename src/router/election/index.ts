/** Which router is the controller, where its topology store is, and how that is moved. */
export { type EtcdOptions, etcdAccess } from './etcd-access.ts';
export { formatLocation, parseLocation, type TopologyLocation } from './topology-location.ts';
export { TopologySource } from './topology-source.ts';
