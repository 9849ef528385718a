/**
 * TypeScript shapes of proto/ringkeep.proto, exactly as proto-loader delivers them (camelCase, numbers for 64-bit
 * integers, enum names, defaults filled in, absent messages null). The pure cores speak these shapes directly: there
 * is no second model to translate into. A test compares them with the schema.
 */
import type { Outcome } from '../../common/errors.ts';
import type { AckLevel, Replica, Topology } from '../../common/topology.ts';

export type * from './peer-messages.ts';

export interface Hello {
  protocolMin: number;
  protocolMax: number;
  clusterId: string;
  role: 'client' | 'router' | 'node';
  nodeId: string;
  incarnation: string;
  boot: number;
  clientId: Uint8Array;
  auth: Uint8Array;
  expectedNode: string;
  storeId: string;
}

export interface Welcome {
  protocol: number;
  clusterId: string;
  role: 'router' | 'node';
  nodeId: string;
  boot: number;
  partitions: number;
  maxInFlight: number;
  keyBytesMax: number;
  valueBytesMax: number;
  storeId: string;
}

export interface Failure {
  code: string;
  outcome: Outcome;
  message: string;
  retryAfterMs: number;
  leader: string;
  partition: number;
  epoch: number;
  logTime: number;
  version: number;
  reached: number;
  voters: number;
}

// ------------------------------------------------------------ client data path

export type AckName = AckLevel | 'ACK_DEFAULT';

export type ConditionKind = 'CONDITION_NONE' | 'CONDITION_ABSENT' | 'CONDITION_EXISTS' | 'CONDITION_VERSION';
export interface Condition {
  kind: ConditionKind;
  version: number;
}
export interface PutOperation {
  value: Uint8Array;
  codec: number;
  ttlMs: number;
}
export interface TouchOperation {
  ttlMs: number;
}
/** 64 bits: a number while it is a safe integer, else a bigint. */
export interface IncrementOperation {
  delta: number | bigint;
  ttlMs: number;
  /** The receipt need not tell the counter, and does not. */
  unread?: boolean;
}
/** One command of a batch; `operation` names the field that is set. */
export interface BatchItem {
  key: Uint8Array;
  condition?: Condition | null;
  operation: 'put' | 'delete' | 'increment' | 'check';
  put?: PutOperation | null;
  delete?: Record<string, never> | null;
  increment?: IncrementOperation | null;
  check?: Record<string, never> | null;
}
/** Of a hot key; 0 copies: it is a key like any other again. */
export interface SaltOperation {
  copies: number;
  /** Sub-counters instead of copies; `delta`: what each increment adds, 0: anything. */
  counter?: boolean;
  delta?: number | bigint;
}
/** Partitions whose leaders have a copy of a hot key, or sub-counters of a counter. */
export interface Salts {
  partitions: number[];
  /** Of sub-counters: their id; 0: these are copies. */
  set?: number;
  delta?: number | bigint;
  /** Of sub-counters: their set is in effect once this entry of their home is decided. */
  index?: number;
}
export interface BatchOperation {
  items: BatchItem[];
}
export type ScanContent = 'SCAN_ROWS' | 'SCAN_KEYS' | 'SCAN_COUNT';
export type ViewUse = 'VIEW_NONE' | 'VIEW_OPEN' | 'VIEW_CLOSE';
export interface ScanOperation {
  partition: number;
  cursor: Uint8Array;
  bytesMax: number;
  allKeyspaces: boolean;
  from?: Uint8Array;
  to?: Uint8Array;
  reverse?: boolean;
  rowsMax?: number;
  content?: ScanContent;
  view?: string;
  viewUse?: ViewUse;
}
export interface WatchOperation {
  partition: number;
  after: number;
  now: boolean;
  from: Uint8Array;
  to: Uint8Array;
  allKeyspaces: boolean;
  keysOnly: boolean;
  bytesMax: number;
  waitMs: number;
}

export type ReadLevelName = 'READ_LINEARIZABLE' | 'READ_QUORUM' | 'READ_SESSION' | 'READ_STALE';
export interface SessionMark {
  index: number;
  epoch: number;
}
export interface GetOperation {
  level: ReadLevelName;
  sessionIndex: number;
  early: SessionMark[];
  maxStalenessMs: number;
}

/** `operation` names the field that is set. */
export interface Request {
  id: number;
  timeLeftMs: number;
  keyspace: string;
  key: Uint8Array;
  clientId: Uint8Array;
  sequence: number;
  lowWater: number;
  sessionTime: number;
  attempt: number;
  ack: AckName;
  traceParent: string;
  condition?: Condition | null;
  operation: 'get' | 'put' | 'delete' | 'increment' | 'scan' | 'touch' | 'batch' | 'salt' | 'watch';
  idempotencyKey?: Uint8Array;
  /** Of a router: so many more gets of clients are answered by this one. */
  sharedReads?: number;
  /** 1 more than the partition whose copy of the key is read, or whose sub-counter is incremented; 0: the key itself. */
  saltIn?: number;
  /** Of increments with `saltIn`: the set of the sub-counter. */
  saltSet?: number;
  /** Of a client to a router: the id of the open get that this is the second attempt of; 0: of none. */
  beside?: number;
  get?: GetOperation | null;
  put?: PutOperation | null;
  delete?: Record<string, never> | null;
  increment?: IncrementOperation | null;
  scan?: ScanOperation | null;
  touch?: TouchOperation | null;
  batch?: BatchOperation | null;
  salt?: SaltOperation | null;
  watch?: WatchOperation | null;
}

