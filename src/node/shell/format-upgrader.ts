/**
 * Keeps the data directory's format version consistent with the contents of its logs and replicas. Older builds
 * cannot decode the entries of later protocol versions, and would mark their replicas as damaged. Raising the
 * format version makes them refuse the directory instead. The *target format* is that of the protocol version to
 * which `--protocol-max` limits the node, and a *newer* entry or state is one that needs a format above it.
 * INVARIANT: the format is raised durably before an entry that needs it is appended to the WAL. If the disk is
 * full, it is raised as soon as there is space.
 * INVARIANT: the format is lowered only after the removal of every newer entry and state is durable.
 */

import type { Log } from '../../common/log.ts';
import { ENTRY_PREFIX_BYTES, packedEntryEnd } from '../../common/packed-entries.ts';
import {
  EXPIRY_PROTOCOL,
  SPLIT_PROTOCOL,
  TRANSACTION_PROTOCOL,
  VALUE_LOG_PROTOCOL,
} from '../../common/protocol-versions.ts';
import { DiskError } from '../../disk/disk.ts';
import { isTransactionEntry, protocolOfEntry } from '../core/index.ts';
import {
  ENCRYPTED_FORMAT,
  type Format,
  formatOfProtocol,
  RENEWAL_FORMAT,
  VALUE_LOG_FORMAT,
} from '../meta/index.ts';
import type { LevelStoreStats } from '../store/index.ts';
import type { RecoveredReplica, Wal, WalAppend } from '../wal/index.ts';

type VersionedFormat = Pick<Format, 'version' | 'isEncrypted' | 'usesTransactions' | 'setVersion'>;

/** The LSNs of the WAL's last appended record and last fsynced record. */
interface LogPosition {
  readonly appendedLsn: number;
  readonly durableLsn: number;
}

/** Returns the data format that a store needs for its value log, or 0 if it has none. */
export function formatOfStore(stats: Pick<LevelStoreStats, 'valueLogFiles' | 'mayHaveLongPointers'>): number {
  if (stats.mayHaveLongPointers) return RENEWAL_FORMAT;
  return stats.valueLogFiles > 0 ? VALUE_LOG_FORMAT : 0;
}

/**
 * Raises the format version of an open data directory when its log may get entries that older builds cannot
 * read, and lowers it again to allow a downgrade. Its methods throw DiskError, except when the disk is full.
 */
export class FormatUpgrader {
  readonly #format: VersionedFormat;
  readonly #log: Pick<Log, 'info' | 'warn'>;
  readonly #targetFormat: number;
  /** True if the directory was opened with a format above the target. Otherwise its store never needs such a format. */
  readonly #wasNewer: boolean;
  /** For each partition, the highest log index that may hold a newer entry. */
  readonly #lastNewer = new Map<number, number>();
  /**
   * The last appended LSN at the time when the log was first found to have no newer entries. Null if it may
   * still contain such entries.
   */
  #cleanLsn: number | null = null;
  readonly #partitionsWithNewerState = new Set<number>();
  /** The format that could not be written because the disk was full. Null if there is none. */
  #postponed: number | null = null;
  /** Like `Format.usesTransactions`, but also true while the write that says so is postponed. */
  #usesTransactions: boolean;
  #hasExplainedSplit = false;

  constructor(
    format: VersionedFormat,
    recovered: readonly Pick<RecoveredReplica, 'partition' | 'lastIndex'>[],
    protocolMax: number,
    log: Pick<Log, 'info' | 'warn'>,
  ) {
    this.#format = format;
    this.#targetFormat = Math.max(
      formatOfProtocol(protocolMax),
      protocolMax >= VALUE_LOG_PROTOCOL ? VALUE_LOG_FORMAT : 0,
      // No build before that format can open an encrypted directory, whatever it contains.
      format.isEncrypted ? ENCRYPTED_FORMAT : 0,
    );
    this.#log = log;
    this.#usesTransactions = format.usesTransactions;
    this.#wasNewer = format.version > this.#targetFormat;
    // Startup does not read the whole log, so assume that any recovered entry may be a newer one.
    if (this.#wasNewer)
      for (const { partition, lastIndex } of recovered) this.#lastNewer.set(partition, lastIndex);
  }

  /**
   * Raises the data format when the cluster enables a protocol version above UNGATED_PROTOCOL, so that the
   * first log entry of protocol 6 does not have to wait for the FORMAT file to be written. The format of
   * transactions waits for their first entry, so that a cluster that never uses them can go back at once.
   */
  onGateRaised(): void {
    this.#raise(Math.min(formatOfProtocol(EXPIRY_PROTOCOL), this.#targetFormat));
  }

