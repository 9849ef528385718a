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
import type { Piece } from './segment.ts';
import { PartitionLog } from './wal-index.ts';

/** The flags that each type may have. */
const FLAGS: Readonly<Record<number, number>> = { [TYPE_ENTRY]: FLAG_REWRITE, [TYPE_META]: FLAG_RESET };

/** A partition during replay. */
export interface Track {
  readonly log: PartitionLog;
  damage: string | null;
  /** Gaps that are proven not to have held a record of this partition. */
  gapsCleared: number;
  /** Its log begins before the first segment and no record has told yet where it stands. */
  unplaced: boolean;
  /**
   * Where its last record was a rewrite: the segment that has it, and the index that the next one of the run
   * has.
   */
  run: { readonly segment: number; readonly next: number } | null;
}

/** Where the good records of a segment go: returns the (segment, offset) at which the record will be read. */
export interface Placement {
  readonly segment: number;
  place(piece: Piece & { kind: 'record' }): number;
}

/** One segment's pieces with what is known of it. `nextBaseLsn` is null for the last segment. */
export interface SegmentPieces {
  readonly number: number;
  readonly baseLsn: number;
  readonly nextBaseLsn: number | null;
  readonly length: number;
  /** Null when the segment is missing or is not the one it should be. */
  readonly pieces: Iterable<Piece> | null;
}

export class Replay {
  readonly tracks = new Map<number, Track>();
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
  isWhole = true;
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
  segment(segment: SegmentPieces, placement: Placement): number {
    const where = `segment ${segment.number}`;
    if (this.lastLsn < segment.baseLsn - 1)
      this.#gap(segment.baseLsn - 1, `the end of what precedes ${where}`);
    if (segment.pieces === null) {
      this.#gap((segment.nextBaseLsn ?? this.#provenLsn + 1) - 1, `${where} is missing`);
      return 0;
    }
    let badFrom: number | null = null;
    for (const piece of segment.pieces) {
      if (piece.kind === 'bad' || !this.#fits(piece)) {
        badFrom ??= piece.offset;
        continue;
      }
      const { header, offset } = piece;
      const from = badFrom ?? offset;
      const before = header.type === TYPE_MARK ? header.lsn : header.lsn - 1;
      if (this.lastLsn < before) {
        if (this.#provenLsn <= this.lastLsn) return this.#torn(where, from);
        this.#gap(before, `${where} at ${from}`);
      } else if (badFrom !== null) this.problems.push(`${where}: a mark at ${badFrom} is unreadable`);
      badFrom = null;
      if (!piece.intact && this.#provenLsn < header.lsn) return this.#torn(where, from);
      if (!piece.intact) this.#damagedPayload(header, `${where} at ${offset}: payload damaged`);
      else if (!isWellFormed(header, piece.payload))
        this.#damagedPayload(header, `${where} at ${offset}: record malformed`);
      else this.#apply(piece, placement);
    }
    const lastDurable = (segment.nextBaseLsn ?? this.#provenLsn + 1) - 1;
    if (this.lastLsn < lastDurable) this.#gap(lastDurable, `${where} at ${badFrom ?? segment.length}`);
    else if (badFrom !== null && segment.nextBaseLsn === null) return this.#torn(where, badFrom);
    return badFrom ?? segment.length;
  }

  /**
   * Ends the replay: what no record has cleared is damaged, and what has no identity is forgotten and
   * returned.
   */
  finish(): number[] {
    const nameless: number[] = [];
    for (const [partition, track] of this.tracks) {
      if (track.gapsCleared < this.#gaps.length) this.#damage(track, this.#gapReason(track));
      if (track.damage === null) this.ends.set(partition, track.log.lastIndex);
      else this.broken.set(partition, track.damage);
      // A recovery that has found it broken has gone on from where it could be read.
      const { meta } = track.log;
      if (meta?.damaged && (meta.broken || meta.voters.length !== 1)) this.ends.delete(partition);
      if (track.log.meta?.damaged) track.damage ??= 'found damaged by an earlier recovery';
      if (track.log.meta !== null) continue;
      this.problems.push(
        `partition ${partition}: its identity is lost (${track.damage ?? 'no META record'})`,
      );
      this.tracks.delete(partition);
      nameless.push(partition);
    }
    return nameless;
  }

  /** Declares every partition damaged. */
  damageAll(reason: string): void {
    for (const track of this.tracks.values()) this.#damage(track, reason);
  }

  /**
   * Whether a record can stand here: its lsn is not behind us, and a mark is readable or else worth nothing.
   */
  #fits(piece: Piece & { kind: 'record' }): boolean {
    const { header, intact, payload } = piece;
    if (header.type !== TYPE_MARK) return header.lsn > this.lastLsn;
    return intact && header.lsn >= this.lastLsn && isWellFormed(header, payload);
  }

  #torn(where: string, offset: number): number {
    this.problems.push(`${where}: torn tail cut at ${offset}`);
    return offset;
  }

  #gap(to: number, where: string): void {
    const last = Math.max(to, this.lastLsn + 1);
    const reason = `lsn ${this.lastLsn + 1} to ${last} unreadable (${where})`;
    this.problems.push(reason);
    this.#gaps.push(reason);
    this.isWhole = false;
    this.ends.clear();
    this.lastLsn = last;
  }

  #gapReason(track: Track): string {
    return this.#gaps[track.gapsCleared] ?? 'a record is missing';
  }

