/**
 * Raises the replication factor of a cluster that began with few nodes, to that of a new cluster of its present size.
 * INVARIANT: a factor that an operator has chosen never changes by itself, and no factor falls by itself.
 */
import { REPLICATION_FACTOR_DEFAULT } from '../../../common/limits.ts';
import { type Context, emit } from '../state/index.ts';
import { countHosts } from './hosts.ts';
import { currentGoal, votingNodes } from './move-plan.ts';

/** Writes a higher factor to the cluster record if one is due. The planner then adds the missing replicas. */
export function stepDefaultFactor(context: Context, now: number): void {
  const { store, options } = context;
  const cluster = store.cluster();
  if (cluster === null || cluster.replicationFactor >= REPLICATION_FACTOR_DEFAULT) return;
  if (!options.bootstrap.isFactorDefault || store.isBusy('cluster')) return;
  // If the record does not tell, a factor is taken for the default as long as every node with data has all of it.
  if (cluster.isFactorChosen ?? votingNodes(context).size !== cluster.replicationFactor) return;
  const hosts = countHosts(currentGoal(context, now).nodes);
  const replicationFactor = Math.min(REPLICATION_FACTOR_DEFAULT, hosts);
  if (replicationFactor <= cluster.replicationFactor) return;
  emit(context, 'info', 'move_settings_set', { replicationFactor, ...store.moveSettings() });
  store.writeCluster({ ...cluster, replicationFactor, isFactorChosen: false });
}
