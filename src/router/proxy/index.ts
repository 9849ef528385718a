/**
 * The data path of a router. A request passes `proxy.ts` (admitted, and answered once), `dispatcher.ts` (to which node, and
 * what if that fails) and `request-pipeline.ts` (the stream to that node).
 */
export type { ProxyLimits, ProxyStats } from './options.ts';
export { RequestProxy } from './proxy.ts';
export { RequestCounters } from './request-counters.ts';
