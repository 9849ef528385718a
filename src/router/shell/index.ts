/**
 * The I/O of the router's control plane: running the pure controller, serving topology watches, and checking
 * nodes.
 */
export { AddressChecks, type AddressProblem } from './address-checks.ts';
export { collectHotKeys } from './cluster-hot-keys.ts';
export { collectSample, SAMPLE_PROCESS_TIMEOUT_MS } from './cluster-sample.ts';
export { ClusterScrubs } from './cluster-scrubs.ts';
export { collectSlowRequests } from './cluster-slow-requests.ts';
export { collectTransactions, settleTransaction, type TransactionSources } from './cluster-transactions.ts';
export { type ControllerTerm, ControlService } from './control-service.ts';
export type { ControllerAdmin } from './controller-admin.ts';
export { ControllerAnnouncer } from './controller-announcer.ts';
export { type ControllerCounts, ControllerShell } from './controller-shell.ts';
export { KnownTopology } from './known-topology.ts';
export { ReachReporter } from './reach-reporter.ts';
export { RecordsTag } from './records-tag.ts';
export { RouterPoller } from './router-poller.ts';
export { surveyForSplit } from './split-survey.ts';
export { TopologyFeed } from './topology-feed.ts';
export { TopologyWatchers } from './topology-watchers.ts';
