/**
 * Keeps the data format in step with the log. Builds from before the protocol gate mark a replica as damaged if its log has a gated
 * entry, which is one of a later protocol than UNGATED_PROTOCOL. The raised format makes them refuse the directory instead.
 * INVARIANT: the format is raised, durably, before a gated entry is given to the WAL. If the disk has no room for that, it is raised as
 * soon as there is room.
 * INVARIANT: the format is lowered only after the removal of every gated entry is durable.
 */
import { DiskError } from '../../common/disk/disk.ts';
import type { Log } from '../../common/log.ts';
import { requiresProtocolGate } from '../core/index.ts';
import type { Format } from '../meta/index.ts';
import type { RecoveredReplica, Wal, WalAppend } from '../wal/index.ts';

/** How far the WAL's records have been appended and fsynced. */
interface LogPosition {
  readonly appendedLsn: number;
  readonly durableLsn: number;
}

/** Raises and lowers the format of one opened directory. Its methods throw DiskError, except for a full disk. */
export class FormatUpgrader {
  readonly #format: Pick<Format, 'isRaised' | 'setRaised'>;
  readonly #log: Pick<Log, 'info' | 'warn'>;
  /** The node speaks no gated protocol (`--protocol-max`), so it may be on its way back to an earlier build. */
  readonly #isProtocolPinned: boolean;
  /** On a held node: for each partition, the highest index that may be a gated entry. */
  readonly #lastGated = new Map<number, number>();
  /** The appended lsn at which the log was first seen without gated entries; null: it may have some. */
  #cleanLsn: number | null = null;
  /** The state that a full disk has kept from being written. */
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
    // A start does not read the whole log, so any recovered entry may be gated.
    if (isProtocolPinned && format.isRaised)
      for (const { partition, lastIndex } of recovered) this.#lastGated.set(partition, lastIndex);
  }

  /** Takes note that the protocol gate is raised. This writes the file before the first gated entry has to wait for it. */
  onGateRaised(): void {
    if (!this.#isProtocolPinned) this.#setRaised(true);
  }

  /**
   * Takes note of a record, before the WAL gets it. A follower can receive gated entries without ever seeing the gate raised: while it
   * is cut off from the controller, or when it catches up after the gate has fallen.
   */
  beforeAppend(record: WalAppend): void {
    if (record.type === 'drop') this.#lastGated.delete(record.partition);
    if (record.type !== 'entry' || !requiresProtocolGate(record.payload)) return;
    if (this.#isProtocolPinned) {
      // An entry with a lower index has replaced the end of the log, which may not be durable yet.
      this.#lastGated.set(
        record.partition,
        Math.max(record.index, this.#lastGated.get(record.partition) ?? 0),
      );
      this.#cleanLsn = null;
    }
    this.#setRaised(true);
  }

  /** Repeats a raise that found the disk full, and lowers the format of a held node whose log allows it. Call it periodically. */
  check(wal: Pick<Wal, 'firstIndex'>, { appendedLsn, durableLsn }: LogPosition): void {
    if (this.#postponed?.isRaised === true) this.#setRaised(true);
    if (!this.#isProtocolPinned || !this.#format.isRaised) return;
    for (const [partition, index] of this.#lastGated) if (wal.firstIndex(partition) <= index) return;
    // A snapshot or a dropped replica removes entries by a record that may still be on its way to the disk.
    this.#cleanLsn ??= appendedLsn;
    if (durableLsn >= this.#cleanLsn) this.#setRaised(false);
  }

  #setRaised(isRaised: boolean): void {
    // A write that has failed may have changed one of the two files.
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