  /** Raises the data format to one that the store wants to use. Returns false if the node must not, or cannot yet, use it. */
  permit(format: number): boolean {
    if (this.#targetFormat < format) return false;
    this.#raise(format);
    return this.#format.version >= format;
  }

  /**
   * Inspects a record before it is appended to the WAL, and raises the data format if the record is an entry
   * that older builds cannot read. A follower can receive such entries without having learned that the
   * cluster enabled the newer protocol: while it is cut off from the controller, or when it catches up after
   * that protocol was disabled again.
   */
  beforeAppend(record: WalAppend): void {
    if (record.type === 'entries') {
      const { partition, bytes, end } = record;
      for (let { start: at, index } = record; at < end; at = packedEntryEnd(bytes, at, end), index++) {
        const entryAt = at + ENTRY_PREFIX_BYTES;
        this.#note(partition, protocolOfEntry(bytes, entryAt), index, isTransactionEntry(bytes, entryAt));
      }
    }
    if (record.type !== 'drop') return;
    this.#lastNewer.delete(record.partition);
    this.#partitionsWithNewerState.delete(record.partition);
  }

  #note(partition: number, protocol: number, index: number, isTransaction: boolean): void {
    const format = formatOfProtocol(protocol);
    if (format > this.#targetFormat) this.#noteNewer(partition, index);
    if (!isTransaction || this.#usesTransactions) return this.#raise(format);
    // The format of the value log is higher, so the first transaction must be recorded even if the number stays.
    this.#usesTransactions = true;
    this.#write(Math.max(format, this.#format.version, this.#postponed ?? 0));
  }

  #noteNewer(partition: number, index: number): void {
    // Keep the highest index seen. An entry with a lower index overwrites the end of the log, but that
    // truncation may not be durable yet.
    this.#lastNewer.set(partition, Math.max(index, this.#lastNewer.get(partition) ?? 0));
    this.#cleanLsn = null;
  }

  /**
   * Raises the data format if a replica's state needs the protocol version `protocol`, as archived sessions,
   * locks, commit decisions and splits do. Once a newer state is gone, the format is lowered only after the log up to
   * `lastIndex` is gone too, that is, after a checkpoint has stored a state without it. Call it before `check`.
   */
  noteState(
    partition: number,
    protocol: number,
    lastIndex: number,
    hasTransactions = protocol === TRANSACTION_PROTOCOL,
  ): void {
    if (protocol >= SPLIT_PROTOCOL) this.#explainSplit(partition);
    if (this.#partitionsWithNewerState.delete(partition)) this.#noteNewer(partition, lastIndex);
    if (formatOfProtocol(protocol) > this.#targetFormat) this.#partitionsWithNewerState.add(partition);
    this.#note(partition, protocol, lastIndex, hasTransactions);
  }

  /** Warns once if the node is waiting to lower its format, which a split rules out. */
  #explainSplit(partition: number): void {
    const format = formatOfProtocol(SPLIT_PROTOCOL);
    if (format <= this.#targetFormat || this.#hasExplainedSplit) return;
    this.#hasExplainedSplit = true;
    const reason =
      `partition ${partition} has been split, and older versions cannot read a split partition; ` +
      'start the node without --protocol-max, or export the data into a cluster of the older version';
    this.#log.warn('format_not_lowered', { format, reason });
  }

  /**
   * Retries raising the data format if that failed on a full disk. Lowers the format to the target format if
   * no newer entry and no newer state is left, and the store needs no later format (`formatOfStore`). Call it periodically.
   */
  check(wal: Pick<Wal, 'firstIndex'>, { appendedLsn, durableLsn }: LogPosition, storeFormat = 0): void {
    if (this.#postponed !== null && this.#postponed >= this.#format.version) this.#write(this.#postponed);
    if (this.#format.version <= this.#targetFormat || this.#partitionsWithNewerState.size > 0) return;
    if (this.#wasNewer && storeFormat > this.#targetFormat) return;
    for (const [partition, index] of this.#lastNewer) if (wal.firstIndex(partition) <= index) return;
    // The newer entries may have been removed by a snapshot or a replica drop whose WAL record is not yet
    // durable. Wait until that record is durable before lowering the format.
    this.#cleanLsn ??= appendedLsn;
    if (durableLsn >= this.#cleanLsn) this.#write(this.#targetFormat);
  }

  #raise(format: number): void {
    // A postponed lowering may have changed one of FORMAT and FORMAT.copy, so the files are written again.
    // `check` retries a postponed raise.
    const { version } = this.#format;
    if (format > (this.#postponed ?? version)) this.#write(Math.max(format, version));
  }

  #write(format: number): void {
    const event = format < this.#format.version ? 'format_lowered' : 'format_raised';
    try {
      this.#format.setVersion(format, this.#usesTransactions);
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOSPC') throw error;
      if (this.#postponed === null) this.#log.warn('format_not_changed', { error });
      this.#postponed = format;
      return;
    }
    this.#postponed = null;
    this.#usesTransactions = this.#format.usesTransactions;
    this.#log.info(event, { format });
  }
}