export interface Value {
  found: boolean;
  value: Uint8Array;
  codec: number;
  version: number;
  epoch: number;
  partition: number;
  expiresAt: number;
  seenIndex: number;
  stalenessMs: number;
  /** Of a key that is salted. */
  salts?: Salts | null;
}

export interface Receipt {
  partition: number;
  epoch: number;
  version: number;
  durability: 'leader' | 'quorum' | 'all';
  logTime: number;
  duplicate: boolean;
  /** 64 bits, as `delta`. */
  counter: number | bigint;
  conditionFailed: boolean;
  index: number;
  items: ReceiptItem[];
  repeated: boolean;
  /** Of a salt operation: what is in effect now. */
  salts?: Salts | null;
}

export interface ReceiptItem {
  conditionFailed: boolean;
  version: number;
  counter: number | bigint;
}

export interface Row {
  keyspace: string;
  key: Uint8Array;
  value: Uint8Array;
  codec: number;
  version: number;
  expiresAt?: number;
}
export interface Rows {
  rows: Row[];
  cursor: Uint8Array;
  index?: number;
  count?: number;
  view?: string;
}

/** What a key holds since the entry at `version`. */
export interface Change {
  keyspace: string;
  key: Uint8Array;
  version: number;
  deleted: boolean;
  value: Uint8Array;
  codec: number;
  expiresAt: number;
  /** It has the value that it had, which is not told, and expires at another time. */
  touched: boolean;
}
export interface Changes {
  changes: Change[];
  /** All up to this entry has been told. */
  index: number;
  /** The log has more, which may have been acknowledged before the request. */
  more?: boolean;
}

export interface Reply {
  id: number;
  end: boolean;
  result: 'value' | 'receipt' | 'failure' | 'rows' | 'changes';
  value?: Value | null;
  receipt?: Receipt | null;
  failure?: Failure | null;
  rows?: Rows | null;
  changes?: Changes | null;
}

export interface Credit {
  id: number;
  replies: number;
}
export interface ClientMessage {
  hello: Hello | null;
  requests: Request[];
  cancels: number[];
  credits: Credit[];
}
export interface ServerMessage {
  welcome: Welcome | null;
  replies: Reply[];
  goaway: boolean;
  failure: Failure | null;
}
export interface UnaryRequest {
  hello: Hello | null;
  request: Request | null;
}

export interface TopologyMessage {
  topology: Topology | null;
  failure: Failure | null;
}

// ------------------------------------------------------------ control

export interface Register {
  address: string;
  clientAddress: string;
  zone: string;
  pid: number;
  admittedBoot: number;
  runs: readonly string[];
  durableLsn: number;
  /** It was started to join a cluster that exists: no new one is formed of it. */
  joins: boolean;
}
export interface Heartbeat {
  sequence: number;
  draining: boolean;
  diskBytes: number;
  diskFull: boolean;
  durableLsn: number;
  figures: readonly ReplicaFigures[];
}
export interface ReplicaFigures {
  partition: number;
  bytes: number;
  copied: number;
  load: number;
}
export type ReplicaState = 'follower' | 'leader' | 'learner' | 'damaged' | 'removed';
export interface ReplicaReport {
  partition: number;
  replica: string;
  state: ReplicaState;
  promiseEpoch: number;
  reservationId: string;
  configuration: number;
  voters: readonly Replica[];
  previousVoters: readonly Replica[];
  lastEpoch: number;
  lastIndex: number;
  commitIndex: number;
  appliedIndex: number;
  ledEpoch: number;
  established: boolean;
  paused: boolean;
  levelTarget: string;
  levelLearners: readonly string[];
  durableEpoch: number;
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
  epoch: number;
  reservationId: string;
  accepted: boolean;
  promiseEpoch: number;
  lastEpoch: number;
  lastIndex: number;
}
export interface Prepare {
  partition: number;
  epoch: number;
  target: string;
}
export interface NodeMessage {
  hello: Hello | null;
  register: Register | null;
  heartbeat: Heartbeat | null;
  sealReplies: SealReply[];
  reports: ReplicaReport[];
  topology: Topology | null;
}
export interface ControllerMessage {
  welcome: Welcome | null;
  failure: Failure | null;
  topology: Topology | null;
  seals: Seal[];
  prepares: Prepare[];
  addressCheck: AddressCheck | null;
}
export interface AddressCheck {
  address: string;
  trouble: string;
}
