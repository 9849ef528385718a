/**
 * Exports the I/O layer around the node core: the data directory, real time, streams and metrics. It makes no
 * decisions about data.
 */
export { AccessRelay } from './access-relay.ts';
export { ControllerLinks } from './controller-links.ts';
export { CoreRunner, type RunnerOutputs } from './core-runner.ts';
export { DamageService } from './damage-service.ts';
export { NodeDirectory, randomId } from './directory.ts';
export { withDirectoryInAlarms } from './directory-log.ts';
export { drain } from './drain.ts';
export { FormatUpgrader, formatOfStore } from './format-upgrader.ts';
export { areOnlyOthersCopying } from './move-priority.ts';
export { NodeLatency } from './node-latency.ts';
export { NodeMetrics } from './node-metrics.ts';
export { NodeSpans } from './node-spans.ts';
export { coreOptions, type NodeOptions } from './options.ts';
export { PeerLinks } from './peer-links.ts';
export { whyNotCaughtUp } from './readiness.ts';
export { type OpenedNode, type RunningNode, startWithReopening } from './reopening.ts';
export { ReplicaStatsSampler } from './replica-stats.ts';
export { adminService, buildHotReply, TopologyWatchers } from './services.ts';
export type { InMemoryStorage, NodeInternals, NodeTestHooks } from './test-hooks.ts';
export { VitalsSampler } from './vitals.ts';
