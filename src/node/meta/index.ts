/** The small files of a data directory: FORMAT, which says whose it is, and the last topology. */
export { type Format, openFormat, repairFormat } from './format.ts';
export { readTopology, TOPOLOGY_NAME, TopologyFile } from './topology-file.ts';
