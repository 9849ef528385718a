/**
 * What the protocol versions differ in, for the one place where a node sends to another: a connection carries what was known to
 * the version that its two sides have agreed upon, whatever the build at either end knows.
 *
 *     1   everything but the following
 *     2   Admin.Scrub; of the peers' Scrub: under_way, rows, bytes, and from a follower `damaged`, which has no hash;
 *         ControllerMessage.address_check, which is not cut here: to version 1 it is a message without parts, and passed over
 *     3   PeerMessage.copy_order, copy_reply, counter_order and counter_reply, which are not sent to others; of requests, increments of
 *         sub-counters
 *     4   of requests: watches, and scans with a range, a direction, a bound of rows, or a read view
 *     5   of requests: runs (Request.gets, BatchOperation.run); frames (dial/frames.ts); AppendReply.reads_stale, and
 *         with it rare heartbeats to followers who lack nothing
 *     6   log entries that check expiry (core/state/entry.ts). They are not cut here: leaders append them only behind the protocol
 *         gate (router/controller/state/protocol-gate.ts)
 *
 * A version that is added here gets a number in limits.ts, and its predecessor stays, behind `--protocol-max` (docs/UPGRADES.md).
 * INVARIANT: a leader that speaks version 1 takes whatever names its round for a hash, so nothing without one is sent to it: equal
 * empty hashes of two damaged replicas would be a quorum against the good one.
 */
import {
  COALESCING_PROTOCOL,
  PROTOCOL_MIN,
  RANGE_PROTOCOL,
  SALT_PROTOCOL,
  SCRUB_PROTOCOL,
} from '../../common/limits.ts';
import type { PeerMessage, Request, ScanOperation } from './messages.ts';

const SALT_BODIES = new Set<PeerMessage['body']>(['copyOrder', 'copyReply', 'counterOrder', 'counterReply']);

/** Returns what is sent in the place of a message where `protocol` is spoken: itself, something less, or null for nothing. */
export function downgradeMessage(protocol: number, message: PeerMessage): PeerMessage | null {
  if (SALT_BODIES.has(message.body) && protocol < SALT_PROTOCOL) return null;
  if (protocol >= SCRUB_PROTOCOL || message.body !== 'scrub' || !message.scrub) return message;
  const { index, hash, damaged } = message.scrub;
  if (hash === '') return null;
  return { ...message, scrub: { index, hash, damaged, underWay: 0, rows: 0, bytes: 0 } };
}

/** Whether a scan asks for more than the next rows of a keyspace: who does not know that would pass over it, and tell too much. */
function isRanged(scan: ScanOperation): boolean {
  const { from, to, reverse, rowsMax, content = 'SCAN_ROWS', view, viewUse = 'VIEW_NONE' } = scan;
  const isBounded = Boolean(from?.length) || Boolean(to?.length) || Boolean(rowsMax);
  return isBounded || reverse === true || content !== 'SCAN_ROWS' || Boolean(view) || viewUse !== 'VIEW_NONE';
}

/** Returns the first protocol version that knows what a request asks for; to earlier ones it must not be sent. */
export function requiredProtocol(
  request: Pick<Request, 'scan' | 'watch' | 'saltSet' | 'gets' | 'batch'>,
): number {
  const { scan, watch, saltSet, gets, batch } = request;
  if (gets || batch?.run) return COALESCING_PROTOCOL;
  if (watch || (scan && isRanged(scan))) return RANGE_PROTOCOL;
  return saltSet ? SALT_PROTOCOL : PROTOCOL_MIN;
}
