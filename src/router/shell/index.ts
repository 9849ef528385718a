/** The I/O of the control plane: around the pure controller, to those who watch the topology, and for checks of nodes. */
export { AddressChecks, type AddressTrouble } from './address-checks.ts';
export { askHot } from './cluster-hot.ts';
export { ClusterScrubs } from './cluster-scrubs.ts';
export { ControlDesk, type Mandate } from './control-desk.ts';
export { type ControllerCounts, ControllerShell, type NodeProtocol } from './controller-shell.ts';
export { Inquiries } from './inquiries.ts';
export { Knocks } from './knocks.ts';
export { KnownTopology } from './known-topology.ts';
export { TopologyFeed } from './topology-feed.ts';
export { TopologyWatchers } from './topology-watchers.ts';
