/**
 * What the records of a WAL mean to a recovery: it is fed pieces in log order and keeps, per partition, the
 * log as it stands and whether it can be trusted. Decides between torn tail and damage; does no I/O. The
 * argument is in docs/internals/log.md.
 * INVARIANT: after a gap (lsns that were durable and cannot be read) a partition is trusted only if a later
 * record of it, or a mark, names the very record before the gap as its last one; else it is damaged from
 * there on.
 * INVARIANT: only a whole new identity (META with RESET) ends damage.
 * INVARIANT: a rewrite changes neither what a log holds nor where it ends.
 */
import { decodeMark, decodeMeta, epochBelowRewrite, isWellFormed, type MarkLine } from './payloads.ts';
import {
  FLAG_RESET,
  FLAG_REWRITE,
  type RecordHeader,
  TYPE_DROP,
  TYPE_ENTRY,
  TYPE_MARK,
  TYPE_META,
  TYPE_TRUNCATE,
} from './record.ts';
import type { ScanItem } from './segment.ts';
import { PartitionLog } from './wal-index.ts';

/** The flags that each type may have. */
const FLAGS: Readonly<Record<number, number>> = { [TYPE_ENTRY]: FLAG_REWRITE, [TYPE_META]: FLAG_RESET };

/** A partition during replay. */
export interface PartitionState {
  readonly log: PartitionLog;
  damage: string | null;
  /** Gaps that are proven not to have held a record of this partition. */
  gapsCleared: number;
  /** Its log begins before the first segment and no record has told yet where it stands. */
  isPositionUnknown: boolean;
  /**
   * Where its last record was a rewrite: the segment that has it, and the index that the next one of the run
   * has.
   */
  rewriteRun: { readonly segment: number; readonly next: number } | null;
}

/** Where the good records of a segment go: returns the (segment, offset) at which the record will be read. */
export interface Placement {
  readonly segment: number;
  place(item: ScanItem & { kind: 'record' }): number;
}

/** One segment's pieces with what is known of it. `nextBaseLsn` is null for the last segment. */
export interface ScannedSegment {
  readonly number: number;
  readonly baseLsn: number;
  readonly nextBaseLsn: number | null;
  readonly length: number;
  /** Null when the segment is missing or is not the one it should be. */
  readonly items: Iterable<ScanItem> | null;
}

export class Replay {
  readonly partitions = new Map<number, PartitionState>();
  /** What was wrong, for the operator's log. */
  readonly problems: string[] = [];
  /** After `finish`: the partitions of which records cannot be read, with the reason; not those that are only marked damaged. */
  readonly broken = new Map<number, string>();
  /** After `finish`: the last index that each log really had, where that is known. */
  readonly ends = new Map<number, number>();
  /** Of broken logs: the entries behind the last break. They are no log to vote with; an only replica is salvaged with them. */
  readonly rests = new Map<number, PartitionLog>();
  lastLsn: number;
  /** Nothing was missing or damaged so far; a torn tail is neither. */
  isIntact = true;
  readonly #firstLsn: number;
  readonly #provenLsn: number;
  readonly #gaps: string[] = [];

  /**
   * `firstLsn` is the base of the first segment; everything up to `provenLsn` is known to have been durable.
   */
  constructor(firstLsn: number, provenLsn: number) {
    this.#firstLsn = firstLsn;
    this.#provenLsn = provenLsn;
    this.lastLsn = firstLsn - 1;
  }

