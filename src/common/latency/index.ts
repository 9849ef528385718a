/**
 * Measures and explains the latency of requests, for nodes and routers alike. The module is pure: callers
 * pass in the time.
 */
export {
  type CauseTimes,
  describeCauses,
  emptyCauses,
  findCauses,
  nameIfStalled,
  STALL_CAUSES,
} from './causes.ts';
export {
  type HistogramData,
  LATENCY_BUCKETS_MS,
  LatencyHistogram,
  percentileMs,
} from './histogram.ts';
export { RecentIntervals } from './intervals.ts';
export { type LatencyData, LatencyRecorder } from './recorder.ts';
export { type SlowRequest, SlowRequestLog } from './slow-log.ts';
export {
  CALL_PARTS,
  CAUSES,
  type Cause,
  emptyStages,
  isCause,
  longestStage,
  STAGES,
  type Stage,
  type StageTimes,
  totalMs,
} from './stages.ts';
