/** What a client's engine works with. */
import type { Clock } from '../common/clock.ts';
import type { ClientReporter } from './engine/events.ts';
import type { HistoryRecorder } from './engine/history.ts';
import type { Transport } from './engine/lane.ts';
import type { RetryOptions } from './engine/retry-policy.ts';

/** What the engine is given. */
export interface EngineOptions {
  readonly transport: Transport;
  readonly reporter: ClientReporter;
  readonly recorder: Pick<HistoryRecorder, 'clock' | 'succeeded' | 'failed' | 'beginWatch' | 'told'> | null;
  readonly retry: RetryOptions;
  readonly clientId: Uint8Array;
  /** Names the deduplication sessions of writes that wait for every voter (sequence-windows.ts). */
  readonly wholeClientId: Uint8Array;
  readonly connectTimeoutMs: number;
  readonly operationsMax: number;
  readonly operationBytesMax: number;
  /** 0 or absent: nothing waits for its turn. */
  readonly waitingBytesMax?: number;
  readonly valueBytesMax: number;
  /** Default: the process's. */
  readonly clock?: Clock;
}
