/**
 * Tells clients whether to retry a write that a leader has refused with DISK_FULL. The controller hands the
 * leaderships of a full node to other voters, so the write will soon succeed, unless too many of those are full
 * as well. The error says which case applies through its `retryAfterMs`, which older routers pass on too.
 */
import { DISK_FULL_HANDOVER_MS, DISK_FULL_HANDOVER_RETRY_MS } from '../../common/limits.ts';
import { quorumSize } from '../../common/topology.ts';
import type { TopologyCache } from '../../common/topology-cache.ts';
import type { Failure } from '../../wire/protocol/index.ts';

/**
 * Returns a DISK_FULL failure with the short retry delay if its partition is about to get a leader with free
 * space, and otherwise unchanged. `fullForMs` is how long this node's disk has been full, or 0 if it has space
 * and only reports the refusal of a transaction's participant.
 */
export function announceHandover(failure: Failure, topology: TopologyCache, fullForMs: number): Failure {
  const record = topology.record(failure.partition);
  // A handover that takes longer is not coming, for example because there is no controller.
  if (record === undefined || topology.moves.ignoreSickNodes || fullForMs >= DISK_FULL_HANDOVER_MS)
    return failure;
  const writable = record.voters.filter(({ node }) => {
    const voter = topology.node(node);
    return node !== record.leader?.node && voter?.alive && voter.avoided?.reason !== 'disk_full';
  });
  if (writable.length < quorumSize(record.voters.length)) return failure;
  return { ...failure, retryAfterMs: DISK_FULL_HANDOVER_RETRY_MS };
}
