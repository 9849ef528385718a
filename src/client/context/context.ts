/**
 * Defines the context that a keyspace passes to its features (scans, watches, locks and so on). This is a
 * separate file because every feature imports it.
 */
import type { CallDefaults } from '../calls/index.ts';
import type { Scheduler } from '../contention/index.ts';
import type { ClientLogger, ClusterInfo, OperationPriority, OperationRunner } from '../engine/index.ts';
import type { LogReaders } from '../subscriptions/index.ts';
import type { HistoryRecorder } from './history.ts';
import type { LeaseClock } from './lease-clock.ts';
import type { PendingCalls } from './pending-calls.ts';

/** The settings and client services shared by all operations of one keyspace. */
export interface KeyspaceContext extends CallDefaults {
  /** The settings of the client's default keyspace. */
  readonly clientDefaults: Pick<CallDefaults, 'name' | 'codec' | 'ack'>;
  readonly runner: Pick<OperationRunner, 'submit' | 'ready'>;
  /** The priority that `runner` gives to requests. `withPriority` changes both. */
  readonly priority: OperationPriority;
  readonly cluster: ClusterInfo;
  readonly recorder: HistoryRecorder | null;
  readonly logger?: ClientLogger | undefined;
  readonly clock: () => LeaseClock;
  /** Admits the calls of the application, and makes `close` wait for them. */
  readonly calls: PendingCalls;
  /** Queues the client's transactions and updates. */
  readonly scheduler: Scheduler;
  /** Aborted when the client is closed, which stops background activity such as watches. */
  readonly closeSignal: AbortSignal;
  /** Reads the logs of partitions for all watches, workers and consumers of the client. */
  readonly logReaders: LogReaders;
  /** Invalidates a key in all near caches of the client. */
  readonly invalidate: (keyspace: string, key: Uint8Array) => void;
  /** Invalidates the keys that begin with `prefix` in all near caches of the client. */
  readonly invalidatePrefix: (keyspace: string, prefix: Uint8Array) => void;
}
