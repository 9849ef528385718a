/**
 * Estimates the sizes of messages for code that enforces limits. Upper bounds of the encoded size decide when
 * a message is full and count unsent bytes, which is cheaper than encoding twice. `requestMemoryBytes`
 * instead estimates the memory that a request occupies.
 * INVARIANT: an estimate of an encoded size is never too small (a test compares them), so a message that fits
 * by its estimate also fits the transport.
 */
import { NO_BYTES } from '../../common/bytes/bytes.ts';
import type { Replica, Topology } from '../../common/cluster/topology.ts';
import type { ControllerPart, NodePart } from './contract.ts';
import type {
  Change,
  Changes,
  PeerMessage,
  Reply,
  Request,
  Rows,
  Salts,
  SnapshotCounter,
  SnapshotReply,
  Timing,
  TransactionConflict,
  TransactionItem,
  TransactionRead,
  Value,
  WatchSubscription,
} from './messages.ts';
import { PLAIN_BATCH, PLAIN_GETS } from './plain-items.ts';
import type { PlainRequests } from './plain-requests.ts';

/** Upper bound of an encoded integer field: a varint of at most ten bytes plus its tag. */
const NUMBER = 12;
/** Upper bound of the bytes for the tag and length of a length-delimited field. */
const NESTED = 8;
const NAMES_BYTES = 512;

/**
 * Returns an upper bound of the encoded size of a string field. A UTF-16 code unit takes at most 3 bytes in
 * UTF-8.
 */
function text(value: string): number {
  return value.length === 0 ? 0 : value.length * 3 + NESTED;
}

function bytes(value: Uint8Array): number {
  return value.length === 0 ? 0 : value.length + NESTED;
}

/** The lists of a `transact`, `validate` or `reserve` operation. */
interface TransactionLists {
  readonly items?: readonly TransactionItem[];
  readonly reads: readonly TransactionRead[];
  readonly writes?: readonly TransactionRead[];
  readonly reservation: string;
}

function sizeOfTransaction({ items = [], reads, writes = [], reservation }: TransactionLists): number {
  let size = 2 * NESTED + 3 * NUMBER + text(reservation);
  for (const { keyspace, key, put, idempotencyKey = NO_BYTES } of items)
    size +=
      text(keyspace) +
      bytes(key) +
      bytes(idempotencyKey) +
      3 * NESTED +
      7 * NUMBER +
      bytes(put?.value ?? NO_BYTES);
  for (const list of [reads, writes])
    for (const { keyspace, key, to = NO_BYTES } of list)
      size += text(keyspace) + bytes(key) + bytes(to) + NESTED + 4 * NUMBER;
  return size;
}

function sizeOfCounter({ keyspace, key, salts }: SnapshotCounter): number {
  return NESTED + text(keyspace) + bytes(key) + (salts ? sizeOfSalts(salts) : 0);
}

function sizeOfConflict(conflict: TransactionConflict | null | undefined): number {
  return conflict ? NESTED + text(conflict.keyspace) + bytes(conflict.key) + text(conflict.reason) : 0;
}

function sizeOfSnapshot({ view, partitions }: SnapshotReply): number {
  let size = text(view);
  for (const { prepared, committed, counters } of partitions) {
    size += NESTED + 3 * NUMBER;
    for (const { transaction } of [...prepared, ...committed])
      size += NESTED + 2 * NUMBER + text(transaction);
    for (const counter of counters) size += sizeOfCounter(counter);
  }
  return size;
}

