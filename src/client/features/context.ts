/** What the features of one keyspace are given. A file of its own, since each of them needs it. */
import type { CallDefaults } from '../calls/index.ts';
import type { ClusterInfo, OperationRunner } from '../engine/index.ts';
import type { HistoryRecorder } from './history.ts';
import type { LeaseClock } from './lease-clock.ts';
import type { WatchSlots } from './watch-slots.ts';

/** What the operations of one keyspace share. */
export interface KeyspaceContext extends CallDefaults {
  readonly runner: Pick<OperationRunner, 'submit' | 'ready'>;
  readonly cluster: ClusterInfo;
  readonly recorder: HistoryRecorder | null;
  readonly clock: () => LeaseClock;
  /** Aborted when the client is closed: what goes on by itself ends. */
  readonly closeSignal: AbortSignal;
  /** Whose turn it is to ask for news. */
  readonly watchSlots: WatchSlots;
}