  /** Takes one segment in and returns the offset where its good part ends. */
  segment(segment: ScannedSegment, placement: Placement): number {
    const where = `segment ${segment.number}`;
    if (this.lastLsn < segment.baseLsn - 1)
      this.#recordGap(segment.baseLsn - 1, `the end of what precedes ${where}`);
    if (segment.items === null) {
      this.#recordGap((segment.nextBaseLsn ?? this.#provenLsn + 1) - 1, `${where} is missing`);
      return 0;
    }
    let badFrom: number | null = null;
    for (const item of segment.items) {
      if (item.kind === 'bad' || !this.#isInSequence(item)) {
        badFrom ??= item.offset;
        continue;
      }
      const { header, offset } = item;
      const from = badFrom ?? offset;
      const before = header.type === TYPE_MARK ? header.lsn : header.lsn - 1;
      if (this.lastLsn < before) {
        if (this.#provenLsn <= this.lastLsn) return this.#recordTornTail(where, from);
        this.#recordGap(before, `${where} at ${from}`);
      } else if (badFrom !== null) this.problems.push(`${where}: a mark at ${badFrom} is unreadable`);
      badFrom = null;
      if (!item.intact && this.#provenLsn < header.lsn) return this.#recordTornTail(where, from);
      if (!item.intact) this.#damagedPayload(header, `${where} at ${offset}: payload damaged`);
      else if (!isWellFormed(header, item.payload))
        this.#damagedPayload(header, `${where} at ${offset}: record malformed`);
      else this.#apply(item, placement);
    }
    const lastDurable = (segment.nextBaseLsn ?? this.#provenLsn + 1) - 1;
    if (this.lastLsn < lastDurable) this.#recordGap(lastDurable, `${where} at ${badFrom ?? segment.length}`);
    else if (badFrom !== null && segment.nextBaseLsn === null) return this.#recordTornTail(where, badFrom);
    return badFrom ?? segment.length;
  }

  /**
   * Ends the replay: what no record has cleared is damaged, and what has no identity is forgotten and
   * returned.
   */
  finish(): number[] {
    const orphaned: number[] = [];
    for (const [partition, state] of this.partitions) {
      if (state.gapsCleared < this.#gaps.length) this.#markDamaged(state, this.#gapReason(state));
      if (state.damage === null) this.ends.set(partition, state.log.lastIndex);
      else this.broken.set(partition, state.damage);
      // A recovery that has found it broken has gone on from where it could be read.
      const { meta } = state.log;
      if (meta?.damaged && (meta.broken || meta.voters.length !== 1)) this.ends.delete(partition);
      if (state.log.meta?.damaged) state.damage ??= 'found damaged by an earlier recovery';
      if (state.log.meta !== null) continue;
      this.problems.push(
        `partition ${partition}: its identity is lost (${state.damage ?? 'no META record'})`,
      );
      this.partitions.delete(partition);
      orphaned.push(partition);
    }
    return orphaned;
  }

  /** Declares every partition damaged. */
  damageAll(reason: string): void {
    for (const state of this.partitions.values()) this.#markDamaged(state, reason);
  }

  /**
   * Whether a record can stand here: its lsn is not behind us, and a mark is readable or else worth nothing.
   */
  #isInSequence(item: ScanItem & { kind: 'record' }): boolean {
    const { header, intact, payload } = item;
    if (header.type !== TYPE_MARK) return header.lsn > this.lastLsn;
    return intact && header.lsn >= this.lastLsn && isWellFormed(header, payload);
  }

  #recordTornTail(where: string, offset: number): number {
    this.problems.push(`${where}: torn tail cut at ${offset}`);
    return offset;
  }

  #recordGap(to: number, where: string): void {
    const last = Math.max(to, this.lastLsn + 1);
    const reason = `lsn ${this.lastLsn + 1} to ${last} unreadable (${where})`;
    this.problems.push(reason);
    this.#gaps.push(reason);
    this.isIntact = false;
    this.ends.clear();
    this.lastLsn = last;
  }

  #gapReason(state: PartitionState): string {
    return this.#gaps[state.gapsCleared] ?? 'a record is missing';
  }