  #damage(track: Track, reason: string): void {
    if (track.damage === null) this.problems.push(`partition ${track.log.partition} is damaged: ${reason}`);
    track.damage ??= reason;
    this.isWhole = false;
    this.#forgetRest(track);
    track.gapsCleared = this.#gaps.length;
  }

  /**
   * The track of a record's partition, after checking that nothing between its last record and this one is
   * lost.
   */
  #follow(header: RecordHeader): Track {
    const { partition, previousLsn, lsn } = header;
    let track = this.tracks.get(partition);
    if (track === undefined) {
      track = this.#newTrack(partition);
      // Its earlier records were dropped with the log's head; gaps lie above that.
      if (previousLsn >= this.#firstLsn)
        this.#damage(track, 'records before its first readable one are missing');
    } else if (previousLsn === track.log.lastLsn) track.gapsCleared = this.#gaps.length;
    else this.#damage(track, this.#gapReason(track));
    track.log.lastLsn = lsn;
    return track;
  }

  #newTrack(partition: number): Track {
    const log = new PartitionLog(partition);
    const track = { log, damage: null, gapsCleared: this.#gaps.length, unplaced: true, run: null };
    this.tracks.set(partition, track);
    return track;
  }

  #damagedPayload(header: RecordHeader, reason: string): void {
    this.lastLsn = header.lsn;
    this.#damage(this.#follow(header), reason);
  }

  #apply(piece: Piece & { kind: 'record' }, placement: Placement): void {
    const { header, payload } = piece;
    const offset = placement.place(piece);
    if (header.type === TYPE_MARK) {
      this.#mark(decodeMark(payload));
      return;
    }
    this.lastLsn = header.lsn;
    if ((header.flags & ~(FLAGS[header.type] ?? 0)) !== 0) {
      this.#damage(this.#follow(header), `a record with the unknown flags ${header.flags}`);
      return;
    }
    const track = header.type === TYPE_META && header.flags & FLAG_RESET ? null : this.#follow(header);
    if (header.type === TYPE_META) this.#meta(track, header, payload, placement.segment);
    else if (header.type === TYPE_DROP) this.tracks.delete(header.partition);
    else if (track !== null) {
      const isRewrite = header.type === TYPE_ENTRY && (header.flags & FLAG_REWRITE) !== 0;
      if (track.unplaced) {
        // A run begins at the last entry, so that a rewrite tells, too, where the log ends.
        track.log.reset(header.type === TYPE_ENTRY && !isRewrite ? header.index - 1 : header.index, 0);
        track.unplaced = false;
      }
      if (!isRewrite) track.run = null;
      if (isRewrite) this.#rewrite(track, piece, placement.segment, offset);
      else if (header.type === TYPE_ENTRY) this.#entry(track, header, placement.segment, offset);
      else if (header.type === TYPE_TRUNCATE) this.#truncate(track, header);
      else this.#damage(track, `a record of the unknown type ${header.type}`);
    }
  }

  #entry(track: Track, header: RecordHeader, segment: number, offset: number): void {
    const { log } = track;
    if (track.damage !== null) return this.#restEntry(header, segment, offset);
    if (header.index !== log.lastIndex + 1 || header.epoch < log.epochAt(log.lastIndex)) {
      this.#damage(track, `entry ${header.index} of epoch ${header.epoch} cannot follow ${log.lastIndex}`);
      return;
    }
    log.extend(header.index, header.epoch);
    log.store(segment, offset);
  }

  #restEntry({ partition, index, epoch }: RecordHeader, segment: number, offset: number): void {
    const rest = this.rests.get(partition) ?? new PartitionLog(partition);
    if (index !== rest.lastIndex + 1 || epoch < rest.epochAt(rest.lastIndex)) rest.reset(index - 1, 0);
    rest.extend(index, epoch);
    rest.store(segment, offset);
    this.rests.set(partition, rest);
    this.ends.set(partition, index);
  }

  #forgetRest({ log }: Track): void {
    this.rests.delete(log.partition);
    this.ends.delete(log.partition);
  }

  #rewrite(track: Track, piece: Piece & { kind: 'record' }, segment: number, offset: number): void {
    const { log, run } = track;
    const { header, payload } = piece;
    if (track.damage !== null) return;
    // Where a run begins, or goes on.
    const isNext = header.index === log.lastIndex || (run?.segment === segment && header.index === run.next);
    if (!isNext || !log.fits(header.index, header.epoch)) {
      this.#damage(track, `entry ${header.index} of epoch ${header.epoch} is no copy of one in this log`);
      return;
    }
    log.move(segment, header.index, header.epoch, offset);
    track.run = { segment, next: header.index - 1 };
    const below = epochBelowRewrite(payload);
    if (below === 0) return;
    if (log.fits(header.index - 1, below)) log.noteBefore(header.index - 1, below);
    else this.#damage(track, `entry ${header.index - 1} is not of epoch ${below}, as a copy says`);
  }

  #truncate(track: Track, header: RecordHeader): void {
    if (track.damage === null && header.index > track.log.lastIndex) {
      this.#damage(track, `the log ends at ${track.log.lastIndex}, below a truncation to ${header.index}`);
    }
    this.#forgetRest(track);
    track.log.truncate(header.index, header.epoch);
  }

  #meta(followed: Track | null, header: RecordHeader, payload: Uint8Array, segment: number): void {
    const meta = decodeMeta(payload);
    const track = followed ?? this.tracks.get(header.partition) ?? this.#newTrack(header.partition);
    const { log } = track;
    track.run = null;
    log.lastLsn = header.lsn;
    log.meta = meta;
    log.metaSegment = segment;
    if (followed === null) {
      log.reset(meta.baseIndex, meta.baseEpoch);
      this.#forgetRest(track);
      track.damage = null;
      track.gapsCleared = this.#gaps.length;
    } else if (track.unplaced) log.reset(header.index, header.epoch);
    else if (track.damage === null) log.raiseBase(meta.baseIndex, meta.baseEpoch);
    track.unplaced = false;
    if (track.damage === null && log.lastIndex !== header.index) {
      this.#damage(track, `the log ends at ${log.lastIndex}, its META says ${header.index}`);
    }
  }

  #mark(lines: readonly MarkLine[]): void {
    const listed = new Set<number>();
    for (const line of lines) {
      listed.add(line.partition);
      const track = this.tracks.get(line.partition) ?? this.#newTrack(line.partition);
      const { log } = track;
      if (log.lastLsn === 0 && line.lastLsn < this.#firstLsn) {
        log.reset(line.lastIndex, line.lastEpoch);
        track.unplaced = false;
      } else if (log.lastLsn !== line.lastLsn) {
        this.#damage(track, this.#gapReason(track));
      } else if (track.damage === null && log.lastIndex !== line.lastIndex) {
        this.#damage(track, `the log ends at ${log.lastIndex}, a mark says ${line.lastIndex}`);
      }
      this.ends.set(line.partition, line.lastIndex);
      log.lastLsn = line.lastLsn;
      track.gapsCleared = this.#gaps.length;
    }
    for (const track of this.tracks.values()) {
      if (!listed.has(track.log.partition)) this.#damage(track, 'a mark does not know it any more');
    }
  }
}
