/** @generated from proto/ringkeep.proto by `node scripts/make-schema.mjs`. Do not edit. */
/**
 * The messages as the codecs deliver them: camelCase, enums by name, defaults filled in, absent messages null. Integers are numbers;
 * a signed one of 64 bits is a number while it is a safe integer, else a bigint. The pure cores speak these shapes directly: there
 * is no second model to translate into.
 */
import type { Outcome } from '../../common/errors.ts';
import type { Topology, AckDefaults, MoveSettings, RouterRecord, StoredAccess, Membership, Replica } from '../../common/topology.ts';

export type ReplicaState = 'follower' | 'leader' | 'learner' | 'damaged' | 'removed';
/** The first message of every stream, from the side that opened it. */
export interface Hello {
  protocolMin: number;
  protocolMax: number;
  clusterId: string; // empty: not known yet, any cluster is accepted
  role: 'client' | 'router' | 'node'; // client, router, node
  nodeId: string; // of the caller, when it is a node
  incarnation: string;
  boot: number;
  clientId: Uint8Array; // 16 random bytes; the deduplication session
  auth: Uint8Array; // `Bearer TOKEN` or `Basic …` as in HTTP; empty: the metadata `authorization` counts, or else the certificate
  expectedNode: string; // node id that the caller means to reach; empty: any
  storeId: string; // node to router: the topology store that it follows at present; empty: none
  router?: RouterRecord | null; // of a router that follows another one, or calls on a node that has not attached
}
export interface Welcome {
  protocol: number;
  clusterId: string;
  role: 'router' | 'node'; // node or router
  nodeId: string;
  boot: number;
  partitions: number;
  maxInFlight: number; // credit: requests that may wait for their end mark
  keyBytesMax: number;
  valueBytesMax: number;
  storeId: string; // of a router's topology store
  term?: number; // of a controller with a lease in etcd: a later one has a higher term, unless etcd was restored
  standby?: boolean; // a router that is not the controller: it gives no orders on this stream
}
/** An operating error (src/common/errors.ts). */
export interface Failure {
  code: string;
  outcome: Outcome; // applied, not_applied, unknown
  message: string;
  retryAfterMs: number;
  leader: string; // node id
  partition: number;
  epoch: number;
  logTime: number;
  version: number; // ACK_NOT_REACHED: of the write, and how many of the voters had it on their disks
  reached: number;
  voters: number;
}
export interface ClientMessage {
  hello: Hello | null; // in the first message only
  requests: Request[];
  cancels: number[]; // request ids whose replies are no longer wanted
  credits: Credit[]; // more replies for requests with many
}
export interface Credit {
  id: number;
  replies: number;
}
export interface ServerMessage {
  welcome: Welcome | null; // answers hello
  replies: Reply[];
  goaway: boolean; // no new requests please; open ones will be answered
  failure: Failure | null; // the stream ends after this
  routers?: readonly RouterRecord[]; // from a router: all of them, after the welcome and when they change; none: as before
}
export type AckName = 'ACK_QUORUM' | 'ACK_LEADER' | 'ACK_ALL' | 'ACK_DEFAULT';
export interface Request {
  id: number; // unique within the stream
  timeLeftMs: number;
  keyspace: string;
  key: Uint8Array;
  clientId: Uint8Array; // set by routers; empty: the stream's
  sequence: number; // per client and partition, from 1
  lowWater: number; // all smaller sequences of this client and partition have ended
  sessionTime: number; // log time told by a leader before the first attempt
  attempt: number; // from 1
  ack: AckName;
  traceParent: string; // of the caller, as in W3C Trace Context; servers hand it on, and do nothing else with it
  condition?: Condition | null; // put, delete and touch; absent: none
  operation: 'get' | 'put' | 'delete' | 'increment' | 'scan' | 'touch' | 'batch' | 'salt' | 'watch' | 'gets'; // names the field that is set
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
  sharedReads?: number; // of routers: so many more gets of clients are answered by this one
  idempotencyKey?: Uint8Array; // writes: the application's own, up to 64 bytes; kept with the result for a day
  saltIn?: number; // 1 more than the partition whose copy of the key is read, or whose sub-counter is incremented; 0: the key itself. Since protocol 3
  saltSet?: number; // increments with salt_in: the set that the sub-counter is of, as Salts.set told it
  beside?: number; // of clients to routers: the open get of this stream that is asked a second time, at another node; 0: none
}
/** What must hold of the key for a put or delete to take effect. A condition that does not hold is no error: the receipt says `condition_failed`, and nothing has been written. */
export type ConditionKind = 'CONDITION_NONE' | 'CONDITION_ABSENT' | 'CONDITION_EXISTS' | 'CONDITION_VERSION';
export interface Condition {
  kind: ConditionKind;
  version: number;
}
export type ReadLevelName = 'READ_LINEARIZABLE' | 'READ_QUORUM' | 'READ_SESSION' | 'READ_STALE';
export interface GetOperation {
  level: ReadLevelName;
  sessionIndex: number; // of READ_SESSION: what the session has seen of this partition; 0: nothing
  early: SessionMark[]; // of READ_SESSION: what was acknowledged to it before it was committed
  maxStalenessMs: number; // of READ_STALE; 0: any
}
/** A run of up to 128 linearizable gets in the partition of `Request.key`. It is no snapshot. Since protocol 5. */
export interface GetsOperation {
  keys: Uint8Array[];
}
export interface SessionMark {
  index: number;
  epoch: number;
}
/** Tags of codecs: 0 none, 1 bytes, 2 UTF-8 text, 3 JSON, 4 MessagePack, 5 decimal digits of a counter. Counters are read with tag 5, and a put with it sets one. */
export interface PutOperation {
  value: Uint8Array;
  codec: number;
  ttlMs: number; // the value goes after that time, by the leader's clock; 0: never
}
export type DeleteOperation = Record<string, never>;
export interface IncrementOperation {
  delta: number | bigint;
  ttlMs: number; // of a counter that this makes; one that is there keeps its own
  unread?: boolean; // the receipt need not tell the counter, and does not: a salted counter takes no others
}
/** Gives what the key holds another time to live, and a new version. An absent key is a condition that does not hold. */
export interface TouchOperation {
  ttlMs: number; // 0: it stays
}
/** Several writes and checks, all or nothing, under one version. All keys have one hash tag, `Request.key` is one of them; no key comes twice. If a condition fails, the receipt says `condition_failed`, and its items say which one. */
export interface BatchOperation {
  items: BatchItem[];
  run?: boolean; // up to 128 puts and deletes without conditions, whose keys need only share their partition. Since protocol 5
}
/** One command of a batch. */
export interface BatchItem {
  key: Uint8Array;
  condition?: Condition | null; // of put, delete and check
  operation: 'put' | 'delete' | 'increment' | 'check'; // names the field that is set
  put?: PutOperation | null;
  delete?: DeleteOperation | null;
  increment?: IncrementOperation | null;
  check?: CheckOperation | null;
}
/** Writes nothing: the batch depends on its condition. */
export type CheckOperation = Record<string, never>;
/** Spreads the reads of a hot key over copies in other partitions, on other nodes (docs/HOT-KEYS.md), or the increments of a counter over sub-counters there, or ends either. Nothing is deduplicated: what is there already is told. Since protocol 3. */
export interface SaltOperation {
  copies: number; // copies or sub-counters: as many as there are other nodes, at most; 0: none any more
  counter?: boolean; // sub-counters
  delta?: number | bigint; // of sub-counters: what each increment adds; 0: anything, and then no sum is linearizable
}
/** Where else a hot key can be asked for, or a counter be incremented. */
export interface Salts {
  partitions: number[]; // their leaders have a copy, as far as the teller knows; or the sub-counters are in them
  set?: number; // of sub-counters: their id, for Request.salt_set; 0: these are copies
  delta?: number | bigint; // of sub-counters: what each increment adds; 0: anything
  index?: number; // of sub-counters: their set is in effect once this entry of their home is decided
}
/** Rows of one partition in key order, at a linearizable read point per page, or in a read view. Fields from 5 on since protocol 4. */
export interface ScanOperation {
  partition: number;
  cursor: Uint8Array; // empty: from the start, or with `reverse` from the end
  bytesMax: number;
  allKeyspaces: boolean; // else only Request.keyspace
  from?: Uint8Array; // first key of the range; empty: that of the keyspace. Not with all_keyspaces
  to?: Uint8Array; // first key behind the range; empty: it has no end
  reverse?: boolean; // from the last key to the first
  rowsMax?: number; // of the page; 0: as many as fit
  content?: ScanContent;
  view?: string; // read in this view, which VIEW_OPEN has told; empty: as of now
  viewUse?: ViewUse;
  packed?: boolean; // the rows may come as Rows.packed. Not with all_keyspaces. Servers that do not know it tell Rows.rows
}
export type ScanContent = 'SCAN_ROWS' | 'SCAN_KEYS' | 'SCAN_COUNT';
/** A read view is a partition as it was at one moment. The node that has opened it keeps it, while it is used at least once a minute, until it stops or drops its replica; also when another node leads meanwhile. */
export type ViewUse = 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE';
/** What has been written in one partition behind an index of its log, in the log's order. Answered once there is something, or `wait_ms` are over. What is told is committed, and is everything up to Changes.index. TOO_OLD: the log has no entry behind `after` any more. Since protocol 4. */
export interface WatchOperation {
  partition: number;
  after: number;
  now: boolean; // tell only where the log is; `after` is not looked at
  from: Uint8Array; // range of keys in Request.keyspace, as of scans
  to: Uint8Array;
  allKeyspaces: boolean;
  keysOnly: boolean; // no values
  bytesMax: number; // of the answer, about; one entry of the log is never divided
  waitMs: number;
}
export interface Reply {
  id: number;
  end: boolean; // no more replies for this id
  result: 'value' | 'receipt' | 'failure' | 'rows' | 'changes' | 'values'; // names the field that is set
  value?: Value | null;
  receipt?: Receipt | null;
  failure?: Failure | null;
  rows?: Rows | null;
  changes?: Changes | null;
  values?: Values | null;
}
/** The answers to the first keys of a GetsOperation. Those left over are to be asked for one by one. */
export interface Values {
  values: Value[];
}
export interface Value {
  found: boolean;
  value: Uint8Array;
  codec: number;
  version: number; // 0: of a salted counter, which is of no single write
  epoch: number;
  partition: number;
  expiresAt: number; // ms since 1970 by the leader's clock; 0: never
  seenIndex: number; // the key's state is as of exactly this committed entry; from earlier builds, only an upper bound
  stalenessMs: number; // READ_STALE: whatever was acknowledged longer ago than that is seen
  salts?: Salts | null; // of a key that is salted
}
export interface Receipt {
  partition: number;
  epoch: number; // 0: a duplicate from so far back that the leader's log does not know it any more
  version: number;
  durability: 'leader' | 'quorum' | 'all'; // leader, quorum, all
  logTime: number;
  duplicate: boolean; // this attempt found the write already applied
  counter: number | bigint; // increments: the value after; of `unread` ones 0
  conditionFailed: boolean; // nothing was written; `version` is that of the value there, 0: none. Of a sub-counter: it is closed, for good
  index: number; // of the entry that this is the result of: `version`, unless a condition failed; 0: not known
  items: ReceiptItem[]; // of a batch that depends on what is there, in its order
  repeated: boolean; // the result of an earlier request with the same idempotency key
  salts?: Salts | null; // of SaltOperation: what is in effect now; of `unread` increments: where the next ones may go
}
export interface ReceiptItem {
  conditionFailed: boolean;
  version: number; // of what the key holds, or of what made the condition fail; 0: nothing, or another one has failed
  counter: number | bigint; // increments: the value after
}
export interface Rows {
  rows: Row[];
  cursor: Uint8Array; // continue here; empty: the end
  index?: number; // the entry that the page is as of; 0: told by a node that speaks an earlier protocol
  count?: number; // of SCAN_COUNT: rows of this page
  view?: string; // of VIEW_OPEN: to be named by what is read in it
  packed?: Uint8Array;
}
export interface Row {
  keyspace: string;
  key: Uint8Array;
  value: Uint8Array;
  codec: number;
  version: number;
  expiresAt?: number; // ms since 1970 by the leader's clock; 0: never, or told by an earlier protocol
}
export interface Changes {
  changes: Change[];
  index: number; // all up to this entry has been told
  more?: boolean; // the log has more that may have been acknowledged before the request
}
/** What a key holds since an entry of the log. */
export interface Change {
  keyspace: string;
  key: Uint8Array;
  version: number; // the entry's index; changes of one batch have the same
  deleted: boolean; // or expired
  value: Uint8Array;
  codec: number;
  expiresAt: number;
  touched: boolean; // it has the value that it had, which is not told, and expires at another time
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
  hello: Hello | null; // first message, with `register`
  register: Register | null;
  heartbeat: Heartbeat | null;
  sealReplies: SealReply[];
  reports: ReplicaReport[]; // changed replicas only; all of them in the first message
  topology: Topology | null; // first message: the last topology the node was pushed, for a wiped topology store
}
export interface Register {
  address: string;
  clientAddress: string;
  zone: string;
  pid: number;
  admittedBoot: number; // of the last run on this directory that it knows to have been admitted
  runs: readonly string[]; // random ids of that run and all since, the present one last
  durableLsn: number; // what its WAL holds durably; of a run that is not admitted: what the first such run has found; 2^53 - 1: its end is lost, and its replicas, which have no others, refuse all keys
  joins: boolean; // it was started to join a cluster that exists: no new one is formed of it
}
export interface Heartbeat {
  sequence: number;
  draining: boolean; // wants to stop: hand its leaderships over
  diskBytes: number;
  diskFull: boolean; // takes no copies of replicas, and when still less is free no writes
  durableLsn: number;
  figures: readonly ReplicaFigures[]; // of all replicas, now and then; else none
  security?: Security | null; // absent: plain text on loopback
}
/** How a process is protected. */
export interface Security {
  tls: 'on' | 'both' | 'off'; // on, both (plain text too), off
  exposed: boolean; // it takes plain text beyond loopback
  expiresAt: number; // of its certificate or that one's authority, ms since 1970; 0: it has none
  plainConnections: number; // with `both`: those that are open
}
export interface ReplicaFigures {
  partition: number;
  bytes: number; // about
  copied: number; // of a copy that is being made: so far
  load: number; // requests per second that it has taken as leader
}
/** What a node says of one of its replicas. The promise with its sets lets a wiped topology store be rebuilt. */
export interface ReplicaReport {
  partition: number;
  replica: string;
  state: ReplicaState; // follower, leader, learner, damaged, removed
  promiseEpoch: number;
  reservationId: string;
  configuration: number;
  voters: readonly Replica[];
  previousVoters: readonly Replica[];
  lastEpoch: number;
  lastIndex: number;
  commitIndex: number;
  appliedIndex: number;
  ledEpoch: number; // epoch it leads (appended its first entry); 0: none
  established: boolean; // an entry of led_epoch is committed
  paused: boolean; // stopped taking writes for a planned change
  levelTarget: string; // replica id that holds everything of the paused leader
  levelLearners: readonly string[]; // learners within reach of the log's end
  durableEpoch: number; // of its last entry that is fsynced; 0: none, or not known
}
export interface ControllerMessage {
  welcome: Welcome | null;
  failure: Failure | null;
  topology: Topology | null;
  seals: Seal[];
  prepares: Prepare[];
  addressCheck: AddressCheck | null;
  routers?: readonly RouterRecord[]; // from a router that stands by: where the controller is, or may be
}
/** Told when it changes: what the router found at the address that the node registered with. */
export interface AddressCheck {
  address: string;
  trouble: string; // empty: the node was reached there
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
  epoch: number; // of the seal that is answered
  reservationId: string;
  accepted: boolean;
  promiseEpoch: number; // when refused: what it has sworn to
  lastEpoch: number; // of its last entry, before the seal
  lastIndex: number;
}
/** Planned change: the leader of `epoch` stops taking writes and brings `target` level with everything. */
export interface Prepare {
  partition: number;
  epoch: number;
  target: string; // replica id
}
export interface PeerBatch {
  welcome: Welcome | null;
  failure: Failure | null;
  messages: PeerMessage[];
}
export interface PeerMessage {
  partition: number;
  from: string; // replica id
  to: string; // replica id
  epoch: number;
  relayed?: boolean; // by a voter, between the leaders of two partitions that do not reach each other
  body: 'append' | 'appendReply' | 'confirm' | 'confirmReply' | 'snapshotOffer' | 'snapshotPull' | 'snapshotChunk' | 'scrub' | 'probe' | 'probeReply' | 'copyOrder' | 'copyReply' | 'counterOrder' | 'counterReply'; // names the field that is set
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
}
/** From the leader of a hot key's partition, its home, to that of one that is to hold a copy of the key: `PeerMessage.partition` is the latter, `from` and `epoch` are of the former. Since protocol 3. */
export type CopyOrderKind = 'COPY_DROP' | 'COPY_INSTALL' | 'COPY_LOOK';
export interface CopyOrder {
  kind: CopyOrderKind;
  home: number; // partition
  number: number; // of the home leader's orders, from 1
  key: Uint8Array; // user key of the store
  confirm: boolean; // COPY_DROP: a quorum has confirmed the answering leader since this arrived
  token: string; // COPY_INSTALL
  value: Value | null; // COPY_INSTALL
}
export interface CopyReply {
  number: number; // of the order that is answered
  homeEpoch: number; // ... and its epoch
  token: string; // COPY_DROP: of the next COPY_INSTALL
  held: boolean; // a copy is there
  reads: number; // COPY_LOOK: of the copy, since the last one
}
/** From the leader of a salted counter's partition, its home, to that of one with a sub-counter, as for copies. Each may come late or again. Since protocol 3. */
export type CounterOrderKind = 'COUNTER_LOOK' | 'COUNTER_OPEN' | 'COUNTER_CLOSE' | 'COUNTER_FORGET' | 'COUNTER_ASK';
export interface CounterOrder {
  kind: CounterOrderKind;
  home: number; // partition
  number: number; // of the home leader's orders, from 1
  key: Uint8Array; // user key of the store
  set: number;
  delta: number | bigint; // of each increment; 0: any
}
export interface CounterReply {
  number: number; // of the order that is answered
  homeEpoch: number; // ... and its epoch
  closed: boolean;
  value: number | bigint;
}
export interface Append {
  configuration: number;
  prevIndex: number;
  prevEpoch: number;
  entries: Uint8Array[];
  commitIndex: number;
  voters: readonly Replica[]; // sets of the leader's promise; only while the receiver has not confirmed it
  sentAt: number; // sender's monotonic clock, echoed
  previousVoters: readonly Replica[];
  echo: number; // the newest `clock` of the receiver that came before a quorum was last asked; 0: none
  echoBoot: number; // ... and its `boot`
}
export interface AppendReply {
  success: boolean;
  matchIndex: number; // verified against this leader and durable here
  promiseEpoch: number; // when higher than the message's epoch: the sender is deposed
  hintIndex: number; // mismatch: try prev_index <= this
  sentAt: number;
  appliedIndex: number;
  diskFull: boolean;
  clock: number; // sender's monotonic clock, us
  boot: number; // its run: the clock begins anew with each
  readsStale?: boolean; // it serves stale reads, whose bounds need frequent appends. Since protocol 5
}
/** For quorum reads, between any two voters of a partition: what is the newest entry that touches each of these keys? */
export interface Probe {
  round: number;
  configuration: number;
  voters: readonly string[]; // replica ids; who has other ones, or another configuration, does not answer for it
  keys: Uint8Array[]; // user keys of the store
}
export interface ProbeReply {
  round: number;
  granted: boolean;
  newest: number[]; // in the order of the keys; of an absent key, the sender's newest decided entry
  commitIndex: number; // what the sender knows to be committed
  commitEpoch: number;
}
/** To the leader: the hash of the sender's rows at an applied index, or that one of them is damaged, or how far it has come. From the leader: your hash is the odd one out. */
export interface Scrub {
  index: number; // 0: it goes on
  hash: string;
  damaged: boolean; // from a follower, without a hash: since protocol 2
  underWay: number; // since protocol 2, as what follows: index of the one that goes on
  rows: number; // looked at so far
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
}
export interface SnapshotPull {
  snapshot: string;
  cursor: Uint8Array;
}
export interface SnapshotChunk {
  snapshot: string;
  cursor: Uint8Array; // the pull that this answers
  keys: Uint8Array[];
  values: Uint8Array[];
  next: Uint8Array;
  done: boolean;
  checksum: number; // CRC32C over lengths, keys and values
  gone: boolean; // the view no longer exists: start again
}
export interface AccessRequest {
  hello: Hello | null;
  order: string; // JSON, as src/common/access/requests.ts has it
}
export interface AccessReply {
  answer: string; // JSON
}
export interface StoreAccessRequest {
  hello: Hello | null;
  access: StoredAccess | null;
  basedOn: number; // revision
}
export interface StoreAccessReply {
  later: StoredAccess | null; // what is stored in its place; absent: it is stored
}
export interface TellAccessRequest {
  hello: Hello | null;
  access: StoredAccess | null;
}
export type TellAccessReply = Record<string, never>;
export interface MoveTopologyRequest {
  hello: Hello | null;
  to: string; // embedded, or etcd://HOST:PORT[,HOST:PORT][/PREFIX]
  onlyCheck: boolean; // nothing is moved
}
export interface MoveTopologyReply {
  state: 'possible' | 'moved' | 'there'; // possible, moved, there (it was there before)
  from: string;
  to: string;
  router: string; // that moves it
  records: number;
  copy: string; // where what was moved stays behind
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
}
export interface StatusReply {
  topology: Topology | null;
  nodes: NodeStatus[];
  replicas: ReplicaReport[]; // routers: the leaders'; nodes: their own
  json: string; // further figures
}
export interface NodeStatus {
  id: string;
  diskBytes: number;
  diskFull: boolean;
  draining: boolean;
  security?: Security | null; // absent: plain text on loopback
}
export interface HotRequest {
  hello: Hello | null;
  limit: number; // keys, and partitions; 0: 10
}
/** Rates are operations per second, of about the last `seconds`. */
export interface HotReply {
  seconds: number;
  reads: number; // of all keys
  writes: number;
  keys: readonly HotKey[]; // the most asked one first
  partitions: readonly HotPartition[];
  nodes: readonly HotNode[]; // of a router: what each node has told
  salts: readonly SaltedKey[]; // of the partitions that are led there
}
export interface HotKey {
  keyspace: string;
  key: Uint8Array;
  partition: number;
  reads: number;
  writes: number;
  error: number; // it may have had so many operations more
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
  problem: string; // why it is left out; empty: it is not
}
/** A hot key that has copies, or should have some. */
export interface SaltedKey {
  keyspace: string;
  key: Uint8Array;
  partition: number; // its home
  node: string; // that leads it; empty: not known
  copies: readonly KeyCopy[];
  waitingWrites: number; // until the copies are gone
  automatic: boolean; // its node has salted it, and unsalts it once it is not hot any more
}
/** A copy of a salted key. */
export interface KeyCopy {
  partition: number;
  node: string; // that leads it; empty: not known
  held: boolean; // it answers reads, as far as the home knows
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
  keyspace: string; // empty: the cluster's
  ack: AckName; // ACK_DEFAULT: the keyspace has none of its own any more; the cluster has ACK_QUORUM
}
export type MovesOrder = 'MOVES_TELL' | 'MOVES_PREVIEW' | 'MOVES_RUN' | 'MOVES_ABORT' | 'MOVES_CONFIGURE' | 'MOVES_MEMBERSHIP' | 'MOVES_EXPLAIN' | 'MOVES_FORGET';
/** Of MoveSettings what is to be changed; the rest stays as it is. */
export interface MoveChange {
  bytesPerSecond?: number;
  perNode?: number;
  lostAfterSeconds?: number;
  automatic?: boolean;
  leaderZone?: string;
}
export interface MovesRequest {
  hello: Hello | null;
  order: MovesOrder;
  settings: MoveChange | null; // absent: as before
  replicationFactor: number; // 0: as before
  node: string;
  membership: Membership;
  partition: number;
}
export interface MovesReply {
  state: string; // none, running, aborting, done, aborted; of a preview: preview
  reason: string; // why there is this plan
  moves: readonly Move[];
  stuck: readonly StuckVoter[];
  settings: MoveSettings | null;
  replicationFactor: number;
  choices: readonly NodeChoice[];
  bytesPerSecond: number; // of rows that have been copied in the last seconds, all nodes together
  plan: string; // that is told of. To RUN or ABORT: the one that this has made, joined or ended; empty: none, and no moves
  overfull: readonly OverfullNode[]; // now, or of a preview: once it is done
}
/** A node with more voters than its share allows: only it has the zones that partitions need. */
export interface OverfullNode {
  node: string;
  voters: number;
  bound: number;
}
export interface Move {
  partition: number;
  from: string; // node; empty: a voter is added
  to: string; // node; empty: a voter is given up
  state: string; // done, active, waiting
  reason: string; // what it waits for
  bytes: number; // of the replica's tables on its leader's disk; 0: not known, or all of it is in memory only
  copied: number; // of these, as far as the copy has got, about: rows are counted
  sender: string; // node that leads the partition now, and would send them; empty: none
}
/** A voter that should not stay where it is, and has nowhere to go. */
export interface StuckVoter {
  partition: number;
  node: string;
}
/** How a node stands to a partition, in the order in which the ring offers them. */
export interface NodeChoice {
  node: string;
  votes: boolean;
  reason: string;
  learns: boolean; // it has a replica that catches up
}
export interface ScrubRequest {
  hello: Hello | null;
  run: number; // 0: begin one
  partitions: readonly number[]; // to begin with; none: all
}
export interface ScrubReply {
  run: number;
  partitions: readonly PartitionScrub[];
}
export type ScrubState = 'SCRUB_RUNNING' | 'SCRUB_AGREED' | 'SCRUB_DIFFERS' | 'SCRUB_DAMAGED' | 'SCRUB_NO_QUORUM' | 'SCRUB_UNDECIDED' | 'SCRUB_UNAVAILABLE';
/** What is known of one scrub of one partition. */
export interface PartitionScrub {
  partition: number;
  state: ScrubState;
  index: number; // as of which entry; 0 before it has begun
  hash: string; // of a quorum, if there is one
  rows: number; // looked at on one replica so far
  bytes: number;
  voters: number;
  differing: readonly Replica[];
  damaged: readonly Replica[];
  repaired: boolean; // none of them votes any more, and there are as many voters as there should be
  reason: string; // why it is not decided, or has not begun
}
/** The methods of all services. */
export interface Rpcs {
  session: { request: ClientMessage; response: ServerMessage };
  get: { request: UnaryRequest; response: Value };
  put: { request: UnaryRequest; response: Receipt };
  delete: { request: UnaryRequest; response: Receipt };
  increment: { request: UnaryRequest; response: Receipt };
  batch: { request: UnaryRequest; response: Receipt };
  watch: { request: Hello; response: TopologyMessage };
  attach: { request: NodeMessage; response: ControllerMessage };
  subscribe: { request: Hello; response: PeerBatch };
  status: { request: AdminRequest; response: StatusReply };
  hashPartition: { request: HashRequest; response: HashReply };
  setAck: { request: SetAckRequest; response: AckDefaults };
  scrub: { request: ScrubRequest; response: ScrubReply };
  moves: { request: MovesRequest; response: MovesReply };
  hot: { request: HotRequest; response: HotReply };
  giveUp: { request: GiveUpRequest; response: GiveUpReply };
  moveTopology: { request: MoveTopologyRequest; response: MoveTopologyReply };
  access: { request: AccessRequest; response: AccessReply };
  storeAccess: { request: StoreAccessRequest; response: StoreAccessReply };
  tellAccess: { request: TellAccessRequest; response: TellAccessReply };
}
