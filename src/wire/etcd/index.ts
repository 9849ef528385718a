/** A client of etcd, as much of one as the topology store and the controller's lease need. */
export { type EtcdAccess, EtcdClient } from './client.ts';
export type { EtcdTls } from './member.ts';
export {
  type Condition,
  createdAt,
  erase,
  hasLease,
  hasValue,
  type KeyValue,
  type Operation,
  put,
  range,
  rangeBelow,
  type Transaction,
  type TransactionResult,
} from './transactions.ts';
export { type EtcdUrl, formatEtcdUrl, isEtcdUrl, parseEtcdUrl } from './url.ts';
