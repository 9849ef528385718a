/** Whether a node lets the removal of what replicas have left behind wait for copies that are being made. */
import type { Topology } from '../../common/topology.ts';

/** Returns whether live nodes take copies, and `self` none: its own may need the room that a removal gives back. */
export function areOnlyOthersCopying(topology: Topology | null, self: string): boolean {
  if (topology === null) return false;
  const learnerNodes = new Set(topology.records.flatMap(({ learners }) => learners.map(({ node }) => node)));
  return !learnerNodes.has(self) && topology.nodes.some(({ id, alive }) => alive && learnerNodes.has(id));
}
