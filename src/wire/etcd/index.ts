/** A minimal etcd client, with only the features that the topology store and the controller's lease need. */
export { EtcdClient, type EtcdCredentials } from './client.ts';
export { type EtcdTls, Member } from './member.ts';
export {
  type Condition,
  deletePrefix,
  hasCreateRevision,
  hasLease,
  hasValue,
  type KeyValue,
  type Operation,
  put,
  range,
  readPrefix,
  type Transaction,
  type TransactionResult,
} from './transactions.ts';
export { type EtcdUrl, formatEtcdUrl, isEtcdUrl, parseEtcdUrl } from './url.ts';
