/**
 * A set of two voters of which one is lost. It commits nothing any more, but the survivor holds all that it has committed, so
 * that one may be elected alone, to fill a learner. Owns only the questions; `failover.ts` and `reconfiguration.ts` act on them.
 * INVARIANT: no quorum of commits or reads gets smaller, and a voter that is only silent is waited for.
 * The argument is in docs/internals/controller.md ("Two voters").
 */
import type { PartitionRecord, Replica } from '../../../common/topology.ts';
import { type Context, hasReplica, hasTwoVotersOnly } from '../state/index.ts';

/** Whether a set has two replicas, and one of them is lost by its node's own word. */
export function hasLostOneOfTwo(context: Context, partition: number, set: readonly Replica[]): boolean {
  return set.length === 2 && set.some((replica) => context.nodes.health(partition, replica) === 'lost');
}

/**
 * Returns the healthy replica that keeps `node` from making a learner, or null: one that the record names no more. Only an
 * established record would make the node drop it.
 */
export function findStrayReplica({ nodes }: Context, record: PartitionRecord, node: string): Replica | null {
  if (record.established) return null;
  const { partition, voters, learners } = record;
  const ids = [...(nodes.get(node)?.reports.get(partition)?.keys() ?? [])];
  const held = ids.filter((id) => nodes.health(partition, { id, node }) === 'healthy');
  if (held.length !== 1 || hasReplica([...voters, ...learners], held[0]!)) return null;
  return { id: held[0]!, node };
}

/** Whether a record's leader cannot commit before the other voter is replaced, and no other leader could. */
export function leadsAlone(context: Context, record: PartitionRecord): boolean {
  return hasTwoVotersOnly(record) && hasLostOneOfTwo(context, record.partition, record.voters);
}
