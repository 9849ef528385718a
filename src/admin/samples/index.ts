/** Samples of a cluster's cumulative counters, and the rates and percentiles between two samples. */
export {
  type CallRates,
  type ClusterRates,
  type PartitionRates,
  type ProcessRates,
  ratesBetween,
} from './rates.ts';
export {
  assembleSample,
  byId,
  type CallCounters,
  type ClusterSample,
  callCounters,
  type DiskSample,
  isCountedError,
  type LagSample,
  type LocalSample,
  type NodeSample,
  type PartitionCounts,
  type PartitionLag,
  type ProcessCounters,
  type ProcessResult,
  type ProcessSample,
  type RouterSample,
  worstLags,
} from './sample.ts';
