/**
 * Exports the metadata files of a data directory: FORMAT, which identifies its node and cluster, and
 * TOPOLOGY, which caches the last topology received.
 */
export {
  ENCRYPTED_FORMAT,
  type Format,
  formatOfProtocol,
  openFormat,
  RENEWAL_FORMAT,
  readNodeKeys,
  repairFormat,
  TRANSACTION_FORMAT,
  VALUE_LOG_FORMAT,
} from './format.ts';
export { readTopology, TOPOLOGY_NAME, TopologyFile } from './topology-file.ts';
