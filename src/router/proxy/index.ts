/**
 * The data path of a router. A request passes through `proxy.ts` (admission and the single final reply),
 * `dispatcher.ts` (choice of node and failure handling) and `request-pipeline.ts` (the stream to that node).
 * A plain request usually goes from `proxy.ts` through `plain-path.ts` to the pipeline, and stays bytes.
 */
export type { ProxyLimits, ProxyStats } from './options.ts';
export { RequestProxy } from './proxy.ts';
export { ProxyLatency } from './proxy-latency.ts';
export { RequestCounters } from './request-counters.ts';
