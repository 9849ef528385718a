/**
 * Keeps the data directory's format version consistent with the contents of the log. A gated entry is a log
 * entry that needs a protocol version later than UNGATED_PROTOCOL. Older builds cannot decode such an entry
 * and would mark its replica as damaged. Raising the format version makes them refuse the directory instead.
 * INVARIANT: the format is raised durably before a gated entry is appended to the WAL. If the disk is full,
 * it is raised as soon as there is space.
 * INVARIANT: the format is lowered only after the removal of every gated entry is durable.
 */
import { DiskError } from '../../common/disk/disk.ts';
import type { Log } from '../../common/log.ts';
import { requiresProtocolGate } from '../core/index.ts';
import type { Format } from '../meta/index.ts';
import type { RecoveredReplica, Wal, WalAppend } from '../wal/index.ts';

/** The LSNs of the WAL's last appended record and last fsynced record. */
interface LogPosition {
  readonly appendedLsn: number;
  readonly durableLsn: number;
}

/**
 * Raises the format version of an open data directory when its log may get entries that older builds cannot
 * read, and lowers it again to allow a downgrade. Its methods throw DiskError, except when the disk is full.
 */
export class FormatUpgrader {
  readonly #format: Pick<Format, 'isRaised' | 'setRaised'>;
  readonly #log: Pick<Log, 'info' | 'warn'>;
  /**
   * True if `--protocol-max` limits the node to UNGATED_PROTOCOL or lower, which suggests that it may be
   * downgraded to an earlier build.
   */
  readonly #isProtocolPinned: boolean;
  /**
   * For each partition, the highest log index that may hold an entry that older builds cannot read. It is
   * tracked only if `--protocol-max` limits the node to the protocol of those builds.
   */
  readonly #lastGated = new Map<number, number>();
  /**
   * The last appended LSN at the time when the log was first found to have no entries that older builds
   * cannot read. Null if it may still contain such entries.
   */
  #cleanLsn: number | null = null;
  readonly #partitionsWithGatedState = new Set<number>();
  /** The format change that failed because the disk was full. Null if there is none. */
  #postponed: { readonly isRaised: boolean } | null = null;

  constructor(
    format: Pick<Format, 'isRaised' | 'setRaised'>,
    recovered: readonly Pick<RecoveredReplica, 'partition' | 'lastIndex'>[],
    isProtocolPinned: boolean,
    log: Pick<Log, 'info' | 'warn'>,
  ) {
    this.#format = format;
    this.#isProtocolPinned = isProtocolPinned;
    this.#log = log;
    // Startup does not read the whole log, so assume that any recovered entry may be one that older builds
    // cannot read.
    if (isProtocolPinned && format.isRaised)
      for (const { partition, lastIndex } of recovered) this.#lastGated.set(partition, lastIndex);
  }

  /**
   * Raises the data format when the cluster enables a protocol version above UNGATED_PROTOCOL, so that the
   * first log entry of that version does not have to wait for the FORMAT file to be written.
   */
  onGateRaised(): void {
    if (!this.#isProtocolPinned) this.#setRaised(true);
  }

  /**
   * Inspects a record before it is appended to the WAL, and raises the data format if the record is an entry
   * that older builds cannot read. A follower can receive such entries without having learned that the
   * cluster enabled the newer protocol: while it is cut off from the controller, or when it catches up after
   * that protocol was disabled again.
   */
  beforeAppend(record: WalAppend): void {
    if (record.type === 'drop') this.#lastGated.delete(record.partition);
    if (record.type !== 'entry' || !requiresProtocolGate(record.payload)) return;
    this.#noteGated(record.partition, record.index);
  }

  #noteGated(partition: number, index: number): void {
    if (this.#isProtocolPinned) {
      // Keep the highest index seen. An entry with a lower index overwrites the end of the log, but that
      // truncation may not be durable yet.
      this.#lastGated.set(partition, Math.max(index, this.#lastGated.get(partition) ?? 0));
      this.#cleanLsn = null;
    }
    this.#setRaised(true);
  }

  /**
   * Treats a partition's log up to `lastIndex` as unreadable for older builds if the partition has state that
   * they do not know (archived sessions, locks or commit decisions), or had at the previous call. The format is
   * then lowered only after a later checkpoint has stored a state without it. Call it before `check`.
   */
  noteGatedState(partition: number, hasGatedState: boolean, lastIndex: number): void {
    const hadGatedState = this.#partitionsWithGatedState.delete(partition);
    if (hasGatedState) this.#partitionsWithGatedState.add(partition);
    if (hasGatedState || hadGatedState) this.#noteGated(partition, lastIndex);
  }

  /**
   * Retries raising the data format if that failed on a full disk. Lowers the format if `--protocol-max`
   * limits the node to the protocol of older builds and the log has no entries left that those builds cannot
   * read. Call it periodically.
   */
  check(wal: Pick<Wal, 'firstIndex'>, { appendedLsn, durableLsn }: LogPosition): void {
    if (this.#postponed?.isRaised === true) this.#setRaised(true);
    if (!this.#isProtocolPinned || !this.#format.isRaised) return;
    for (const [partition, index] of this.#lastGated) if (wal.firstIndex(partition) <= index) return;
    // The entries that older builds cannot read may have been removed by a snapshot or a replica drop whose
    // WAL record is not yet durable. Wait until that record is durable before lowering the format.
    this.#cleanLsn ??= appendedLsn;
    if (durableLsn >= this.#cleanLsn) this.#setRaised(false);
  }

  #setRaised(isRaised: boolean): void {
    // After a failed write, always write again: only one of FORMAT and FORMAT.copy may have been updated.
    if (this.#format.isRaised === isRaised && this.#postponed === null) return;
    try {
      this.#format.setRaised(isRaised);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOSPC') throw error;
      if (this.#postponed === null) this.#log.warn('format_not_changed', { error });
      this.#postponed = { isRaised };
      return;
    }
    this.#postponed = null;
    this.#log.info(isRaised ? 'format_raised' : 'format_lowered', {});
  }
}