/** Returns an upper bound of the encoded size of a request within its message. */
export function sizeOfRequest(request: Request): number {
  let size =
    160 + text(request.keyspace) + bytes(request.key) + bytes(request.clientId) + text(request.traceParent);
  if (request.get) size += request.get.early.length * (NESTED + 2 * NUMBER);
  if (request.gets?.get) size += (request.gets.get.early.length + 2) * (NESTED + 2 * NUMBER);
  if (request.userId) size += NUMBER;
  if (request.timed) size += NUMBER;
  if (request.lowPriority) size += NUMBER;
  if (request.salvage) size += NUMBER;
  if (request.traceLinks) size += text(request.traceLinks);
  if (request.condition) size += NESTED + 2 * NUMBER;
  if (request.put) size += bytes(request.put.value) + 2 * NUMBER;
  if (request.scan) {
    const { cursor, from = NO_BYTES, to = NO_BYTES, view = '' } = request.scan;
    size += bytes(cursor) + bytes(from) + bytes(to) + text(view) + 11 * NUMBER;
    // The names are overestimated for the same reason as the keys of coalesced gets below.
    for (const name of request.scan.readable?.names ?? []) size += text(name) + NESTED + 2 * NUMBER;
    if (request.scan.readable) size += NESTED + NUMBER;
  }
  if (request.watch) {
    const { from, to, archiveTarget = '', subscription } = request.watch;
    size += bytes(from) + bytes(to) + text(archiveTarget) + 12 * NUMBER;
    if (subscription) size += sizeOfSubscription(subscription);
  }
  if (request.batch) {
    for (const { key, put } of request.batch.items)
      size += bytes(key) + 3 * NESTED + 6 * NUMBER + bytes(put?.value ?? NO_BYTES);
  }
  // The keys of coalesced gets are deliberately overestimated, so that a message full of short keys stays
  // within the receiver's limit on the number of items (MESSAGE_ITEMS_MAX).
  if (request.gets) size += sizeOfAll(request.gets.keys) + request.gets.keys.length * 2 * NUMBER;
  if (request.tracked) size += NUMBER;
  const transaction = request.transact ?? request.validate ?? request.reserve;
  if (transaction) size += sizeOfTransaction(transaction);
  if (request.snapshot) {
    const { view = '', transaction: id = '', counter } = request.snapshot;
    size += 3 * NUMBER + text(view) + text(id) + (counter ? sizeOfCounter(counter) : 0);
  }
  if (request.idempotencyKey !== undefined) size += bytes(request.idempotencyKey);
  return size;
}

/** Upper bound of the encoded size of one request cancellation within a `ClientMessage`. */
export const CANCEL_BYTES = NUMBER;
/**
 * Upper bound of the encoded size of one `Credit` (the permission to send more replies to a request) within a
 * `ClientMessage`.
 */
export const CREDIT_BYTES = NESTED + 2 * NUMBER;

/** The estimated memory of one batch item, excluding its key and value. */
export const ITEM_MEMORY_BYTES = 400;
/** The fixed memory of a subscription, counted in such items. */
const SUBSCRIPTION_ITEMS = 2;
/** A range takes memory in its request, and in the index by which a node reads the log for it. */
const RANGE_MEMORY_BYTES = 600;
/** Upper bound of the encoded size of a log or a range of a subscription. Like the keys of gets, it is overestimated. */
const WATCH_ITEM_BYTES = NESTED + 5 * NUMBER;

function sizeOfSubscription({ ranges, id = '', removed, logs = [] }: WatchSubscription): number {
  let size = NESTED + text(id) + (3 + removed.length) * NUMBER + logs.length * WATCH_ITEM_BYTES;
  for (const { keyspace, from, to } of ranges)
    size += WATCH_ITEM_BYTES + text(keyspace) + bytes(from) + bytes(to);
  return size;
}

/** Returns what a change adds to a page of changes, whose size `WatchOperation.bytesMax` limits. */
export function pageBytesOfChange({ key, value }: Change): number {
  return key.length + value.length + 64;
}

/**
 * Estimates the memory that a request occupies, beyond the fixed overhead that every request has: its keys,
 * its values and the objects of a batch.
 */
