/** The I/O of the control plane: around the pure controller, to those who watch the topology, and for checks of nodes. */
export { AddressChecks, type AddressProblem } from './address-checks.ts';
export { collectHotKeys } from './cluster-hot-keys.ts';
export { ClusterScrubs } from './cluster-scrubs.ts';
export { type ControllerTerm, ControlService } from './control-service.ts';
export { ControllerAnnouncer } from './controller-announcer.ts';
export { type ControllerCounts, ControllerShell, type NodeProtocol } from './controller-shell.ts';
export { KnownTopology } from './known-topology.ts';
export { RouterPoller } from './router-poller.ts';
export { TopologyFeed } from './topology-feed.ts';
export { TopologyWatchers } from './topology-watchers.ts';
