/**
 * Tracks the state of a target's files, and judges from it which moments can be restored. It begins with
 * the target's listing, and learns from every file that is read through it. A file that has not been read is taken
 * to be intact.
 * INVARIANT: once all files have been read, exactly the intact backups and `periods` can be restored completely.
 */

import { CLOCK_DIFFERENCE_ERROR_MS } from '../../common/limits.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import { splitBackupRows } from '../../wire/protocol/index.ts';
import {
  type Catalog,
  chainOf,
  DamagedFileError,
  type FileRef,
  fetchFile,
  filesOf,
  joinPeriods,
  type Manifest,
  missingFile,
  orDamage,
  type Period,
  parseSegmentName,
  type Repository,
  readAhead,
  rightlyDated,
  startOfBackup,
  UnreadableFileError,
  withoutUncertain,
} from '../files/index.ts';
import {
  decodeWithEntries,
  factsOf,
  handOver,
  type ReadSegment,
  type SegmentFacts,
} from './segment-facts.ts';
import { SegmentIndex } from './segment-index.ts';
import { type ContinuousSpan, continuousSpan, listedSpan, type Span } from './span.ts';
import { isSteady, STEADY_SEGMENTS } from './wrong-timestamps.ts';

/** A moment that can be restored. It has the id of a backup if it is that backup's own. */
export interface RestorableMoment {
  readonly time: number;
  readonly backup: string | null;
}

/** The stored bytes of a file, null if it is missing, or the error if it is unreadable. */
type Fetched = Buffer | null | DamagedFileError;

/** The knowledge about one target. */
export class Inspection {
  readonly repository: Repository;
  readonly catalog: Catalog;
  /** The index of the catalog's segments. */
  readonly index: SegmentIndex;
  readonly #damage = new Map<string, DamagedFileError>();
  readonly #facts = new Map<string, SegmentFacts>();
  /** The data files that have been read and are intact. */
  readonly #checked = new Set<string>();
  /** The spans that have been computed since the last file was read. */
  readonly #spans = new Map<Manifest, ContinuousSpan>();
  /** The periods of all spans, sorted by their start, if they have been computed since then. */
  #periods: readonly Period[] | undefined;