export function requestMemoryBytes(request: Request): number {
  const { key, put, batch, gets, idempotencyKey, scan, watch, keyspace, clientId, traceParent } = request;
  let size = key.length + (put?.value.length ?? 0) + (idempotencyKey?.length ?? 0);
  // The keyspace, client id, trace id and view id are normally short, and count as part of a request's fixed
  // overhead. They are added only if they are abusively long.
  const names = keyspace.length + clientId.length + traceParent.length + (scan?.view?.length ?? 0);
  if (names > NAMES_BYTES) size += names;
  size += (request.traceLinks?.length ?? 0) + (watch?.archiveTarget?.length ?? 0);
  const range = scan ?? watch;
  if (range) size += (range.from?.length ?? 0) + (range.to?.length ?? 0) + (scan?.cursor.length ?? 0);
  if (watch?.subscription) {
    const { ranges, id = '', removed, logs = [] } = watch.subscription;
    size += (SUBSCRIPTION_ITEMS + logs.length) * ITEM_MEMORY_BYTES + id.length + removed.length * NUMBER;
    for (const { keyspace, from, to } of ranges)
      size += 2 * (2 * keyspace.length + from.length + to.length) + RANGE_MEMORY_BYTES;
  }
  for (const name of scan?.readable?.names ?? []) size += name.length + ITEM_MEMORY_BYTES;
  for (const item of batch?.items ?? []) {
    size += item.key.length + (item.put?.value.length ?? 0) + ITEM_MEMORY_BYTES;
  }
  if (gets) for (const each of gets.keys) size += each.length + ITEM_MEMORY_BYTES;
  const transaction: TransactionLists | null | undefined =
    request.transact ?? request.validate ?? request.reserve;
  if (transaction) {
    const { items = [], reads, writes = [] } = transaction;
    size +=
      sizeOfTransaction(transaction) + (items.length + reads.length + writes.length) * ITEM_MEMORY_BYTES;
  }
  if (request.snapshot) size += sizeOfRequest(request);
  return size;
}

/** Returns `requestMemoryBytes` of the cursor's current request. */
export function plainMemoryBytes({ kind, items }: PlainRequests): number {
  // A coalesced request repeats the key of its first item.
  const isCoalesced = kind === PLAIN_BATCH || kind === PLAIN_GETS;
  let size = isCoalesced ? items.keyEnd(0) - items.keyStart(0) + items.count * ITEM_MEMORY_BYTES : 0;
  for (let item = 0; item < items.count; item++) {
    size += items.keyEnd(item) - items.keyStart(item);
    if (items.isPut(item)) size += items.valueEnd(item) - items.valueStart(item);
  }
  return size;
}

/**
 * Returns the number of client calls that a request represents, which is more than one for a coalesced
 * request.
 */
export function countCalls({ batch, gets }: Request): number {
  return gets?.keys.length ?? (batch?.run ? batch.items.length : 1);
}

function sizeOfRows(rows: Rows): number {
  let size = bytes(rows.cursor) + 2 * NUMBER + text(rows.view ?? '') + (rows.packed ? bytes(rows.packed) : 0);
  if (rows.backup) size += bytes(rows.backup) + NUMBER;
  for (const row of rows.rows) {
    size += NESTED + 3 * NUMBER + text(row.keyspace) + bytes(row.key) + bytes(row.value);
  }
  return size;
}

function sizeOfChanges({ changes, archive, clock, stamp, news }: Changes): number {
  let size = 3 * NUMBER + (archive ? bytes(archive) : 0) + (clock ? NESTED + 2 * NUMBER : 0);
  if (stamp) size += NESTED + 5 * NUMBER;
  if (news) {
    const { node, logs = [], withheld = [] } = news;
    size += (1 + logs.length) * WATCH_ITEM_BYTES + text(node);
    for (const keyspace of withheld) size += text(keyspace);
  }
  for (const change of changes) {
    size +=
      NESTED +
      6 * NUMBER +
      text(change.keyspace) +
      bytes(change.key) +
      bytes(change.value) +
      text(change.transaction ?? '');
  }
  return size;
}

function sizeOfSalts({ partitions }: Salts): number {
  return 2 * NESTED + (3 + partitions.length) * NUMBER;
}

function sizeOfValue({ value, salts }: Value): number {
  return bytes(value) + 10 * NUMBER + (salts ? sizeOfSalts(salts) : 0);
}

function sizeOfTiming({ causes, stalledProcess, follower }: Timing): number {
  let size = NESTED + 9 * NUMBER + text(stalledProcess) + text(follower);
  for (const cause of causes) size += NESTED + text(cause);
  return size;
}

