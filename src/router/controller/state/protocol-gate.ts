/**
 * Maintains the protocol gate: the highest protocol version that every node supports. The gate is stored in
 * the cluster record and pushed with the topology. A leader appends entries of a version later than
 * UNGATED_PROTOCOL only while the gate has reached that version (`Host.protocolGate`). Followers never check
 * the gate. Each entry itself determines how it is decided, so replicas cannot diverge when they learn of the
 * gate at different times.
 * INVARIANT: the pushed gate is at most the stored gate, this controller's own version, and the version of
 * every known node.
 * INVARIANT: a node whose protocol version is below the gate is not attached.
 */
import { UNGATED_PROTOCOL } from '../../../common/limits.ts';
import { type Context, emit } from './context.ts';
import { isGone } from './store-entries.ts';

/**
 * Returns the highest gate that this controller and all known nodes support. A node that is down counts with
 * its last known version. Routers that predate the gate preserve the cluster record but store no version for
 * the nodes that they admit, so those nodes count as UNGATED_PROTOCOL.
 */
export function supportedProtocol({ options, nodes, store }: Context): number {
  const stored = store.nodes().filter((node) => !isGone(node));
  const versions = [...stored, ...nodes.attached()].map(({ protocol = 0 }) => protocol);
  return Math.max(UNGATED_PROTOCOL, Math.min(options.protocolMax, ...versions));
}

function storedGate({ store }: Context): number {
  return store.cluster()?.protocolGate ?? UNGATED_PROTOCOL;
}

/**
 * Returns the protocol gate in effect. It rises only after the store has confirmed the new value, but falls
 * immediately.
 */
export function protocolGate(context: Context): number {
  return Math.min(storedGate(context), supportedProtocol(context));
}

/** Stores the supported version as the gate, if it differs and the cluster's record is not being written. */
export function stepProtocolGate(context: Context): void {
  const { store, nodes } = context;
  const cluster = store.cluster();
  if (cluster === null || store.isBusy('cluster')) return;
  const [from, to] = [storedGate(context), supportedProtocol(context)];
  if (to === from) return;
  // A store that is being rebuilt lacks the records of nodes that have not attached yet. Their protocol
  // versions are unknown, so the gate must not rise.
  const hasUnknownNodes =
    store.partitions().length < cluster.partitions ||
    nodes.watchedIds().some((id) => store.node(id) === null);
  if (to > from && hasUnknownNodes) return;
  if (to > from) emit(context, 'info', 'protocol_gate_raised', { from, to });
  else emit(context, 'warn', 'protocol_gate_lowered', { from, to });
  store.writeCluster({ ...cluster, protocolGate: to });
}

/**
 * Rejects a node whose protocol version is below the gate, because it could not read the entries that leaders
 * append. Returns whether the node was rejected.
 */
export function refuseBelowGate(context: Context, id: string, protocol: number): boolean {
  const gate = protocolGate(context);
  if (gate <= Math.max(protocol, UNGATED_PROTOCOL)) return false;
  const message =
    `node ${id} speaks protocol ${protocol}, but the cluster's logs use protocol ${gate}: ` +
    `upgrade the node, or first restart all routers with --protocol-max ${Math.max(protocol, UNGATED_PROTOCOL)}`;
  context.outbox.rejections.push({ node: id, code: 'VERSION_MISMATCH', message });
  emit(context, 'error', 'node_below_protocol_gate', { node: id, protocol, gate });
  return true;
}
