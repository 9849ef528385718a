/** @generated from proto/ringkeep.proto by `node scripts/make-schema.mjs`. Do not edit. */
/**
 * The messages as the codecs deliver them: camelCase, enums by name, defaults filled in, absent messages null. Integers are numbers;
 * a signed one of 64 bits is a number while it is a safe integer, else a bigint. The pure cores use these types directly: there
 * is no second model to translate into.
 */
import type { Outcome } from '../../common/errors.ts';
import type { Topology, AckDefaults, MoveSettings, RouterRecord, StoredAccess, ClusterRole, Membership, Replica } from '../../common/cluster/topology.ts';

export type ReplicaState = 'follower' | 'leader' | 'learner' | 'damaged' | 'removed';
/** The first message of every stream, sent by the side that opened the stream. */
export interface Hello {
  protocolMin: number;
  protocolMax: number;
  clusterId: string; // Empty if the caller does not know its cluster yet and accepts any.
  role: 'client' | 'router' | 'node'; // The caller's role: client, router or node.
  nodeId: string; // The caller's node id. Set only by nodes.
  incarnation: string;
  boot: number;
  clientId: Uint8Array; // 16 random bytes under which leaders deduplicate this client's retried writes.
  auth: Uint8Array; // Credentials as in HTTP: `Bearer TOKEN` or `Basic …`. If empty, the server uses the `authorization` metadata, or else the client certificate.
  expectedNode: string; // Id of the node that the caller intends to reach. Empty accepts any.
  storeId: string; // Sent by a node to a router: id of the topology store from which the node's current topology comes. Empty if there is none.
  router?: RouterRecord | null; // The calling router's own record. Set when it gets the topology from another router, or announces itself to a node that has not connected to the controller.
  forwardedFor?: string; // The IP address of the HTTP client whose credentials a gateway passes on. Trusted only together with a gateway's certificate.
}
export interface Welcome {
  protocol: number;
  clusterId: string;
  role: 'router' | 'node'; // The server's role: node or router.
  nodeId: string;
  boot: number;
  partitions: number;
  maxInFlight: number; // Flow control: the maximum number of requests that may be waiting for their final reply (Reply.end).
  keyBytesMax: number;
  valueBytesMax: number;
  storeId: string; // Id of the router's topology store. Set only by routers.
  term?: number; // If the router is a controller elected through etcd: the number of its term. A later controller has a higher term, unless etcd was restored from a backup.
  standby?: boolean; // True if this router is not the controller. It then sends no commands on this stream.
  basePartitions?: number; // As in Topology.
}
/** An operational error, the wire form of RingkeepError (src/common/errors.ts). */
export interface Failure {
  code: string;
  outcome: Outcome; // Whether the request took effect: applied, not_applied or unknown.
  message: string;
  retryAfterMs: number;
  leader: string; // Id of the node that leads the partition, if known.
  partition: number;
  epoch: number;
  logTime: number;
  version: number; // For ACK_NOT_REACHED: the version of the write. The fields `reached` and `voters` then say how many voters had the write on disk, and how many there are.
  reached: number;
  voters: number;
  rateLimit?: number; // For RATE_LIMITED by a user's or keyspace's limit: what it allows per second.
  rateUnit?: string; // The unit of `rate_limit`: requests or bytes.
  modulus?: number; // For PARTITION_SPLIT: the modulus that `partition` has now.
}
export interface ClientMessage {
  hello: Hello | null; // Set only in the first message of the stream.
  requests: Request[];
  cancels: number[]; // Ids of requests whose replies the client no longer wants.
  credits: Credit[]; // Flow control: allows the server to send more replies to requests that are answered in several parts.
}
export interface Credit {
  id: number;
  replies: number;
}
export interface ServerMessage {
  welcome: Welcome | null; // The response to the client's Hello.
  replies: Reply[];
  goaway: boolean; // Asks the client to send no new requests on this stream. Open requests are still answered.
  failure: Failure | null; // A fatal error. The stream ends after this message.
  routers?: readonly RouterRecord[]; // The complete list of routers, which a router sends after its Welcome and whenever the list changes. Empty means unchanged.
  partitions?: number; // The number of partitions, sent when a split has raised it. 0 means unchanged.
}
export type AckName = 'ACK_QUORUM' | 'ACK_LEADER' | 'ACK_ALL' | 'ACK_DEFAULT';
export interface Request {
  id: number; // Request id, unique within the stream.
  timeLeftMs: number;
  keyspace: string;
  key: Uint8Array;
  clientId: Uint8Array; // Id of the original client, set by a router that forwards the write. If empty, the client id of the stream's Hello applies.
  sequence: number; // Sequence number for deduplication, per client and partition, from 1.
  lowWater: number; // All writes of this client to this partition with a smaller sequence number have finished.
  sessionTime: number; // A log timestamp that the client received from a leader before the first attempt of this write. The leader uses it to reject retries that are too old to deduplicate.
  attempt: number; // Number of this attempt, starting at 1.
  ack: AckName;
  traceParent: string; // The caller's W3C Trace Context `traceparent`. A router that records a span replaces it with its own. A malformed value is ignored.
  condition?: Condition | null; // Condition of a put, delete or touch. Absent if unconditional.
  operation: 'get' | 'put' | 'delete' | 'increment' | 'scan' | 'touch' | 'batch' | 'salt' | 'watch' | 'gets' | 'transact' | 'validate' | 'reserve' | 'snapshot'; // names the field that is set
  get?: GetOperation | null;
  put?: PutOperation | null;
  delete?: DeleteOperation | null;
  increment?: IncrementOperation | null;
  scan?: ScanOperation | null;
  touch?: TouchOperation | null;
  batch?: BatchOperation | null;
  salt?: SaltOperation | null;
  watch?: WatchOperation | null;
  gets?: GetsOperation | null;
  transact?: TransactOperation | null;
  validate?: ValidateOperation | null;
  reserve?: ReserveOperation | null;
  snapshot?: SnapshotOperation | null;
  sharedReads?: number; // Set by a router that merges concurrent gets of the same key: the number of additional client gets that this one get answers.
  idempotencyKey?: Uint8Array; // For writes: an application-chosen key of up to 64 bytes, which is stored with the result for a day.
  saltIn?: number; // For a salted key: 1 plus the number of the partition whose key copy is read or whose sub-counter is incremented. 0 addresses the key in its home partition.
  saltSet?: number; // For an increment of a sub-counter: id of the counter's set of sub-counters, as received in Salts.set.
  beside?: number; // For a hedged read that a client sends to a router: id of the slow get on this stream that this request repeats, so that the router picks another node. 0 for other requests.
  userId?: number; // Set by the server that authenticated the caller: a hash of the user's name, by which nodes share their limits among users. It grants no rights. 0 in an open cluster.
  timed?: boolean; // Asks for Reply.timing.
  traceLinks?: string; // For a request that serves several sampled calls: the `traceparent` of up to 32 calls other than that of trace_parent, separated by commas.
  tracked?: boolean; // For a linearizable get, gets or scan of a transaction: makes the leader keep a list of recent writes, against which the read can be validated later. Such a get may be outdated, so rely on it only after a commit or a validation has listed it.
  modulus?: number; // The modulus that the sender assumes for the partition: the request belongs to partition `hash(key) % modulus`, unless it names one. 0 means the count with which the cluster was created. Servers fill it in for unary calls.
  lowPriority?: boolean; // For bulk work: the request yields to all others, and is refused first under overload.
  salvage?: boolean; // For reads: accepts the data of a deposed cluster or an incomplete standby, which refuse other reads. Some servers of protocol 9 ignore it.
}
/** The condition that a key must meet for a put or delete to take effect. An unmet condition is not an error: nothing is written, and the receipt has `condition_failed` set. */
export type ConditionKind = 'CONDITION_NONE' | 'CONDITION_ABSENT' | 'CONDITION_EXISTS' | 'CONDITION_VERSION';
export interface Condition {
  kind: ConditionKind;
  version: number;
}
export type ReadLevelName = 'READ_LINEARIZABLE' | 'READ_QUORUM' | 'READ_SESSION' | 'READ_STALE';
export interface GetOperation {
  level: ReadLevelName;
  sessionIndex: number; // For READ_SESSION: the highest log index that the session has seen in this partition. 0 if it has seen nothing.
  early: SessionMark[]; // For READ_SESSION: the session's writes that were acknowledged before they were committed (ACK_LEADER). The read fails with WRITE_LOST if one of them was lost.
  maxStalenessMs: number; // For READ_STALE: the maximum acceptable staleness. 0 means no limit.
}
/** Up to 128 coalesced gets in the partition of `Request.key`. The results do not form a consistent snapshot. */
export interface GetsOperation {
  keys: Uint8Array[];
  get?: GetOperation | null; // The level of all the gets, if it is not READ_LINEARIZABLE.
}
export interface SessionMark {
  index: number;
  epoch: number;
}
/** Writes a value. `codec` identifies its encoding: 0 none, 1 bytes, 2 UTF-8 text, 3 JSON, 4 MessagePack, 5 the decimal digits of a counter. Reading a counter returns codec 5, and a put with codec 5 sets a counter. */
export interface PutOperation {
  value: Uint8Array;
  codec: number;
  ttlMs: number; // Time to live, measured by the leader's clock. 0 means no expiry.
  keepTtl?: boolean; // If true, an existing key keeps its expiry, and ttl_ms applies only to an absent key.
}
export type DeleteOperation = Record<string, never>;
export interface IncrementOperation {
  delta: number | bigint;
  ttlMs: number; // Time to live if this increment creates the counter. An existing counter keeps its expiry.
  unread?: boolean; // If true, the receipt omits the counter's new value. A salted counter accepts only such increments.
}
/** Gives a key's value a new time to live and a new version. If the key is absent, the receipt has `condition_failed` set. */
export interface TouchOperation {
  ttlMs: number; // The new time to live. 0 means no expiry.
}
/** Several writes and checks that are applied atomically under one version. All keys must have the same hash tag, `Request.key` must be one of them, and no key may appear twice. If a condition fails, the receipt has `condition_failed` set, and its items show which condition failed. */
export interface BatchOperation {
  items: BatchItem[];
  run?: boolean; // Marks a coalesced request: up to 128 unconditional puts and deletes whose keys only need to be in the same partition. It may also have conditions, increments and `keep_ttl`. Each item then succeeds or fails alone: the receipt has an item for each, in which `condition_failed` also marks an increment that was refused.
  probe?: boolean; // Marks a batch of one check that asks whether the coalesced request with the same sequence number took effect. In a secure cluster, it needs the write right.
}
/** One operation of a batch. */
export interface BatchItem {
  key: Uint8Array;
  condition?: Condition | null; // Condition of a put, delete or check.
  operation: 'put' | 'delete' | 'increment' | 'check'; // names the field that is set
  put?: PutOperation | null;
  delete?: DeleteOperation | null;
  increment?: IncrementOperation | null;
  check?: CheckOperation | null;
}
/** A batch item that writes nothing. The batch is applied only if the item's condition holds. */
export type CheckOperation = Record<string, never>;
/** Commits a transaction (docs/develop/transactions.md): applies all items, in any partitions and keyspaces, or none. No key may appear in two items. `Request.key` and `Request.keyspace` must be those of the first item, whose partition is the transaction's home. If a condition fails, the receipt has `condition_failed` set. If a read is no longer valid or a key is locked, the receipt has `conflict` set. */
export interface TransactOperation {
  items: TransactionItem[];
  reads: TransactionRead[]; // The tracked reads on which the items depend.
  reservation: string; // Id of the transaction's reservation, if it has one (ReserveOperation).
  link?: LinkStep | null; // Set if a link writes what it has read in another cluster.
}
/** Marks a transaction as the step of a link (docs/internals/links.md). It needs the right `administer`, passes on a standby, and has higher limits. */
export interface LinkStep {
  roleRevision: number; // The step is refused unless the cluster's role has this revision.
}
/** One write or check of a transaction. It is a BatchItem with its own keyspace. */
export interface TransactionItem {
  key: Uint8Array;
  condition?: Condition | null; // Condition of a put, delete or check.
  operation: 'put' | 'delete' | 'increment' | 'check'; // names the field that is set
  put?: PutOperation | null;
  delete?: DeleteOperation | null;
  increment?: IncrementOperation | null;
  check?: CheckOperation | null;
  keyspace: string;
  expiresAt?: number; // For a put in the step of a link: the expiry in ms since 1970, or 0.
  idempotencyKey?: Uint8Array; // In the step of a link: the item puts or deletes the record of this idempotency key for the hash tag of `key`, and not `key` itself.
}
/** A key, or a range of keys in one partition, that a transaction has read. */
export interface TransactionRead {
  keyspace: string;
  key: Uint8Array; // The key, or the inclusive start of the range.
  index: number; // Log index as of which it was read: Value.seen_index or Rows.index.
  isRange?: boolean;
  to?: Uint8Array; // Exclusive end of the range. Empty means the end of the keyspace.
  partition?: number; // The partition of the range. That of a single key follows from the key.
  modulus?: number; // The Request.modulus with which the range was read.
}
/** Checks linearizably that nothing has written what a transaction read in one partition, and ends the transaction's reservation there. The receipt has `conflict` set if a read is invalid. */
export interface ValidateOperation {
  partition: number;
  reads: TransactionRead[];
  reservation: string;
}
/** Asks a partition's leader to keep other writers away from some keys for a short time, so that a transaction that has conflicted repeatedly can commit. A reservation is only advice, and the receipt does not say whether it was granted. The `index` of the entries in `reads` and `writes` is ignored. */
export interface ReserveOperation {
  partition: number;
  reservation: string; // Id of the reservation. The id that sorts first has priority.
  reads: TransactionRead[];
  writes: TransactionRead[];
  durationMs: number; // The reservation lapses after this time, which is at most 1,000 ms.
}
/** One step of taking a snapshot of the whole cluster (docs/internals/transactions.md). */
export interface SnapshotOperation {
  step: SnapshotStep;
  partition: number;
  view?: string; // Id of the view that SNAPSHOT_HOLD returned. It addresses the view's node.
  holdMs?: number; // For SNAPSHOT_HOLD: commits resume after this time, at most 1,000 ms.
  transaction?: string; // For SNAPSHOT_READ_PREPARED: id of the transaction.
  counter?: SnapshotCounter | null; // For SNAPSHOT_READ_SUB_COUNTER: the salted counter.
}
export type SnapshotStep = 'SNAPSHOT_LOCATE' | 'SNAPSHOT_HOLD' | 'SNAPSHOT_RELEASE' | 'SNAPSHOT_READ_PREPARED' | 'SNAPSHOT_READ_SUB_COUNTER' | 'SNAPSHOT_RENEW' | 'SNAPSHOT_CLOSE';
export interface SnapshotReply {
  view: string;
  partitions: SnapshotPartition[];
}
/** A partition in a snapshot. Only the reply to SNAPSHOT_RELEASE sets the lists. */
export interface SnapshotPartition {
  partition: number;
  index: number; // Log index of the partition's state in the view.
  prepared: SnapshotPart[]; // The parts of transactions that wait here to be written.
  committed: SnapshotPart[]; // The parts, in other partitions, of transactions that committed here.
  counters: SnapshotCounter[];
  time?: number; // When the hold began, in Unix ms by the node's clock. No entry in the view is later.
  modulus?: number; // The partition's modulus in the view. 0 until its first split.
}
/** The part of a transaction in one partition, identified by the log entry that prepared it. */
export interface SnapshotPart {
  transaction: string;
  partition: number;
  index: number;
}
/** A salted counter and the partitions of its sub-counters. */
export interface SnapshotCounter {
  keyspace: string;
  key: Uint8Array;
  salts: Salts | null;
}
/** Starts or ends the salting of a hot key (docs/operate/hot-keys.md). Salting spreads a key's reads over copies, or a counter's increments over sub-counters, in other partitions on other nodes. The operation is not deduplicated: repeating it returns the existing copies or sub-counters. */
export interface SaltOperation {
  copies: number; // Number of copies or sub-counters, at most the number of other nodes. 0 ends the salting.
  counter?: boolean; // True to create sub-counters, false to create key copies.
  delta?: number | bigint; // For sub-counters: the amount that every increment must add. 0 allows any amount, but reads of the sum are then not linearizable.
}
/** The other partitions in which a salted key can be read, or a salted counter incremented. */
export interface Salts {
  partitions: number[]; // Partitions that hold the sub-counters, or whose leaders hold a key copy as far as the sender knows.
  set?: number; // Id of the set of sub-counters, to be sent in Request.salt_set. 0 if the partitions hold key copies.
  delta?: number | bigint; // For sub-counters: the amount that every increment must add. 0 allows any amount.
  index?: number; // For sub-counters: the index of the entry in the home partition's log from which these sub-counters count towards the counter's value.
}
/** Reads a page of one partition's rows in key order. Each page is a separate linearizable read, unless it is read in a read view (see ViewUse). */
export interface ScanOperation {
  partition: number;
  cursor: Uint8Array; // Where to continue, from Rows.cursor. If empty, the scan begins at the start of the range, or at its end with `reverse`.
  bytesMax: number;
  allKeyspaces: boolean; // If false, only Request.keyspace is scanned.
  from?: Uint8Array; // Inclusive start of the key range. Empty means the start of the keyspace. Not allowed with all_keyspaces.
  to?: Uint8Array; // Exclusive end of the key range. Empty means no upper bound.
  reverse?: boolean; // Scans in descending key order.
  rowsMax?: number; // Maximum number of rows in the page. 0 means as many as fit.
  content?: ScanContent;
  view?: string; // Id of the read view to read in, as returned for VIEW_OPEN. Empty reads the current state.
  viewUse?: ViewUse;
  packed?: boolean; // Allows the server to return the rows as one byte string, Rows.packed. Does not apply with all_keyspaces.
  keyspacesOnly?: boolean; // Lists keyspaces: returns one row for each keyspace that has keys, with only Row.keyspace set. Needs all_keyspaces. Not allowed with `reverse` or a read view.
  readable?: KeyspaceFilter | null; // With keyspaces_only: the keyspaces that the caller may see. The server that authenticates a user sets it.
  backup?: boolean; // Returns the page in Rows.backup. It does not wait for locks, and has only the home partition's part of a salted counter. Not allowed with `reverse` or a read view.
  valuesAfter?: number; // With `backup`: omits the values whose version is at most this.
  records?: boolean; // With `backup`: returns the partition's idempotency records instead of its keys. It needs the right `administer`. See Rows.has_records.
}
export interface KeyspaceFilter {
  all: boolean; // If true, every keyspace is listed, and `names` is ignored.
  names: readonly string[];
}
export type ScanContent = 'SCAN_ROWS' | 'SCAN_KEYS' | 'SCAN_COUNT';
/** Whether a scan opens or closes a read view, which is a snapshot of a partition at one moment. The node that opened a view keeps it as long as it is used at least once a minute, even if leadership moves. The view is lost when that node stops or drops its replica. */
export type ViewUse = 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE';
/** Long-polls for the changes in one partition after log index `after`, in log order. The server replies as soon as there is a change, or after `wait_ms`. The reply contains only committed changes, and is complete up to Changes.index. Fails with TOO_OLD if the log no longer has the entry that follows `after`. */
export interface WatchOperation {
  partition: number;
  after: number;
  now: boolean; // Returns only the current log position. `after` affects only LogStamp.
  from: Uint8Array; // `from` and `to` bound the key range in Request.keyspace, as in ScanOperation.
  to: Uint8Array;
  allKeyspaces: boolean;
  keysOnly: boolean; // Omits the values from the changes.
  bytesMax: number; // Approximate size limit of the reply. The changes of one log entry are never split across replies.
  waitMs: number;
  archive?: boolean; // Returns the changes in Changes.archive, and sets Changes.time.
  archiveTarget?: string; // With `archive`: id of the backup target for which the nodes keep their log.
  archivedIndex?: number; // The index up to which that target has stored this partition's changes.
  oneEntry?: boolean; // With `archive`: the reply ends at the entry that follows `after`, even if that has changed nothing.
  records?: boolean; // With `archive`: the entries also have the idempotency records that they have stored. See LogStamp.has_records.
  recordsExpiredAt?: number; // With `archive`, on a standby: the primary's time in ms since 1970. The leader removes the idempotency records that have expired by then.
  subscription?: WatchSubscription | null; // Names many ranges in place of `from`, `to` and `keys_only`. The reply has Changes.news.
  adds?: boolean; // With `archive`: the entries also have the increments of sub-counters, and a fold names its set. Some servers of protocol 9 ignore it; see LogStamp.has_adds.
}
/** The ranges of many watches of one client. Without `id`, the request reads one log for them, like any watch request. With `id`, it is a poll: the node keeps the ranges until the next one, and reports their changes in all of `logs`. A cancel ends the wait of a poll with a normal reply. */
export interface WatchSubscription {
  ranges: WatchedRange[]; // In a poll: the ranges that have been added since the poll `base`.
  id?: string; // Chosen at random by the client. In a secure cluster, it is valid on one stream.
  sequence?: number; // Rises with every poll.
  base?: number; // The `sequence` of the last poll that was answered, or 0 to begin with no ranges.
  removed: number[]; // The ids of the ranges that have been removed since the poll `base`.
  logs?: WatchedLog[];
}
export interface WatchedRange {
  keyspace: string;
  from: Uint8Array; // `from`, `to` and `keys_only` are as in WatchOperation.
  to: Uint8Array;
  keysOnly: boolean;
  after?: number; // In a read: the range needs no changes up to this log index.
  id?: number; // In a poll: the number by which the range is removed.
  onlyIn?: number; // In a poll: 0 if the range applies to all logs, or else its partition plus 1.
}
/** The position of a subscription in the log of a partition. */
export interface WatchedLog {
  partition: number;
  modulus: number; // Never 0.
  index: number; // The client has all changes up to this index.
  joinedFrom: number; // The first entry that the watches need which join the log with this poll, or 0.
}
/** What the reply to a request with WatchOperation.subscription says besides its changes. */
export interface WatchNews {
  node: string; // The id of the node that has replied.
  oldestIndex?: number; // After a read: the lowest value of WatchOperation.after that the log can serve.
  newestIndex?: number; // After a read: the end of the log.
  joinableIndex?: number; // After a read: the lowest position from which a watch can join a poll.
  logs?: PolledLog[]; // After a poll: one item for each of its logs, in their order.
  isUnknown?: boolean; // After a poll: the node does not have the subscription as of the poll `base`.
  withheld?: readonly string[]; // The keyspaces whose changes are left out, because they exceed a rate limit.
  retryAfterMs?: number; // With `withheld`: the time after which those changes may be requested again.
}
/** How far a poll has read one log. */
export interface PolledLog {
  index: number; // The reply has all changes up to this index.
  hasEnded: boolean; // True if the node cannot serve this log from there, so that the client must read it.
  refusesJoining: boolean; // True if the entry WatchedLog.joined_from is too old for a poll.
}
export interface Reply {
  id: number;
  end: boolean; // True on the last reply to this request.
  result: 'value' | 'receipt' | 'failure' | 'rows' | 'changes' | 'values' | 'snapshot'; // names the field that is set
  value?: Value | null;
  receipt?: Receipt | null;
  failure?: Failure | null;
  rows?: Rows | null;
  changes?: Changes | null;
  values?: Values | null;
  snapshot?: SnapshotReply | null;
  timing?: Timing | null; // Present if the request was timed, unless it was a watch or refused on arrival.
  waitedMs?: number; // How long the request has waited for something other than load, such as a lock, a leader or its last voter. Servers do not throttle anybody because of that time.
}
/** Where a request spent its time in the servers, in microseconds. The stages do not overlap. */
export interface Timing {
  routeUs: number; // In the router, until the request was sent to a node.
  networkUs: number; // Between the router and the node, in both directions.
  stallUs: number; // While a server handled no events. It includes a stall that ended just before the request was read, so it is an upper bound: a caller that has measured less than the sum of the stages subtracts the difference from this one.
  queueUs: number; // On the leader, until the write was appended to the log.
  fsyncUs: number; // Until the leader's WAL was fsynced.
  replicationUs: number; // After that, until enough followers had replied. Reads also wait for them.
  applyUs: number; // Computing the result of a write.
  readUs: number; // Reading the data for a get or scan.
  causes: readonly string[]; // The events that coincided with the request, such as "gc", the most important first. It may be empty for a request that was not slow.
  stalledProcess: string; // Id of the node or router that stalled.
  follower: string; // Id of the node whose reply ended the replication stage.
  isNodeUntimed?: boolean; // Set by a router if the node reported no timing. `network_us` then includes the time in the node.
}
/** The results for the first keys of a GetsOperation. The client must request any remaining keys one by one. */
export interface Values {
  values: Value[];
}
export interface Value {
  found: boolean;
  value: Uint8Array;
  codec: number;
  version: number; // Version of the value. 0 for a salted counter, whose value does not come from a single write.
  epoch: number;
  partition: number;
  expiresAt: number; // Expiry in ms since 1970 by the leader's clock. 0 means no expiry.
  seenIndex: number; // Index of the committed log entry as of which the key was read.
  stalenessMs: number; // For READ_STALE: the read reflects every write that was acknowledged more than this many ms ago.
  salts?: Salts | null; // The partitions with the key's copies or sub-counters. Set only if the key is salted.
  expired?: boolean; // Only on request streams of a read-only cluster: the value has expired, so the key counts as absent. A link still needs it, because the primary may have renewed it.
}
export interface Receipt {
  partition: number;
  epoch: number; // Epoch of the write. 0 for a duplicate so old that its entry is no longer in the leader's log.
  version: number;
  durability: 'leader' | 'quorum' | 'all'; // The durability that the write reached: leader, quorum or all.
  logTime: number;
  duplicate: boolean; // True if an earlier attempt had already applied the write.
  counter: number | bigint; // For increments: the counter's new value. 0 if the increment had `unread` set.
  conditionFailed: boolean; // True if the condition failed and nothing was written. `version` is then that of the current value, or 0 if there is none. For an increment of a sub-counter, it means that the sub-counter is permanently closed.
  index: number; // Index of the log entry that produced this result, or 0 if unknown. Equals `version` unless a condition failed, or a repeated result is from another cluster.
  items: ReceiptItem[]; // Results per item, in batch order. Set only for a batch whose result depends on the stored values.
  repeated: boolean; // True if this is the stored result of an earlier request with the same idempotency key.
  salts?: Salts | null; // For a SaltOperation: the partitions that now hold the key's copies or sub-counters. For an increment with `unread` set: the sub-counters to which the next increments may be sent.
  transaction?: TransactionReceipt | null; // For a TransactOperation or a ValidateOperation.
}
/** The result of a transaction. Receipt.items has an entry for every item, unless there is a conflict. The entry's `version` is set only if its condition failed. */
export interface TransactionReceipt {
  id: string; // Id of the committed transaction, as in Change.transaction.
  positions: LogPosition[]; // For each other partition that was written: a log index that includes the writes.
  conflict: TransactionConflict | null; // Set if the transaction conflicted. No attempt of it takes effect.
}
export interface LogPosition {
  partition: number;
  index: number;
}
/** The key on which a transaction conflicted. */
export interface TransactionConflict {
  keyspace: string;
  key: Uint8Array;
  reason: 'written' | 'locked' | 'reserved' | 'expired' | 'untracked'; // One of: written (since it was read), locked, reserved, expired, and untracked (the leader no longer knows whether it was written).
}
export interface ReceiptItem {
  conditionFailed: boolean;
  version: number; // Version of the key's value, or of the value that failed the condition. 0 if the key has no value or another item's condition failed.
  counter: number | bigint; // For increments: the counter's new value.
}
export interface Rows {
  rows: Row[];
  cursor: Uint8Array; // Cursor for requesting the next page. Empty after the last page.
  index?: number; // Log index as of which the page was read.
  count?: number; // For SCAN_COUNT: the number of rows in this page.
  view?: string; // For VIEW_OPEN: id of the opened view, to be sent in ScanOperation.view.
  packed?: Uint8Array;
  backup?: Uint8Array; // For ScanOperation.backup: the rows, as in docs/internals/backup.md.
  hasRecords?: boolean; // True unless ScanOperation.records was unset.
}
export interface Row {
  keyspace: string;
  key: Uint8Array;
  value: Uint8Array;
  codec: number;
  version: number;
  expiresAt?: number; // Expiry in ms since 1970 by the leader's clock. 0 if the row does not expire.
}
export interface Changes {
  changes: Change[];
  index: number; // All changes up to this log index have been delivered.
  more?: boolean; // True if the reply stops short of the end of the log, so that writes acknowledged before this watch request may still be missing.
  archive?: Uint8Array; // For WatchOperation.archive: the log entries that changed keys or committed a transaction, as in docs/internals/backup.md.
  time?: number; // For WatchOperation.archive: all writes that were acknowledged before this time, in ms by the leader's clock, have an index of at most `index`.
  clock?: LeaderClock | null; // For WatchOperation.archive.
  stamp?: LogStamp | null; // For WatchOperation.archive.
  news?: WatchNews | null; // For WatchOperation.subscription.
}
/** Tells a log from one that has grown to the same index again, after the cluster was rolled back to a disk snapshot. */
export interface LogStamp {
  entryTime: number; // The timestamp of the entry at Changes.index, as it is stored.
  leadership: number; // A number that stays the same for as long as the leader does, and then changes.
  fence?: number; // With WatchOperation.now: the revision of the cluster's role, if no write that the role forbids can follow Changes.index. Otherwise 0.
  oldestLock?: number; // With WatchOperation.now: the lowest index of a `prepare` entry whose written keys are still locked, or 0.
  hasRecords?: boolean; // True once the protocol gate is at least 9, so that logs carry idempotency records.
  earliestTime?: number; // With WatchOperation.now and `after`: the first timestamp in the epoch of the entry at `after`, even if that is discarded. 0 if it is unknown.
  latestTime?: number; // With the same fields: the timestamp of that entry or a later one.
  hasAdds?: boolean; // True unless WatchOperation.adds was unset, or the server has ignored it.
}
/** The clock of a partition's leader when a request arrived. */
export interface LeaderClock {
  time: number; // The cluster's time, in Unix ms.
  logAheadMs: number; // How far log time was ahead of it. It is subtracted from all times in the reply.
}
/** The new state of one key after a log entry changed it. */
export interface Change {
  keyspace: string;
  key: Uint8Array;
  version: number; // Index of the log entry. All changes of one batch have the same version.
  deleted: boolean; // True if the key was deleted or has expired.
  value: Uint8Array;
  codec: number;
  expiresAt: number;
  touched: boolean; // True if only the expiry changed. The unchanged value is not sent.
  transaction?: string; // Id of the transaction that made the change. Empty for other changes.
  partition?: number; // Set only in the reply to a poll of a subscription.
}
export interface UnaryRequest {
  hello: Hello | null;
  request: Request | null;
}
export interface TopologyMessage {
  topology: Topology | null;
  failure: Failure | null;
}
export interface NodeMessage {
  hello: Hello | null; // Set only in the first message, together with `register`.
  register: Register | null;
  heartbeat: Heartbeat | null;
  sealReplies: SealReply[];
  reports: ReplicaReport[]; // Reports on all of the node's replicas in the first message, afterwards only on those that changed.
  topology: Topology | null; // In the first message: the last topology that the node received, used to rebuild a wiped topology store.
}
export interface Register {
  address: string;
  clientAddress: string;
  zone: string;
  pid: number;
  admittedBoot: number; // Number of the last process start on this data directory that, as far as the node knows, the controller accepted as not restored from an old copy (admitted).
  runs: readonly string[]; // Random ids of the last process start that the controller admitted and of every start since, ending with the current one. The controller uses them to detect a data directory restored from an old copy.
  durableLsn: number; // The LSN up to which the node's WAL is durable. Until the controller admits a process start, this is the LSN that the first unadmitted start found. 2^53 - 1 means that the end of the WAL is lost, and the node's replicas, which have no other copies, refuse all keys.
  joins: boolean; // True if the node was started to join an existing cluster. It is then never used to form a new one.
  hostId?: string; // The node's machine, which gets at most one voter of each partition. If absent, it is the node's id.
  encrypted?: boolean; // Whether the node's data directory is encrypted.
  allowUnencrypted?: boolean; // True if the node may hold plain replicas although other nodes are encrypted.
}
export interface Heartbeat {
  sequence: number;
  draining: boolean; // True if the node is about to stop and wants its leaderships handed over.
  diskBytes: number;
  diskFull: boolean; // True if the node is low on disk space. It accepts no replica transfers and, with even less space, no writes.
  durableLsn: number;
  figures: readonly ReplicaFigures[]; // Statistics of all the node's replicas. Included periodically and during a replica transfer, and empty in other heartbeats.
  security?: Security | null; // Absent if the node uses plain text on loopback only.
  vitals?: NodeVitals | null; // Included about once a second, and absent in other heartbeats.
  condition?: NodeCondition | null; // Included about four times a second.
  profiling?: boolean; // True while the node records a CPU profile, whose start and end pause it.
}
/** How well a node can write, run and reach the other nodes. The controller compares these figures to find sick nodes. The times of fsyncs and round trips exclude the pauses of the node's own event loop. */
export interface NodeCondition {
  fsyncMs: number; // Duration of the recent WAL fsyncs, weighted by duration.
  stalledMs: number; // How long the WAL has waited for the fsync in progress.
  walBytesPerSecond: number;
  refusesWrites: boolean; // True while the node refuses writes for lack of disk space.
  pauseMs: number; // Length of the pause of the event loop in which a moment of the last second fell, on average.
  cpuPercent: number; // CPU time that the process has used recently, in percent of one core.
  links: LinkCondition[];
  stallPausesMs: number; // The short pauses during the wait of `stalled_ms`, which are not part of it.
}
/** How well a node reaches another node. */
export interface LinkCondition {
  node: string;
  silentMs: number; // How long nothing has arrived from that node.
  roundTripMs: number; // Mean round trip of the recent pings, rounded up. 0 if none was answered.
  normalRoundTripMs: number; // The shortest round trip of the last one to two hours. 0 if none is known.
  receivedBytesPerSecond: number;
}
/** A node's measurements of itself, for health checks. */
export interface NodeVitals {
  diskFreeBytes: number; // Free space in the file system of the data directory.
  diskTotalBytes: number; // Size of that file system. 0 if its size and free space are unknown.
  diskFullInMs: number; // Predicted time until the node refuses writes. 0 if the disk is not filling.
  diskFillBytesPerSecond: number; // The rate on which that prediction is based.
  refusesWrites: boolean; // True while the node refuses writes for lack of disk space.
  followers: FollowerLag[]; // The nodes that have voters in the partitions that this node leads.
  repairing: number[]; // Partitions whose damaged or deleted replicas on this node are being replaced.
  lost: number[]; // Partitions in which this node has lost keys that have no other replica.
  damageFoundAt: number; // When this process last found damage, in ms since 1970. 0 if it has found none.
  unsyncedMs: number; // Age of the oldest WAL record that is not yet fsynced. 0 while the disk is full.
  stuck: number[]; // Led partitions that have had uncommitted entries, and committed none, for 5 s.
  oldLocks?: OldLock[]; // The replicas, also followers, in which a transaction waits.
  clockAheadMs?: number; // How far the node's clock is ahead of the majority's. 0 if they agree or there is no majority.
  clockBehindMs?: number; // Likewise, how far it is behind.
  logAheadMs?: number; // The most by which log time is ahead of the cluster's time in a partition that the node leads.
  clients?: number; // The streams of clients on the node.
  clientsMax?: number; // The limit on those streams.
  oversizedSnapshots?: number[]; // Partitions whose voters on this node cannot catch up, because their snapshots do not fit on its disk.
}
/** The oldest lock of a transaction in one replica. */
export interface OldLock {
  partition: number;
  ageMs: number;
}
/** How far a follower node is behind a leader node, in the worst of their common partitions. */
export interface FollowerLag {
  node: string;
  entries: number; // Committed log entries that the follower lacks.
  lagMs: number; // Age of the oldest of them.
  silentMs: number; // Time since the follower last answered the leader in any partition.
}
/** The transport security status of a node or router. */
export interface Security {
  tls: 'on' | 'both' | 'off'; // TLS mode: on, both (plain text is accepted too) or off.
  exposed: boolean; // True if the process accepts plain text on a non-loopback address.
  expiresAt: number; // Expiry of the process's certificate or of its CA, whichever is earlier, in ms since 1970. 0 if it has no certificate.
  plainConnections: number; // In TLS mode `both`: the number of open plain-text connections.
  warnAt: number; // When the renewal of the certificate or its CA becomes overdue, in ms since 1970. 0 without a certificate.
  urgentAt: number; // When that renewal becomes urgent.
}
export interface ReplicaFigures {
  partition: number;
  bytes: number; // Approximate size of the replica.
  copied: number; // Bytes copied so far, while the replica is being transferred.
  load: number; // Requests per second that the replica has served as leader.
}
/** A node's report on one of its replicas. It includes the promised epoch and its voter sets, so that the controller can rebuild a wiped topology store. */
export interface ReplicaReport {
  partition: number;
  replica: string;
  state: ReplicaState; // One of follower, leader, learner, damaged, removed.
  promiseEpoch: number;
  reservationId: string;
  configuration: number;
  voters: readonly Replica[];
  previousVoters: readonly Replica[];
  lastEpoch: number;
  lastIndex: number;
  commitIndex: number;
  appliedIndex: number;
  ledEpoch: number; // The epoch that this replica leads, once it has appended that epoch's first entry. 0 if it does not lead.
  established: boolean; // True once an entry of led_epoch is committed.
  paused: boolean; // True if the leader has stopped accepting writes for a planned change of leader or voters.
  levelTarget: string; // While the leader has stopped accepting writes for a planned change: id of the replica that has caught up with its whole log.
  levelLearners: readonly string[]; // The learners that have nearly caught up with the leader's log.
  durableEpoch: number; // Epoch of the replica's last fsynced entry. 0 if there is none or it is unknown.
  lacksArchiveLog?: boolean; // True if the replica's log may begin after entries that a backup service has not archived yet.
  split?: SplitReport | null; // The latest split that the replica has decided, if any.
  laggingVoters?: readonly string[]; // The voters that are too far behind the leader to take over.
  sendsSnapshot?: boolean; // True if the leader is sending a snapshot to a voter.
  asksForReplacement?: boolean; // True if this voter needs a snapshot that fits on its disk only in place of its rows.
}
/** A `split` entry in the log of a partition or of one of its ancestors. */
export interface SplitReport {
  modulus: number; // The partition's modulus from that entry on.
  epoch: number;
  voters: readonly Replica[]; // The child's first voters. Empty unless the entry has created the child.
  isPurged: boolean; // True once the replica has deleted the keys that it no longer owns.
}
export interface ControllerMessage {
  welcome: Welcome | null;
  failure: Failure | null;
  topology: Topology | null;
  seals: Seal[];
  prepares: Prepare[];
  addressCheck: AddressCheck | null;
  routers?: readonly RouterRecord[]; // Sent by a router that is not the controller: the routers that are, or may be, the controller.
}
/** The result of the router's attempt to reach a node at the address that the node registered. Sent to the node whenever the result changes. */
export interface AddressCheck {
  address: string;
  trouble: string; // Why the check failed. Empty if the node was reached at the address.
}
export interface Seal {
  partition: number;
  replica: string;
  epoch: number;
  reservationId: string;
  configuration: number;
  voters: readonly Replica[];
  previousVoters: readonly Replica[];
}
export interface SealReply {
  partition: number;
  replica: string;
  boot: number;
  epoch: number; // Epoch of the Seal that this reply answers.
  reservationId: string;
  accepted: boolean;
  promiseEpoch: number; // If the seal was refused: the epoch that the replica has promised.
  lastEpoch: number; // Epoch of the replica's last log entry before the seal.
  lastIndex: number;
}
/** Prepares a planned change of a partition's leader or voters: the leader of `epoch` stops accepting writes and replicates its whole log to the replica `target`. */
export interface Prepare {
  partition: number;
  epoch: number;
  target: string; // Id of the replica that must catch up.
  split?: boolean; // The leader splits the partition once its child has caught up.
}
export interface PeerBatch {
  welcome: Welcome | null;
  failure: Failure | null;
  messages: PeerMessage[];
}
export interface PeerMessage {
  partition: number;
  from: string; // Id of the sending replica.
  to: string; // Id of the receiving replica.
  epoch: number;
  relayed?: boolean; // True if a voter relayed the message between the leaders of two partitions that cannot reach each other.
  body: 'append' | 'appendReply' | 'confirm' | 'confirmReply' | 'snapshotOffer' | 'snapshotPull' | 'snapshotChunk' | 'scrub' | 'probe' | 'probeReply' | 'copyOrder' | 'copyReply' | 'counterOrder' | 'counterReply' | 'transactionRequest' | 'transactionReply' | 'clockProbe' | 'clockReply' | 'ping' | 'pong'; // names the field that is set
  append?: Append | null;
  appendReply?: AppendReply | null;
  confirm?: Confirm | null;
  confirmReply?: ConfirmReply | null;
  snapshotOffer?: SnapshotOffer | null;
  snapshotPull?: SnapshotPull | null;
  snapshotChunk?: SnapshotChunk | null;
  scrub?: Scrub | null;
  probe?: Probe | null;
  probeReply?: ProbeReply | null;
  copyOrder?: CopyOrder | null;
  copyReply?: CopyReply | null;
  counterOrder?: CounterOrder | null;
  counterReply?: CounterReply | null;
  transactionRequest?: TransactionRequest | null;
  transactionReply?: TransactionReply | null;
  clockProbe?: ClockProbe | null;
  clockReply?: ClockProbe | null;
  ping?: Ping | null;
  pong?: Ping | null;
}
/** Asks another node for the time of its wall clock. The reply repeats `boot` and `sent_at`. Both pass between nodes, not replicas, so their PeerMessage has no addressing fields. */
export interface ClockProbe {
  boot: number; // The number of the asking node's process start.
  sentAt: number; // The asking node's monotonic clock in microseconds.
  time: number; // In the reply: the answering node's own wall clock, in Unix ms.
  stepped: boolean; // In the probe: the asking node's wall clock has just stepped.
  confirmed: boolean; // In the reply: the answering node has measured that a majority agrees with it.
}
/** Measures the round trip between two nodes. The pong repeats the ping's fields. */
export interface Ping {
  boot: number; // The number of the asking node's process start.
  sentAt: number; // The time for which the asking node has run, in microseconds.
  probeDisk: boolean; // In the ping: the asking node's disk is slow, so the other node should time its own.
}
/** The messages of two-phase commit, between the leader of a transaction's home and those of its participants. They are addressed like a CopyOrder, and may be lost, delayed or duplicated. */
export type TransactionStep = 'TRANSACTION_PREPARE' | 'TRANSACTION_COMMIT' | 'TRANSACTION_ABORT' | 'TRANSACTION_ASK';
export interface TransactionRequest {
  step: TransactionStep;
  sender: number; // The partition whose leader sends the request.
  number: number; // Sequence number among that leader's requests, starting at 1.
  id: string; // Id of the transaction.
  part?: TransactOperation | null; // For TRANSACTION_PREPARE: the items and reads in the receiver's partition.
  written: number[]; // For TRANSACTION_PREPARE: all partitions that the transaction writes.
  mayWait?: boolean; // For TRANSACTION_PREPARE: the receiver is the only participant, so it cannot deadlock by waiting for a lock.
  vote?: number; // For TRANSACTION_COMMIT: index of the receiver's `prepare` entry.
  commitIndex?: number; // For TRANSACTION_COMMIT: index of the home's `commit` entry.
  allVoters?: boolean; // For TRANSACTION_COMMIT: reply only once every voter has the writes.
}
export interface TransactionReply {
  number: number; // Sequence number of the request that this reply answers.
  senderEpoch: number; // The epoch that the sender of that request gave in it.
  index?: number; // For TRANSACTION_PREPARE: the vote, or 0 for a refusal. For TRANSACTION_COMMIT: a decided index that includes the writes.
  items?: ReceiptItem[]; // For TRANSACTION_PREPARE: the result of each item, if it was evaluated.
  conflict?: TransactionConflict | null;
  code?: string; // For TRANSACTION_PREPARE: the error code of a refusal.
  state?: '' | 'aborted' | 'pending' | 'lost'; // For TRANSACTION_ASK: aborted, pending, or lost (through damage).
}
/** The commands that the leader of a hot key's home partition sends to the leader of a partition that is to hold a copy of the key. `PeerMessage.partition` is the copy's partition, while `from` and `epoch` refer to the home partition. */
export type CopyOrderKind = 'COPY_DROP' | 'COPY_INSTALL' | 'COPY_LOOK';
export interface CopyOrder {
  kind: CopyOrderKind;
  home: number; // The key's home partition.
  number: number; // Sequence number among the commands that the home partition's leader sends, starting at 1.
  key: Uint8Array; // The key, in the storage engine's user key encoding.
  confirm: boolean; // For COPY_DROP: the receiver replies only after a quorum has confirmed its leadership since this command arrived.
  token: string; // For COPY_INSTALL: the token from the last reply to COPY_DROP. An older token is refused, so a delayed command cannot install a stale copy.
  value: Value | null; // For COPY_INSTALL: the value of the copy.
}
export interface CopyReply {
  number: number; // Sequence number of the CopyOrder that this reply answers.
  homeEpoch: number; // The epoch of the home partition's leader in the command that this reply answers.
  token: string; // For COPY_DROP: the token that the next COPY_INSTALL must carry.
  held: boolean; // True if the sender holds a copy of the key.
  reads: number; // For COPY_LOOK: the number of reads of the copy since the last COPY_LOOK.
}
/** The commands that the leader of a salted counter's home partition sends to the leader of a partition with a sub-counter. They are addressed like a CopyOrder. Any command may be delayed or duplicated. */
export type CounterOrderKind = 'COUNTER_LOOK' | 'COUNTER_OPEN' | 'COUNTER_CLOSE' | 'COUNTER_FORGET' | 'COUNTER_ASK';
export interface CounterOrder {
  kind: CounterOrderKind;
  home: number; // The counter's home partition.
  number: number; // Sequence number among the commands that the home partition's leader sends, starting at 1.
  key: Uint8Array; // The key, in the storage engine's user key encoding.
  set: number;
  delta: number | bigint; // The amount that every increment must add. 0 allows any amount.
}
export interface CounterReply {
  number: number; // Sequence number of the CounterOrder that this reply answers.
  homeEpoch: number; // The epoch that the sender of the answered CounterOrder gave in it.
  closed: boolean;
  value: number | bigint;
}
export interface Append {
  configuration: number;
  prevIndex: number;
  prevEpoch: number;
  commitIndex: number;
  voters: readonly Replica[]; // With previous_voters, the voter sets that belong to the leader's epoch. Sent only until the receiver has confirmed that it knows that epoch.
  sentAt: number; // The leader's monotonic clock in microseconds, echoed in AppendReply.sent_at.
  previousVoters: readonly Replica[];
  echo: number; // The receiver's own clock reading, returned to it: the latest AppendReply.clock that arrived before the leader sent the last messages that a quorum answered, or 0. The receiver uses it to bound the staleness of its reads.
  echoBoot: number; // The receiver's process start number (AppendReply.boot) that came with the clock value in `echo`.
  traces?: EntryTrace[]; // The trace context of those entries that come from sampled requests. It is not stored in the log.
  archivedIndex?: number; // Every backup service has archived the log up to this index. 0 if that is unknown or there is no service.
  reserveIndex?: number; // A follower with a full disk may use its disk reserve for all entries up to this index, because deletes wait for them.
  packedEntries?: Uint8Array; // The log entries, each behind its length, a little-endian u32.
}
export interface EntryTrace {
  index: number;
  traceParent: string; // The W3C `traceparent` of the leader's span for the entry's request.
}
export interface AppendReply {
  success: boolean;
  matchIndex: number; // Index up to which the follower's log matches this leader's and is durable.
  promiseEpoch: number; // The follower's promised epoch. If it is higher than the epoch of the Append, that leader has been deposed.
  hintIndex: number; // After a log mismatch: the leader should retry with prev_index at most this index.
  sentAt: number;
  appliedIndex: number;
  diskFull: boolean; // True if the follower takes no further entries for now, for lack of disk space or memory.
  clock: number; // The follower's monotonic clock in microseconds.
  boot: number; // The number of the follower's current process start, needed because `clock` restarts with the process.
  readsStale?: boolean; // True if the follower serves stale reads, and so needs frequent appends to bound its staleness.
  diskState?: DiskState;
}
export type DiskState = 'DISK_UNREPORTED' | 'DISK_WRITABLE' | 'DISK_IN_RESERVE' | 'DISK_EXHAUSTED';
/** Sent by one voter of a partition to another for quorum reads. Asks for the index of the newest log entry that touches each of the keys. */
export interface Probe {
  round: number;
  configuration: number;
  voters: readonly string[]; // Replica ids of the partition's voters as the sender knows them. A receiver with different voters or a different `configuration` counter replies with `granted` false.
  keys: Uint8Array[]; // The keys, in the storage engine's user key encoding.
  decidedIndex?: number; // The sender has decided its log up to this index, so the receiver may report 0 for an entry up to there.
}
export interface ProbeReply {
  round: number;
  granted: boolean;
  newest: number[]; // Index of the newest log entry for each key, in the order of Probe.keys. For an absent key, the index of the newest entry that the sender has executed.
  commitIndex: number; // The highest index that the sender knows to be committed.
  commitEpoch: number;
}
/** Sent to the leader, reports the hash of the sender's rows at an applied index, a damaged row, or the progress of a scrub. Sent by the leader, notifies the receiver that its hash differs from the others. */
export interface Scrub {
  index: number; // The applied index at which the rows were hashed. 0 in a progress report.
  hash: string;
  damaged: boolean; // From a follower: a row is damaged, and there is no hash.
  underWay: number; // In a progress report: the log index at which the running scrub hashes the rows.
  rows: number; // Number of rows checked so far.
  bytes: number;
}
export interface Confirm {
  round: number;
  commitIndex: number;
}
export interface ConfirmReply {
  round: number;
  granted: boolean;
  promiseEpoch: number;
}
export interface SnapshotOffer {
  snapshot: string;
  index: number;
  indexEpoch: number;
  configuration: number;
  bytes?: number; // The estimated size on disk, at least 1.
  isUrgent?: boolean; // True if the partition has no quorum until a voter catches up.
}
export interface SnapshotPull {
  snapshot: string;
  cursor: Uint8Array;
  waitMs?: number; // If above 0, the receiver is busy. The leader closes the snapshot, and offers the next after another pull or this time. Only after an offer that has `bytes`.
}
export interface SnapshotChunk {
  snapshot: string;
  cursor: Uint8Array; // Cursor of the SnapshotPull that this chunk answers.
  keys: Uint8Array[];
  values: Uint8Array[];
  next: Uint8Array;
  done: boolean;
  checksum: number; // CRC32C over the lengths, keys and values.
  gone: boolean; // True if the snapshot no longer exists, so the transfer must restart.
}
export interface BackupsRequest {
  hello: Hello | null;
  report: BackupTargetReport | null; // Absent if `forget` or `start_failure` is set.
  forget: string; // The id or the location of the targets to forget.
  startFailure?: BackupStartFailure | null;
}
/** Why a backup service cannot start. */
export interface BackupStartFailure {
  target: string; // An id that is derived from the location, because the target's own is unknown.
  location: string; // The target's directory or URL.
  reason: string; // The error.
}
/** A backup command's report on its target. Times are in ms since 1970. */
export interface BackupTargetReport {
  target: string; // The target's random id, in hexadecimal.
  location: string; // The target's directory or URL, for display.
  lastBackupAt: number; // The moment of the newest complete backup. 0 if there is none.
  everyMs: number; // The service's interval between backups. 0 if the sender is not a service.
  archivedUntil: number; // The latest moment that can be restored. 0 while there is no base backup.
  problem: string; // The service's current error. Empty if there is none.
  state?: BackupServiceState | null;
}
/** The state of a backup service's tasks. A task that is in neither list keeps the state that was last reported. */
export interface BackupServiceState {
  failures: BackupTaskFailure[]; // The tasks that keep failing.
  working: readonly string[]; // The tasks that have worked since they last failed, or have nothing to do.
  verifyEveryMs: number; // The interval between verifications. 0 if they are turned off.
  clockAheadMs: number; // How far the service's clock is ahead of the cluster's. 0 if they agree.
  clockBehindMs: number; // How far the clock is behind.
  findings: BackupFindings | null; // Absent until the service has listed its target.
  replacesTimes: boolean; // The report's times come from a new listing, and count even if they are earlier.
}
export interface BackupTaskFailure {
  task: string; // `archive`, `backup`, `prune`, `inspect` or `verify`.
  reason: string; // Its last error.
}
/** The results of a backup service's checks of the files in its target. */
export interface BackupFindings {
  verifiedAt: number; // When a verification last found the latest state restorable. 0 if none has.
  verifiedBackupAt: number; // The moment of the newest backup that it has read.
  damagedFiles: number; // The number of files that are damaged or missing.
  damage: string; // The defect of one of those files.
  isRepairing: boolean; // Damage has reached the latest state, and no new backup has been verified since.
}
export interface BackupsReply {
  forgotten: readonly string[]; // The locations of the targets that were forgotten.
}
export interface AccessRequest {
  hello: Hello | null;
  order: string; // The command as JSON, in the format of src/access/policy/requests.ts.
}
export interface AccessReply {
  answer: string; // The response as JSON.
}
export interface StoreAccessRequest {
  hello: Hello | null;
  access: StoredAccess | null;
  basedOn: number; // Revision of the policy from which `access` was derived.
}
export interface StoreAccessReply {
  later: StoredAccess | null; // The stored policy, if it is newer than the request's `based_on` revision and so prevented the write. Absent on success.
}
export interface TellAccessRequest {
  hello: Hello | null;
  access: StoredAccess | null;
}
export type TellAccessReply = Record<string, never>;
export interface ReportReachRequest {
  hello: Hello | null; // Its field `router` names the reporting router.
  unreachableNodes: readonly string[]; // Empty once the router reaches all nodes again.
}
export type ReportReachReply = Record<string, never>;
export interface ProfileRequest {
  hello: Hello | null;
  durationMs: number; // From 1 to 60,000.
}
export interface ProfileReply {
  json: string; // The contents of a .cpuprofile file: `Profile` of the Chrome DevTools Protocol.
  pauseMs: number; // How long the start of the profiler paused the process.
}
export interface RecoverRequest {
  hello: Hello | null;
  lostNodes: readonly string[]; // The nodes that are stopped, and whose data is lost for good.
  apply: boolean; // If false, the call only reports.
  allowEmpty: boolean; // Permits a partition without a surviving replica to start empty.
}
export interface RecoverReply {
  partitions: LostPartition[]; // The partitions without a quorum, as they were before this call.
  starting: number[]; // The recovered partitions that do not serve yet.
  downNodes: readonly string[]; // The nodes that hold voters, are down, and were not declared lost.
  refusals: readonly string[]; // The reasons why the call fails if `apply` is set.
}
export interface LostPartition {
  partition: number;
  survivors: SurvivingReplica[]; // The replicas with data, the most advanced first.
  lostNodes: readonly string[]; // The nodes whose voters are lost.
  isComplete: boolean; // True if the first survivor is known to have every committed entry.
  missingEntries: number; // The first survivor lacks at least this many committed entries.
}
export interface SurvivingReplica {
  node: string;
  lastEpoch: number;
  lastIndex: number;
}
export interface RaiseVersionsRequest {
  hello: Hello | null;
  above: number;
  apply: boolean; // If false, the call only reports.
}
export interface RaiseVersionsReply {
  unordered: number[]; // The partitions whose records had no sufficient jump before this call.
  unfinished: number[]; // The other partitions that have yet to jump, or to regain their voters.
  gap: number; // How far above `above` a jump ends.
}
export type SplitOrder = 'SPLIT_STATUS' | 'SPLIT_PLAN' | 'SPLIT_START' | 'SPLIT_STOP' | 'SPLIT_CONFIGURE';
export interface SplitRequest {
  hello: Hello | null;
  order: SplitOrder;
  partitions: number; // The count to reach. For SPLIT_PLAN, 0 means that of the split in progress, or else the next doubling.
  force: boolean; // Starts despite the estimate of disk space.
  automatic?: boolean;
  sizeBytes?: number;
  requestsPerSecond?: number;
}
export interface SplitReply {
  json: string; // A SplitReplyJson of src/admin/model/splits.ts.
}
export interface LinksRequest {
  hello: Hello | null;
  role: ClusterRole | null; // Replaces the role, if its revision is that of the current one.
  report: LinkReport | null;
  verdict?: CopyVerdict | null; // Some servers of protocol 9 ignore it.
}
/** The verdict of a standby's service on whether the copy is complete. It sets ClusterRole.is_incomplete. */
export interface CopyVerdict {
  isIncomplete: boolean;
  revision: number; // "Complete" counts only while the role still has this revision and this `judged_at`.
  judgedAt: number;
}
/** The report that a link's service sends to its source and its target. */
export interface LinkReport {
  peerId: string; // The id of the other cluster.
  direction: 'in' | 'out'; // "out" to the source, and "in" to the target.
  state: 'copying' | 'following' | 'gap' | 'unknown'; // "copying", "following", "gap" or "unknown".
  lagMs: number;
  waitingFor: string;
  isAdvancing: boolean; // True if the link has written a step in the last seconds.
  relation?: string; // How the target's history relates to the source's, such as "behind".
  isSourceReadOnly?: boolean; // True if the source's role refuses writes.
  sendsVerdicts?: boolean; // False from a service that cannot copy to a standby that refuses reads.
}
export interface LinksReply {
  role: ClusterRole | null; // The stored role.
}
export interface MoveTopologyRequest {
  hello: Hello | null;
  to: string; // The target store: embedded, or etcd://HOST:PORT[,HOST:PORT][/PREFIX]
  onlyCheck: boolean; // Dry run: only checks whether the move is possible.
}
export interface MoveTopologyReply {
  state: 'possible' | 'moved' | 'there'; // One of `possible` (dry run), `moved`, or `there` (the topology was already in the target store).
  from: string;
  to: string;
  router: string; // The router that moves the topology to the other store.
  records: number;
  copy: string; // Location of the copy of the topology that the move leaves behind.
}
export interface GiveUpRequest {
  hello: Hello | null;
  partitions: readonly number[];
}
export interface GiveUpReply {
  ranges: number;
}
export interface AdminRequest {
  hello: Hello | null;
  recordsTag?: string; // For callers that poll a router: the `records_tag` of the last reply, or empty. If present, the reply has no `replicas`, and if it is still current, its topology has no `records`. Nodes ignore it.
}
export interface StatusReply {
  topology: Topology | null;
  nodes: NodeStatus[];
  replicas: ReplicaReport[]; // From a router, the reports of all leaders. From a node, the reports of its own replicas.
  json: string; // Further statistics, as JSON.
  recordsTag?: string; // Identifies the topology's `records`. Present if the request had such a tag.
}
export interface NodeStatus {
  id: string;
  diskBytes: number;
  diskFull: boolean;
  draining: boolean;
  security?: Security | null; // Absent if the node uses plain text on loopback only.
  vitals?: NodeVitals | null; // Absent until the node has reported them.
}
export interface SlowLogRequest {
  hello: Hello | null;
  limit: number; // Maximum number of entries to return, at most 256. 0 means 20.
}
export interface SlowReply {
  entries: SlowEntry[]; // The newest first.
  missing: MissingProcess[];
  isClusterWide: boolean; // True if a router has queried the other processes.
}
/** The slowest of some calls that were slow for the same reason at about the same time. */
export interface SlowEntry {
  timeMs: number; // When the request ended, in ms since the Unix epoch.
  process: string; // Id of the router or node that measured the request.
  role: 'router' | 'node';
  operation: string;
  partition: number;
  node: string; // Id of the node that handled the request. Empty if a router found none.
  code: string; // "OK" or an error code.
  traceId: string;
  calls: number;
  timing: Timing | null;
}
/** A router or node that could not be queried. */
export interface MissingProcess {
  process: string;
  problem: string;
}
export interface SampleRequest {
  hello: Hello | null;
  hotKeys: number; // Maximum number of hot keys to include. 0 means none.
  partitionCounts: boolean; // Includes each node's cumulative reads and writes by partition.
  partitionLags: boolean; // Includes the replication lag of each partition.
  eventsAfter?: number; // Includes the latest events, at most 100, that have a higher id.
}
export interface SampleReply {
  json: string; // A ClusterSample of src/admin/samples/sample.ts; for a router, a LocalSample.
  hot: HotReply | null; // Absent if no hot keys were requested.
  events: EventEntry[]; // The oldest first.
}
export interface EventsRequest {
  hello: Hello | null;
  after?: number; // Selects the first events that have a higher id. Absent selects the latest.
  limit: number; // Maximum number of events to return. 0 means 100.
}
export interface EventsReply {
  events: EventEntry[]; // The oldest first.
}
/** Something that happened to the cluster. See ClusterEvent in src/common/cluster/cluster-event.ts. */
export interface EventEntry {
  id: number;
  time: number; // In ms since the Unix epoch.
  kind: string;
  severity: string;
  subject: string;
  message: string;
  partitionCount: number;
}
export interface TransactionsRequest {
  hello: Hello | null;
  limit: number; // Maximum number of conflict keys to return. 0 means 10.
  id: string; // Selects one transaction, however young it is. Empty selects all that wait.
}
/** Counts are cumulative since each node started. Rates cover about the last 30 seconds. */
export interface TransactionsReply {
  commits: number;
  conflicts: ConflictCount[];
  commitsPerSecond: number;
  conflictsPerSecond: number;
  keys: ConflictedKey[]; // The keys with the most recent conflicts, in descending order.
  waiting: TransactionWait[]; // From a router. The oldest first.
  isTruncated: boolean; // True if waiting transactions were left out.
  missing: MissingProcess[];
  local: LocalTransactions | null; // From a node.
}
export interface ConflictCount {
  reason: TransactionConflict['reason']; // As in TransactionConflict.
  count: number;
}
export interface ConflictedKey {
  keyspace: string;
  key: Uint8Array;
  partition: number;
  conflictsPerSecond: number;
}
/** A transaction that holds locks and does not finish. See WaitingTransaction in src/admin/reports/transaction-figures.ts for the fields. */
export interface TransactionWait {
  id: string;
  home: number;
  ageMs: number;
  isCommitted: boolean;
  written: number[];
  participants: ParticipantState[];
  keys: LockedKey[];
  waitsFor: AwaitedPartition[];
}
export interface ParticipantState {
  partition: number;
  state: 'locked' | 'released' | 'unknown'; // One of: locked, released, unknown.
}
export interface LockedKey {
  keyspace: string;
  key: Uint8Array;
  partition: number;
}
export interface AwaitedPartition {
  partition: number;
  reason: 'no_quorum' | 'no_leader' | 'no_answer' | 'decisions_lost' | 'slow'; // One of: no_quorum, no_leader, no_answer, decisions_lost, slow.
}
/** The locks and decisions of unfinished transactions in the replicas of one node, both leaders and followers. */
export interface LocalTransactions {
  locks: LocalLock[];
  decisions: LocalDecision[];
  serving: number[]; // The partitions that the node leads, and in which a quorum answers it.
  isolated: number[]; // The partitions that the node leads, but in which no quorum answers it.
}
export interface LocalLock {
  id: string; // Id of the transaction.
  partition: number;
  index: number; // Index of the `prepare` entry.
  ageMs: number;
  written: number[]; // All partitions that the transaction writes.
  keys: LockedKey[]; // The first few keys. Written keys come first.
  isHomeLost: boolean; // True if the home has told this leader that it has lost its decisions.
  home: number;
}
/** A home's record that a transaction has committed. */
export interface LocalDecision {
  id: string;
  ageMs: number;
  votes: LogPosition[]; // The `prepare` entry of each participant that writes.
  home: number;
}
export interface SettleRequest {
  hello: Hello | null;
  id: string; // Id of the transaction.
  commit: boolean; // True applies the prepared parts. False drops them.
  lock: LogPosition | null; // From a router: the `prepare` entry whose lock the node ends.
}
export interface SettleReply {
  settled: number[]; // The participants whose locks have ended.
  remaining: number[]; // The participants that may still hold a lock. Repeat the call for them.
}
export interface HotRequest {
  hello: Hello | null;
  limit: number; // Maximum number of keys, and of partitions, to return. 0 means 10.
  partition?: number; // Restricts the keys to those of one partition.
}
/** Load statistics. All rates are operations per second over approximately the last `seconds` seconds. */
export interface HotReply {
  seconds: number;
  reads: number; // Total read rate over all keys.
  writes: number;
  keys: readonly HotKey[]; // The hottest keys, in descending order of request rate.
  partitions: readonly HotPartition[];
  nodes: readonly HotNode[]; // In a router's reply: the totals that each node reported.
  salts: readonly SaltedKey[]; // The salted keys of the partitions that the reporting nodes lead.
}
export interface HotKey {
  keyspace: string;
  key: Uint8Array;
  partition: number;
  reads: number;
  writes: number;
  error: number; // Error bound: the key's true rate may be higher by this much.
  counter: boolean; // True if the last counted write was an increment.
}
export interface HotPartition {
  partition: number;
  reads: number;
  writes: number;
}
export interface HotNode {
  node: string;
  reads: number;
  writes: number;
  problem: string; // Why this node is missing from the totals. Empty if it is included.
}
/** A hot key that has copies or is meant to have them. */
export interface SaltedKey {
  keyspace: string;
  key: Uint8Array;
  partition: number; // The key's home partition.
  node: string; // The node that leads the home partition. Empty if unknown.
  copies: readonly KeyCopy[];
  waitingWrites: number; // Number of writes that are waiting for the copies to be dropped.
  automatic: boolean; // True if the node salted the key automatically, and will unsalt it when it is no longer hot.
}
/** A copy of a salted key. */
export interface KeyCopy {
  partition: number;
  node: string; // The node that leads the copy's partition. Empty if unknown.
  held: boolean; // True if the copy serves reads, as far as the leader of the key's home partition knows.
}
export interface HashRequest {
  hello: Hello | null;
  partition: number;
}
export interface HashReply {
  replica: string;
  appliedIndex: number;
  hash: string;
  rows: number;
}
export interface SetAckRequest {
  hello: Hello | null;
  keyspace: string; // The keyspace whose default is set. Empty sets the cluster's default.
  ack: AckName; // The new default. ACK_DEFAULT removes a keyspace's override, or resets the cluster's default to ACK_QUORUM.
  isCopy?: boolean; // True if a link copies the primary's level. A standby refuses other changes.
}
export type MovesOrder = 'MOVES_TELL' | 'MOVES_PREVIEW' | 'MOVES_RUN' | 'MOVES_ABORT' | 'MOVES_CONFIGURE' | 'MOVES_MEMBERSHIP' | 'MOVES_EXPLAIN' | 'MOVES_FORGET';
/** A partial update of MoveSettings. Absent fields keep their values. */
export interface MoveChange {
  bytesPerSecond?: number;
  perNode?: number;
  lostAfterSeconds?: number;
  automatic?: boolean;
  leaderZone?: string;
  ignoreSickNodes?: boolean;
}
export interface MovesRequest {
  hello: Hello | null;
  order: MovesOrder;
  settings: MoveChange | null; // Absent leaves the settings unchanged.
  replicationFactor: number; // 0 leaves the replication factor unchanged.
  node: string;
  membership: Membership;
  partition: number;
}
export interface MovesReply {
  state: string; // State of the plan of replica moves: none, running, aborting, done or aborted. For MOVES_PREVIEW it is preview.
  reason: string; // Why the plan of replica moves was made.
  moves: readonly Move[];
  stuck: readonly StuckVoter[];
  settings: MoveSettings | null;
  replicationFactor: number;
  choices: readonly NodeChoice[];
  bytesPerSecond: number; // Rate at which row data was copied in the last few seconds, summed over all nodes.
  plan: string; // Id of the plan that this reply describes. For MOVES_RUN and MOVES_ABORT, the plan that the command created, joined or ended. Empty if there is no plan, and then `moves` is empty too.
  overfull: readonly OverfullNode[]; // The nodes that hold more voters than their share allows, now or, for a preview, after the planned moves.
  avoidsSickNodes?: boolean; // False if the rule for sick nodes is off.
}
/** A node that holds more voters than its share allows. This happens when partitions need a voter in its zone and the zone has no other node to take them. */
export interface OverfullNode {
  node: string;
  voters: number;
  bound: number;
}
export interface Move {
  partition: number;
  from: string; // The source node. Empty if the move only adds a voter.
  to: string; // The target node. Empty if the move only removes a voter.
  state: string; // One of done, active, waiting.
  reason: string; // The reason why the move is waiting.
  bytes: number; // Size of the replica's tables on the leader's disk. 0 if unknown, or if all of its data is still in memory.
  copied: number; // How many of the replica's `bytes` have been copied, estimated by counting rows.
  sender: string; // The node that currently leads the partition and would send the data. Empty if there is no leader.
}
/** A voter that should be moved off its node, but for which no target node is available. */
export interface StuckVoter {
  partition: number;
  node: string;
}
/** Whether and why a node holds a replica of a partition. Nodes are listed in the order in which the hash ring proposes them. */
export interface NodeChoice {
  node: string;
  votes: boolean;
  reason: string;
  learns: boolean; // True if the node has a learner replica that is catching up.
}
export interface ScrubRequest {
  hello: Hello | null;
  run: number; // Id of the scrub to poll. 0 starts a scrub.
  partitions: readonly number[]; // The partitions to scrub when starting a scrub. Empty means all.
}
export interface ScrubReply {
  run: number;
  partitions: readonly PartitionScrub[];
}
export type ScrubState = 'SCRUB_RUNNING' | 'SCRUB_AGREED' | 'SCRUB_DIFFERS' | 'SCRUB_DAMAGED' | 'SCRUB_NO_QUORUM' | 'SCRUB_UNDECIDED' | 'SCRUB_UNAVAILABLE';
/** The status of one scrub of one partition. */
export interface PartitionScrub {
  partition: number;
  state: ScrubState;
  index: number; // Log index at which the replicas are compared. 0 until the scrub starts.
  hash: string; // The hash on which a quorum agrees, if there is one.
  rows: number; // Number of rows checked so far on one replica.
  bytes: number;
  voters: number;
  differing: readonly Replica[];
  damaged: readonly Replica[];
  repaired: boolean; // True once no differing or damaged replica is a voter any more, and the partition has its full number of voters.
  reason: string; // Why the scrub is inconclusive (SCRUB_UNDECIDED) or has not started.
}
/** The methods of all services. */
export interface Rpcs {
  session: { request: ClientMessage; response: ServerMessage };
  get: { request: UnaryRequest; response: Value };
  put: { request: UnaryRequest; response: Receipt };
  delete: { request: UnaryRequest; response: Receipt };
  increment: { request: UnaryRequest; response: Receipt };
  batch: { request: UnaryRequest; response: Receipt };
  transact: { request: UnaryRequest; response: Receipt };
  watch: { request: Hello; response: TopologyMessage };
  attach: { request: NodeMessage; response: ControllerMessage };
  subscribe: { request: Hello; response: PeerBatch };
  status: { request: AdminRequest; response: StatusReply };
  hashPartition: { request: HashRequest; response: HashReply };
  setAck: { request: SetAckRequest; response: AckDefaults };
  scrub: { request: ScrubRequest; response: ScrubReply };
  moves: { request: MovesRequest; response: MovesReply };
  hot: { request: HotRequest; response: HotReply };
  slow: { request: SlowLogRequest; response: SlowReply };
  sample: { request: SampleRequest; response: SampleReply };
  events: { request: EventsRequest; response: EventsReply };
  transactions: { request: TransactionsRequest; response: TransactionsReply };
  settle: { request: SettleRequest; response: SettleReply };
  backups: { request: BackupsRequest; response: BackupsReply };
  recover: { request: RecoverRequest; response: RecoverReply };
  raiseVersions: { request: RaiseVersionsRequest; response: RaiseVersionsReply };
  split: { request: SplitRequest; response: SplitReply };
  links: { request: LinksRequest; response: LinksReply };
  giveUp: { request: GiveUpRequest; response: GiveUpReply };
  moveTopology: { request: MoveTopologyRequest; response: MoveTopologyReply };
  access: { request: AccessRequest; response: AccessReply };
  storeAccess: { request: StoreAccessRequest; response: StoreAccessReply };
  tellAccess: { request: TellAccessRequest; response: TellAccessReply };
  reportReach: { request: ReportReachRequest; response: ReportReachReply };
  profile: { request: ProfileRequest; response: ProfileReply };
}