/** Returns an upper bound of the encoded size of a reply within its message. */
export function sizeOfReply(reply: Reply): number {
  let size = 2 * NESTED + 2 * NUMBER + (reply.waitedMs ? NUMBER : 0);
  if (reply.value) size += sizeOfValue(reply.value);
  if (reply.values) for (const value of reply.values.values) size += NESTED + sizeOfValue(value);
  if (reply.receipt) size += 11 * NUMBER + 12 + reply.receipt.items.length * (NESTED + 3 * NUMBER);
  if (reply.receipt?.salts) size += sizeOfSalts(reply.receipt.salts);
  if (reply.receipt?.transaction) {
    const { id, positions, conflict } = reply.receipt.transaction;
    size += NESTED + text(id) + positions.length * (NESTED + 2 * NUMBER) + sizeOfConflict(conflict);
  }
  if (reply.snapshot) size += sizeOfSnapshot(reply.snapshot);
  if (reply.failure) {
    const failure = reply.failure;
    size +=
      text(failure.code) + text(failure.outcome) + text(failure.message) + text(failure.leader) + 4 * NUMBER;
  }
  if (reply.rows) size += sizeOfRows(reply.rows);
  if (reply.changes) size += sizeOfChanges(reply.changes);
  if (reply.timing) size += sizeOfTiming(reply.timing);
  return size;
}

function sizeOfReplicas(replicas: readonly Replica[]): number {
  let size = 0;
  for (const replica of replicas) size += NESTED + text(replica.id) + text(replica.node);
  return size;
}

function sizeOfAll(list: readonly Uint8Array[]): number {
  let size = 0;
  // Empty elements of a repeated field are encoded too.
  for (const item of list) size += item.length + NESTED;
  return size;
}

/** Returns an upper bound of the encoded size of a replication message within its batch. */
export function sizeOfPeerMessage(message: PeerMessage): number {
  let size = 2 * NESTED + 2 * NUMBER + text(message.from) + text(message.to);
  if (message.append) {
    size += 9 * NUMBER + (message.append.packedEntries?.length ?? 0);
    size += sizeOfReplicas(message.append.voters) + sizeOfReplicas(message.append.previousVoters);
    for (const { traceParent } of message.append.traces ?? []) size += NESTED + NUMBER + text(traceParent);
  } else if (message.snapshotChunk) {
    const chunk = message.snapshotChunk;
    size += text(chunk.snapshot) + bytes(chunk.cursor) + bytes(chunk.next) + 3 * NUMBER;
    size += sizeOfAll(chunk.keys) + sizeOfAll(chunk.values);
  } else if (message.probe) {
    size += 2 * NUMBER + sizeOfAll(message.probe.keys);
    for (const voter of message.probe.voters) size += text(voter);
  } else if (message.probeReply) {
    size += NESTED + (4 + message.probeReply.newest.length) * NUMBER;
  } else if (message.snapshotPull) {
    size += text(message.snapshotPull.snapshot) + bytes(message.snapshotPull.cursor) + NUMBER;
  } else if (message.scrub) {
    size += text(message.scrub.hash) + 5 * NUMBER;
  } else if (message.copyOrder) {
    const { key, token, value } = message.copyOrder;
    size += bytes(key) + text(token) + 5 * NUMBER + (value ? NESTED + sizeOfValue(value) : 0);
  } else if (message.counterOrder) {
    size += bytes(message.counterOrder.key) + 6 * NUMBER;
  } else if (message.transactionRequest) {
    const { id, part, written } = message.transactionRequest;
    size += text(id) + NESTED + (7 + written.length) * NUMBER + (part ? sizeOfTransaction(part) : 0);
  } else if (message.transactionReply) {
    const { items = [], conflict, code = '', state = '' } = message.transactionReply;
    size +=
      3 * NUMBER + items.length * (NESTED + 3 * NUMBER) + sizeOfConflict(conflict) + text(code) + text(state);
  } else if (message.copyReply) {
    size += text(message.copyReply.token) + 5 * NUMBER;
  } else if (message.snapshotOffer) {
    size += text(message.snapshotOffer.snapshot) + 5 * NUMBER;
  } else {
    size += 9 * NUMBER;
  }
  return size;
}

