/** Defines the options of the backup service. */
import type { Log } from '../../common/log.ts';
import type { KeepRule } from '../retention.ts';

/** The options of `runBackupService`. Times are in ms. */
export interface ServiceOptions {
  readonly targetId: string;
  /** The time between two backups. */
  readonly everyMs: number;
  /** The time after which a backup copies everything again. */
  readonly fullEveryMs: number;
  /** The time between two segments of the archive. */
  readonly intervalMs?: number;
  /** The timeout of one request of a backup. */
  readonly timeoutMs: number;
  readonly bytesPerSecond?: number;
  /** What to keep when pruning after each backup. Without it, nothing is pruned. */
  readonly keep?: readonly KeepRule[];
  readonly log: Log;
  /** Stops the service. */
  readonly signal: AbortSignal;
}
