/**
 * Presents the model of a cluster as the summary that `status --json` prints. Scripts depend on the JSON output (see
 * test/e2e/cli.test.ts), so fields may be added but never renamed or removed.
 */
import type { ClusterModel, NodeModel } from '../../admin/model/index.ts';
import { type AcksSummary, summarizeAcks } from './ack.ts';

/** The output of `status --json`, except for the faults, replica moves, salted keys and transactions, which status.ts adds. */
export interface StatusSummary
  extends Omit<ClusterModel, 'nodes' | 'up' | 'lacksController' | 'topology' | 'routerRecords' | 'facts'> {
  /** The default acknowledgement levels, for writes that do not specify one. */
  readonly acks: AcksSummary;
  readonly nodes: readonly Omit<NodeModel, 'selfReport' | 'observed'>[];
}

/** Selects the fields of the model that `status` prints. */
export function summarizeStatus(model: ClusterModel): StatusSummary {
  return {
    health: model.health,
    problems: model.problems,
    clusterId: model.clusterId,
    replicationFactor: model.replicationFactor,
    protocol: model.protocol,
    protocolGate: model.protocolGate,
    waitingFor: model.waitingFor,
    acks: summarizeAcks(model.topology?.acks),
    routers: model.routers,
    missingRouters: model.missingRouters,
    controller: model.controller,
    store: model.store,
    storeTrouble: model.storeTrouble,
    nodes: model.nodes.map(({ selfReport: _report, observed: _observed, ...node }) => node),
    partitions: model.partitions,
    addressTroubles: model.addressTroubles,
    backups: model.backups,
    splits: model.splits,
    links: model.links,
  };
}
