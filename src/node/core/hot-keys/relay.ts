/**
 * Messages between the leaders of two partitions whose nodes do not reach each other, while both partitions are well: any voter that hears both
 * passes them on, once. Who gets one decides by what it says, as ever; the way that it came proves nothing.
 * INVARIANT: what was passed on is not passed on again.
 */

import { parseReplicaId } from '../../../common/replica-id.ts';
import type { PartitionRecord, Replica as ReplicaName } from '../../../common/topology.ts';
import type { PeerMessage } from '../../../wire/protocol/index.ts';
import type { Replica } from '../replication/index.ts';

/** The leader that has sent an order. */
export interface Requester {
  readonly replica: ReplicaName;
  readonly epoch: number;
}

/** Of tries to reach a leader, from the third on every second one goes by another voter. */
const DIRECT_ATTEMPTS = 2;

/** Returns whom an order to a partition's leader is sent to at its `tries`th repetition, from 0; null: nobody is known. */
export function chooseTarget(
  record: PartitionRecord | undefined,
  selfId: string,
  attempts: number,
): ReplicaName | null {
  const { leader, voters = [] } = record ?? {};
  const others = voters.filter(({ node }) => node !== selfId && node !== leader?.node);
  const isRelayed = attempts >= DIRECT_ATTEMPTS && attempts % 2 === 0 && others.length > 0;
  if (isRelayed) return others[(attempts / 2) % others.length]!;
  return leader ? { id: leader.replica, node: leader.node } : null;
}

/** Whether the answer of a replica has come from its own node. */
export function isDirect({ id, node }: ReplicaName): boolean {
  return parseReplicaId(id)?.node === node;
}

/** Has a follower pass an order on to its leader, if it is one that is passed on. */
export function relayRequest({ host, currentLeader }: Replica, message: PeerMessage): void {
  const isRequest = message.body === 'copyOrder' || message.body === 'counterOrder';
  if (!isRequest || message.relayed === true || currentLeader === null) return;
  host.relay(currentLeader.node, { ...message, to: currentLeader.id, relayed: true });
}

/** Returns the node to which an answer is passed on that is for a replica elsewhere; null: it is none that is passed on. */
export function relayTargetOfReply(message: PeerMessage, home: PartitionRecord | undefined): string | null {
  const isReply = message.body === 'copyReply' || message.body === 'counterReply';
  const leader = home?.leader;
  return isReply && message.relayed !== true && leader?.replica === message.to ? leader.node : null;
}