  #markDamaged(state: PartitionState, reason: string): void {
    if (state.damage === null) this.problems.push(`partition ${state.log.partition} is damaged: ${reason}`);
    state.damage ??= reason;
    this.isIntact = false;
    this.#forgetSuffix(state);
    state.gapsCleared = this.#gaps.length;
  }

  /**
   * The track of a record's partition, after checking that nothing between its last record and this one is
   * lost.
   */
  #checkChain(header: RecordHeader): PartitionState {
    const { partition, previousLsn, lsn } = header;
    let state = this.partitions.get(partition);
    if (state === undefined) {
      state = this.#addPartition(partition);
      // Its earlier records were dropped with the log's head; gaps lie above that.
      if (previousLsn >= this.#firstLsn)
        this.#markDamaged(state, 'records before its first readable one are missing');
    } else if (previousLsn === state.log.lastLsn) state.gapsCleared = this.#gaps.length;
    else this.#markDamaged(state, this.#gapReason(state));
    state.log.lastLsn = lsn;
    return state;
  }

  #addPartition(partition: number): PartitionState {
    const log = new PartitionLog(partition);
    const state = {
      log,
      damage: null,
      gapsCleared: this.#gaps.length,
      isPositionUnknown: true,
      rewriteRun: null,
    };
    this.partitions.set(partition, state);
    return state;
  }

  #damagedPayload(header: RecordHeader, reason: string): void {
    this.lastLsn = header.lsn;
    this.#markDamaged(this.#checkChain(header), reason);
  }

  #apply(item: ScanItem & { kind: 'record' }, placement: Placement): void {
    const { header, payload } = item;
    const offset = placement.place(item);
    if (header.type === TYPE_MARK) {
      this.#applyMark(decodeMark(payload));
      return;
    }
    this.lastLsn = header.lsn;
    if ((header.flags & ~(FLAGS[header.type] ?? 0)) !== 0) {
      this.#markDamaged(this.#checkChain(header), `a record with the unknown flags ${header.flags}`);
      return;
    }
    const state = header.type === TYPE_META && header.flags & FLAG_RESET ? null : this.#checkChain(header);
    if (header.type === TYPE_META) this.#applyMeta(state, header, payload, placement.segment);
    else if (header.type === TYPE_DROP) this.partitions.delete(header.partition);
    else if (state !== null) {
      const isRewrite = header.type === TYPE_ENTRY && (header.flags & FLAG_REWRITE) !== 0;
      if (state.isPositionUnknown) {
        // A run begins at the last entry, so that a rewrite tells, too, where the log ends.
        state.log.reset(header.type === TYPE_ENTRY && !isRewrite ? header.index - 1 : header.index, 0);
        state.isPositionUnknown = false;
      }
      if (!isRewrite) state.rewriteRun = null;
      if (isRewrite) this.#applyRewrite(state, item, placement.segment, offset);
      else if (header.type === TYPE_ENTRY) this.#applyEntry(state, header, placement.segment, offset);
      else if (header.type === TYPE_TRUNCATE) this.#applyTruncate(state, header);
      else this.#markDamaged(state, `a record of the unknown type ${header.type}`);
    }
  }

  #applyEntry(state: PartitionState, header: RecordHeader, segment: number, offset: number): void {
    const { log } = state;
    if (state.damage !== null) return this.#addSuffixEntry(header, segment, offset);
    if (header.index !== log.lastIndex + 1 || header.epoch < log.epochAt(log.lastIndex)) {
      this.#markDamaged(
        state,
        `entry ${header.index} of epoch ${header.epoch} cannot follow ${log.lastIndex}`,
      );
      return;
    }
    log.extend(header.index, header.epoch);
    log.store(segment, offset);
  }

  #addSuffixEntry({ partition, index, epoch }: RecordHeader, segment: number, offset: number): void {
    const suffix = this.rests.get(partition) ?? new PartitionLog(partition);
    if (index !== suffix.lastIndex + 1 || epoch < suffix.epochAt(suffix.lastIndex))
      suffix.reset(index - 1, 0);
    suffix.extend(index, epoch);
    suffix.store(segment, offset);
    this.rests.set(partition, suffix);
    this.ends.set(partition, index);
  }

  #forgetSuffix({ log }: PartitionState): void {
    this.rests.delete(log.partition);
    this.ends.delete(log.partition);
  }

  #applyRewrite(
    state: PartitionState,
    item: ScanItem & { kind: 'record' },
    segment: number,
    offset: number,
  ): void {
    const { log, rewriteRun } = state;
    const { header, payload } = item;
    if (state.damage !== null) return;
    // Where a run begins, or goes on.
    const isNext =
      header.index === log.lastIndex || (rewriteRun?.segment === segment && header.index === rewriteRun.next);
    if (!isNext || !log.acceptsRewrite(header.index, header.epoch)) {
      this.#markDamaged(
        state,
        `entry ${header.index} of epoch ${header.epoch} is not a copy of an entry in this log`,
      );
      return;
    }
    log.move(segment, header.index, header.epoch, offset);
    state.rewriteRun = { segment, next: header.index - 1 };
    const epochBelow = epochBelowRewrite(payload);
    if (epochBelow === 0) return;
    if (log.acceptsRewrite(header.index - 1, epochBelow))
      log.recordPreviousEpoch(header.index - 1, epochBelow);
    else
      this.#markDamaged(state, `entry ${header.index - 1} is not of epoch ${epochBelow}, as a copy records`);
  }

  #applyTruncate(state: PartitionState, header: RecordHeader): void {
    if (state.damage === null && header.index > state.log.lastIndex) {
      this.#markDamaged(
        state,
        `the log ends at ${state.log.lastIndex}, below a truncation to ${header.index}`,
      );
    }
    this.#forgetSuffix(state);
    state.log.truncate(header.index, header.epoch);
  }

  #applyMeta(
    chained: PartitionState | null,
    header: RecordHeader,
    payload: Uint8Array,
    segment: number,
  ): void {
    const meta = decodeMeta(payload);
    const state = chained ?? this.partitions.get(header.partition) ?? this.#addPartition(header.partition);
    const { log } = state;
    state.rewriteRun = null;
    log.lastLsn = header.lsn;
    log.meta = meta;
    log.metaSegment = segment;
    if (chained === null) {
      log.reset(meta.baseIndex, meta.baseEpoch);
      this.#forgetSuffix(state);
      state.damage = null;
      state.gapsCleared = this.#gaps.length;
    } else if (state.isPositionUnknown) log.reset(header.index, header.epoch);
    else if (state.damage === null) log.raiseBase(meta.baseIndex, meta.baseEpoch);
    state.isPositionUnknown = false;
    if (state.damage === null && log.lastIndex !== header.index) {
      this.#markDamaged(state, `the log ends at ${log.lastIndex}, its META records ${header.index}`);
    }
  }

  #applyMark(lines: readonly MarkLine[]): void {
    const listed = new Set<number>();
    for (const line of lines) {
      listed.add(line.partition);
      const state = this.partitions.get(line.partition) ?? this.#addPartition(line.partition);
      const { log } = state;
      if (log.lastLsn === 0 && line.lastLsn < this.#firstLsn) {
        log.reset(line.lastIndex, line.lastEpoch);
        state.isPositionUnknown = false;
      } else if (log.lastLsn !== line.lastLsn) {
        this.#markDamaged(state, this.#gapReason(state));
      } else if (state.damage === null && log.lastIndex !== line.lastIndex) {
        this.#markDamaged(state, `the log ends at ${log.lastIndex}, a mark records ${line.lastIndex}`);
      }
      this.ends.set(line.partition, line.lastIndex);
      log.lastLsn = line.lastLsn;
      state.gapsCleared = this.#gaps.length;
    }
    for (const state of this.partitions.values()) {
      if (!listed.has(state.log.partition)) this.#markDamaged(state, 'a mark no longer lists it');
    }
  }
}