/** Estimates the encoded bytes of a list of routers. */
export function sizeOfRouters(routers: Topology['routers'] = []): number {
  let size = 0;
  for (const { id, address, clientAddress, zone, store } of routers)
    size += 40 + 3 * (id + address + clientAddress + zone + store).length;
  return size;
}

/** Estimates the encoded bytes of a topology. */
export function sizeOfTopology(topology: Topology): number {
  let size = 120 + 3 * (topology.clusterId + (topology.moves?.leaderZone ?? '')).length;
  size += sizeOfRouters(topology.routers) + (topology.access ? 24 + 3 * topology.access.policy.length : 0);
  if (topology.role) size += 3 * JSON.stringify(topology.role).length;
  for (const target of topology.archives?.targets ?? []) size += 16 + 3 * target.length;
  for (const { keyspace } of topology.acks?.keyspaces ?? []) size += 16 + 3 * keyspace.length;
  for (const node of topology.nodes) {
    const texts = node.id + node.incarnation + node.address + node.clientAddress + node.zone + node.reason;
    size += 106 + 3 * texts.length;
    if (node.hostId !== undefined) size += text(node.hostId);
    if (node.encryption !== undefined) size += 1 + text(node.encryption);
    if (node.avoided) size += NESTED + text(node.avoided.reason) + text(node.avoided.evidence);
  }
  for (const record of topology.records) {
    size += 140 + 3 * record.reservationId.length;
    size += sizeOfReplicas(record.voters) + sizeOfReplicas(record.previousVoters);
    size += sizeOfReplicas(record.learners);
    if (record.child) size += NESTED + NUMBER + sizeOfReplicas(record.child.replicas);
    if (record.jump) {
      const names = [...record.jump.lostIncarnations, ...record.jump.refillNodes];
      size += names.reduce((sum, name) => sum + text(name), NESTED + 22);
    }
    if (record.leader !== null) size += NESTED + text(record.leader.replica) + text(record.leader.node);
  }
  return size;
}

/** Estimates the encoded bytes of a message to a node. */
export function sizeOfControllerPart(part: ControllerPart): number {
  let size = 16 + (part.topology ? sizeOfTopology(part.topology) : 0) + sizeOfRouters(part.routers);
  for (const seal of part.seals ?? []) {
    size += 80 + 3 * (seal.replica.length + seal.reservationId.length);
    size += sizeOfReplicas(seal.voters) + sizeOfReplicas(seal.previousVoters);
  }
  for (const prepare of part.prepares ?? []) size += 48 + 3 * prepare.target.length;
  if (part.addressCheck)
    size += 16 + 3 * (part.addressCheck.address.length + part.addressCheck.trouble.length);
  return size;
}

/** Estimates the encoded bytes of a message to a controller. */
export function sizeOfNodePart(part: NodePart): number {
  let size = part.heartbeat?.security ? 112 + 2 * NUMBER : 64;
  if (part.heartbeat?.condition) size += NESTED + 6 * NUMBER;
  for (const { node } of part.heartbeat?.condition?.links ?? []) size += NESTED + text(node) + 4 * NUMBER;
  for (const reply of part.sealReplies ?? []) {
    size += 100 + 3 * (reply.replica.length + reply.reservationId.length);
  }
  for (const report of part.reports ?? []) {
    size += 171 + 3 * (report.replica.length + report.reservationId.length + report.levelTarget.length);
    size += sizeOfReplicas(report.voters) + sizeOfReplicas(report.previousVoters);
    if (report.split) size += NESTED + 3 * NUMBER + sizeOfReplicas(report.split.voters);
    for (const learner of report.levelLearners) size += 8 + 3 * learner.length;
    for (const voter of report.laggingVoters ?? []) size += 8 + 3 * voter.length;
  }
  return size;
}