  /** Takes over the findings of `earlier`, an inspection of the same target. */
  constructor(repository: Repository, catalog: Catalog, earlier?: Inspection) {
    this.repository = repository;
    this.catalog = catalog;
    for (const error of catalog.damagedData) this.note(error);
    for (const { name, bytes } of catalog.segments)
      if (bytes === 0) this.note(new DamagedFileError(name, 'is empty'));
    this.index = new SegmentIndex(catalog.segments);
    if (earlier === undefined) return;
    for (const error of earlier.#damage.values()) this.note(error);
    for (const [name, facts] of earlier.#facts) this.#facts.set(name, facts);
  }

  /** Records that a file is damaged or missing. */
  note(error: DamagedFileError): void {
    this.#damage.set(error.file, error);
    this.#forgetJudgements();
  }

  #forgetJudgements(): void {
    this.#spans.clear();
    this.#periods = undefined;
  }

  /** A number that grows whenever the inspection learns of damage, or reads a segment for the first time. */
  get findings(): number {
    return this.#damage.size + this.#facts.size;
  }

  // ---------------------------------------------------------------- reading

  /** Yields segments of the archive or of a backup's log in order, or their damage. It fetches many at a time. */
  async *readSegments(files: readonly FileRef[]): AsyncGenerator<[string, ReadSegment | DamagedFileError]> {
    for await (const [{ name }, stored] of this.#fetch(files))
      yield [name, await this.#openSegment(name, stored)];
  }

  /** Reads one segment, which need not be listed. */
  async readSegment(name: string): Promise<ReadSegment | DamagedFileError> {
    return this.#openSegment(name, await this.#fetchOne(name));
  }

  /** Reads and decodes those of the files that have not been read. Awaits `onRead` after each. */
  async check(files: readonly FileRef[], onRead?: (file: FileRef) => Promise<void>): Promise<void> {
    const unread = files.filter(({ name }) => !this.#checked.has(name) && !this.#facts.has(name));
    for await (const [file, stored] of this.#fetch(unread)) {
      if (/\.(rows|keys)$/.test(file.name))
        await this.#open(file.name, stored, (content) => splitBackupRows(content, Number.POSITIVE_INFINITY));
      else await this.#openSegment(file.name, stored);
      await onRead?.(file);
    }
  }

  /**
   * Reads on in the archive after the segment `last`, until it is known whether the timestamps up to there are wrong.
   * `timestamp` is the latest of them.
   */
  async checkTimestamps(
    { segments }: Pick<Span, 'segments'>,
    last: string,
    timestamp: number,
  ): Promise<void> {
    let steady = 0;
    for (const [at, { name, until }] of segments.entries()) {
      if (name <= last) continue;
      if (steady === STEADY_SEGMENTS || until >= timestamp - CLOCK_DIFFERENCE_ERROR_MS) return;
      if (until !== segments[at - 1]?.until) await this.readSegment(name);
      steady = isSteady(segments, at, this.#facts) ? steady + 1 : 0;
    }
  }

  /** Does not ask again for a file that is known to be unreadable, because that may take minutes to fail. */
  async #fetchOne(name: string): Promise<Fetched> {
    const known = this.#damage.get(name);
    return known instanceof UnreadableFileError ? known : orDamage(fetchFile(this.repository.target, name));
  }

  #fetch(files: readonly FileRef[]): AsyncGenerator<[FileRef, Fetched]> {
    return readAhead(files, ({ name }) => this.#fetchOne(name));
  }

  async #open<T>(
    name: string,
    stored: Fetched,
    decode: (content: Buffer) => T,
  ): Promise<T | DamagedFileError> {
    const result =
      stored instanceof DamagedFileError
        ? stored
        : await orDamage(this.repository.open(name, stored, decode));
    if (result instanceof DamagedFileError) this.note(result);
    else if (name.startsWith('data/')) this.#checked.add(name);
    return result;
  }

  async #openSegment(name: string, stored: Fetched): Promise<ReadSegment | DamagedFileError> {
    const segment = await this.#open(name, stored, decodeWithEntries);
    const chain = parseSegmentName(name)?.chain;
    if (chain !== undefined && !(segment instanceof DamagedFileError) && !this.#facts.has(name)) {
      const backups = this.catalog.backups.filter((backup) => chainOf(backup) === chain);
      // The facts share the listing's copy of the name.
      const previous = this.index.find(segment.previous ?? '')?.name ?? segment.previous;
      this.#learn(name, factsOf({ ...segment, previous }, backups));
    }
    return segment;
  }

  #learn(name: string, facts: SegmentFacts): void {
    this.#facts.set(name, facts);
    this.#forgetJudgements();
    const previous = facts.previous ?? '';
    const before = this.#facts.get(previous);
    const listed = this.index.find(name);
    // Where a chain may fork, each fork needs the predecessor's open transactions.
    if (before === undefined || listed === undefined || this.index.isForked(listed)) return;
    const [rest, all] = handOver(before, facts);
    this.#facts.set(previous, rest).set(name, all);
  }

  // ---------------------------------------------------------------- judging

  /** Returns the known damage that keeps a backup from being restored. */
  damageOf(backup: Manifest): DamagedFileError[] {
    return filesOf(backup).flatMap(({ name }) =>
      name.endsWith('.keys') ? [] : (this.#damage.get(name) ?? []),
    );
  }

  /** Returns whether a backup's own moment can be restored. */
  isIntact(backup: Manifest): boolean {
    return this.damageOf(backup).length === 0;
  }

  /** Returns a backup with the segments that continue it. */
  spanOf(backup: Manifest): ContinuousSpan {
    return this.#spans.getOrInsertComputed(backup, () => this.#computeSpan(backup));
  }

  #computeSpan(backup: Manifest): ContinuousSpan {
    const { catalog, index } = this;
    return continuousSpan(backup, {
      segments: catalog.segments,
      index,
      facts: this.#facts,
      damage: this.#damage,
    });
  }

  /** Returns the span that a backup would have without damage. The segments that `prune` has removed are no damage. */
  intendedSpanOf(backup: Manifest): Span {
    const { archiveFrom, segments } = this.catalog;
    return backup.time < archiveFrom ? this.spanOf(backup) : listedSpan(backup, segments);
  }

  /** The backups whose own moments can be restored, the oldest first. */
  get intactBackups(): Manifest[] {
    return this.catalog.backups.filter((backup) => this.isIntact(backup));
  }

  /** The spans of the intact backups, the oldest first. Each has its own list of all segments that continue its backup. */
  get spans(): ContinuousSpan[] {
    return this.intactBackups.map((backup) => this.spanOf(backup));
  }

  /** The periods in which every moment can be restored. */
  get periods(): Period[] {
    // New spans are not kept, because their size together is the product of the numbers of backups and segments.
    this.#periods ??= this.intactBackups
      .flatMap((backup) => (this.#spans.get(backup) ?? this.#computeSpan(backup)).periods)
      .sort((a, b) => a.from - b.from);
    const { clockChanges, lapses } = this.catalog;
    return withoutUncertain(joinPeriods(this.#periods), [...clockChanges, ...lapses]);
  }

  /** The span that gives the latest state that can be restored. Undefined if no backup is intact. */
  get latest(): Span | undefined {
    const intact = rightlyDated(this.catalog.backups).filter((backup) => this.isIntact(backup));
    const end = this.catalog.segments.at(-1)?.until ?? 0;
    let latest: Span | undefined;
    for (const backup of intact.toReversed()) {
      if (latest !== undefined && latest.until >= end) break;
      const span = this.spanOf(backup);
      if (span.until > (latest?.until ?? -1)) latest = span;
    }
    return latest;
  }

  /** Returns the last moment that can be restored and is not after `time`. */
  nearestBefore(time: number): RestorableMoment | undefined {
    const period = this.periods.findLast(({ from }) => from <= time);
    const backup = this.intactBackups.findLast((each) => each.time <= time);
    if (period !== undefined && period.until > (backup?.time ?? 0))
      return { time: Math.min(period.until, time), backup: null };
    return backup && { time: backup.time, backup: backup.id };
  }

  /** Returns the first moment after `time` that can be restored and begins a period or is that of a backup. */
  nearestAfter(time: number): RestorableMoment | undefined {
    const period = this.periods.find(({ from }) => from > time);
    const backup = this.intactBackups.find((each) => each.time > time);
    if (period !== undefined && period.from < (backup?.time ?? Number.POSITIVE_INFINITY))
      return { time: period.from, backup: null };
    return backup && { time: backup.time, backup: backup.id };
  }

  /** The latest time of which the target has a trace. Without damage or lost history, it can be restored. */
  get newestTime(): number {
    const { backups, segments, damagedManifests } = this.catalog;
    const begun = damagedManifests.map(({ file }) => startOfBackup(file));
    return maxOf([rightlyDated(backups).at(-1)?.time ?? 0, segments.at(-1)?.until ?? 0, ...begun]);
  }

  /** The files that are known to be damaged or missing, sorted by name. */
  get problems(): DamagedFileError[] {
    const { backups, segments, damagedManifests, damagedProgress } = this.catalog;
    const files = [...backups.flatMap(filesOf), ...segments];
    const damaged = files.flatMap(({ name }) => this.#damage.get(name) ?? []);
    const all = [...damagedManifests, ...damagedProgress, ...damaged, ...this.#missingSegments()];
    return [...new Map(all.map((error) => [error.file, error])).values()].sort((a, b) =>
      a.file < b.file ? -1 : 1,
    );
  }

  /** Returns the holes in the archive that `prune` has not made. */
  #missingSegments(): DamagedFileError[] {
    const { backups, segments, archiveFrom } = this.catalog;
    const anchors = backups
      .filter(({ time }) => time >= archiveFrom)
      .flatMap(({ anchor }) => parseSegmentName(anchor ?? '') ?? []);
    const named = segments.map(({ name }) => this.#facts.get(name)?.previous ?? '');
    const missing = [...anchors.map(({ name }) => name), ...named]
      .filter((name) => !this.index.has(name))
      .flatMap((name) => parseSegmentName(name) ?? [])
      .filter(({ name, chain }) => anchors.some((anchor) => anchor.chain === chain && anchor.name <= name))
      .map(({ name }) => missingFile(name));
    const unnamed = segments
      .filter((segment) => !this.#facts.has(segment.name) && this.index.predecessorsOf(segment).length === 0)
      .filter(({ name, chain, sequence }) =>
        anchors.some(
          (anchor) => anchor.chain === chain && anchor.name < name && anchor.sequence + 1 < sequence,
        ),
      )
      .map(({ name }) => this.#damage.get(name) ?? new DamagedFileError(name, 'follows a missing segment'));
    return [...missing, ...unnamed];
  }
}
