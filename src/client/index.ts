/**
 * The client SDK: what `import ... from 'ringkeep'` gives. {@link connect} makes a {@link RingkeepClient}; what it does with keys is told by
 * {@link Keyspace}.
 *
 * @module ringkeep
 */
// Exports only; the client is client.ts, and how an operation runs is engine.ts. The reference keeps Node's types in the published
// declarations: they use EventEmitter and AsyncDisposable, which a project that names no types does not know.
/// <reference types="node" preserve="true" />
import { grpcConnector } from '../wire/dial/index.ts';
import { createClient, type RingkeepClient } from './api/client.ts';
import type { ConnectOptions } from './calls/options.ts';

/**
 * Creates a client of a cluster. Connects when it is first used, so a wrong address shows as UNAVAILABLE of
 * the first operation, or of `ready()`.
 *
 * @param target a URL of one or more addresses, `ringkeep://HOST:PORT,HOST:PORT`, or options with `endpoints`
 * @throws RingkeepError INVALID_ARGUMENT for a bad address or option
 * @example
 * const db = connect('ringkeep://127.0.0.1:7400');
 * const receipt = await db.put('user:1', { name: 'Ada' });
 * const user = await db.get('user:1');
 * await db.close();
 * @example
 * const db = connect({ endpoints: ['10.0.0.1:7400', '10.0.0.2:7400'], mode: 'direct' });
 */
export function connect(target: string | ConnectOptions, options?: Partial<ConnectOptions>): RingkeepClient {
  return createClient(grpcConnector, target, options);
}

export {
  ERROR_CODES,
  type ErrorCode,
  type ErrorDetails,
  type Outcome,
  RingkeepError,
} from '../common/errors.ts';
export type { HistoryCondition, HistoryEvent, HistoryOperation, HistoryOutput } from '../common/history.ts';
export type {
  HotFigures,
  HotKeyFigures,
  HotNodeFigures,
  HotPartitionFigures,
  HotRates,
  KeyCopyFigures,
  SaltedKeyFigures,
} from '../wire/protocol/index.ts';
export type {
  ClientAdmin,
  HotOptions,
  SaltCounterOptions,
  SaltedKey,
  SaltOptions,
  UnsaltOptions,
} from './api/admin.ts';
export type { BatchConditions, BatchItemResult, BatchOperation, BatchReceipt } from './calls/batch.ts';
export { RingkeepClient } from './api/client.ts';
export { CODEC_TAGS, type CodecName, decodeValue, encodeValue } from './calls/codec.ts';
export type { ClientEvents, ClientLogger } from './engine/events.ts';
export type { Fence } from './calls/fence.ts';
export { Keyspace } from './api/keyspace.ts';
export type { Key, PutResult } from './features/context.ts';
export type { Lease } from './features/lease.ts';
export type { Lock } from './features/lock.ts';
export type { CacheFigures, CacheOptions } from './features/near-cache.ts';
export type {
  Ack,
  AddOptions,
  CallOptions,
  ConditionalOptions,
  ConnectOptions,
  FencedOptions,
  IdempotentOptions,
  IncrementOptions,
  KeyspaceOptions,
  LeaseOptions,
  LivingOptions,
  PutOptions,
  ReadLevel,
  ReadOptions,
  TouchOptions,
  WriteOptions,
} from './calls/options.ts';
export type { PageOptions } from './pages.ts';
export type { RangeOptions } from './features/range.ts';
export { ReadView } from './features/read-view.ts';
export type { CounterReceipt, Entry, Receipt, ScanPage, ScanRow } from './calls/results.ts';
export type { RetryOptions } from './engine/retry-policy.ts';
export type { CountOptions, ScannedEntry, ScannedKey, ScanOptions } from './features/scan.ts';
export { Session } from './calls/session.ts';
export type { AttemptTrace, OperationTrace, RetryTrace } from './engine/tracing.ts';
export type { UpdateResult } from './features/update.ts';
export { type Change, Watch, type WatchOptions } from './features/watch.ts';
