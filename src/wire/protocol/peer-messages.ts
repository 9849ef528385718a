/**
 * TypeScript shapes of what replicas send to each other, exactly as the codec delivers them (messages.ts has the others, and the rules).
 */
import type { Replica } from '../../common/topology.ts';
import type { Failure, Value, Welcome } from './messages.ts';

export interface Append {
  configuration: number;
  prevIndex: number;
  prevEpoch: number;
  entries: Uint8Array[];
  commitIndex: number;
  voters: readonly Replica[];
  previousVoters: readonly Replica[];
  sentAt: number;
  echo: number;
  echoBoot: number;
}
export interface AppendReply {
  success: boolean;
  matchIndex: number;
  promiseEpoch: number;
  hintIndex: number;
  sentAt: number;
  appliedIndex: number;
  diskFull: boolean;
  clock: number;
  boot: number;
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
  cursor: Uint8Array;
  keys: Uint8Array[];
  values: Uint8Array[];
  next: Uint8Array;
  done: boolean;
  checksum: number;
  gone: boolean;
}
export interface Scrub {
  index: number;
  hash: string;
  damaged: boolean;
  underWay: number;
  rows: number;
  bytes: number;
}
export interface Probe {
  round: number;
  configuration: number;
  voters: readonly string[];
  keys: Uint8Array[];
}
export interface ProbeReply {
  round: number;
  granted: boolean;
  newest: number[];
  commitIndex: number;
  commitEpoch: number;
}
export type CopyOrderKind = 'COPY_DROP' | 'COPY_INSTALL' | 'COPY_LOOK';
export interface CopyOrder {
  kind: CopyOrderKind;
  home: number;
  number: number;
  key: Uint8Array;
  confirm: boolean;
  token: string;
  value: Value | null;
}
export interface CopyReply {
  number: number;
  homeEpoch: number;
  token: string;
  held: boolean;
  reads: number;
}
export type CounterOrderKind =
  | 'COUNTER_LOOK'
  | 'COUNTER_OPEN'
  | 'COUNTER_CLOSE'
  | 'COUNTER_FORGET'
  | 'COUNTER_ASK';
export interface CounterOrder {
  kind: CounterOrderKind;
  home: number;
  number: number;
  key: Uint8Array;
  set: number;
  delta: number | bigint;
}
export interface CounterReply {
  number: number;
  homeEpoch: number;
  closed: boolean;
  value: number | bigint;
}
export interface PeerMessage {
  partition: number;
  from: string;
  to: string;
  epoch: number;
  /** By a voter, between the leaders of two partitions that do not reach each other. */
  relayed?: boolean;
  body:
    | 'append'
    | 'appendReply'
    | 'confirm'
    | 'confirmReply'
    | 'snapshotOffer'
    | 'snapshotPull'
    | 'snapshotChunk'
    | 'scrub'
    | 'probe'
    | 'probeReply'
    | 'copyOrder'
    | 'copyReply'
    | 'counterOrder'
    | 'counterReply';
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
export interface PeerBatch {
  welcome: Welcome | null;
  failure: Failure | null;
  messages: PeerMessage[];
}
