/** Which router is the controller, where its topology store is, and how that is moved. */
export { type EtcdOptions, etcdAccess } from './etcd-access.ts';
export { formatPlace, type Place, parsePlace } from './place.ts';
export { Seat } from './seat.ts';
