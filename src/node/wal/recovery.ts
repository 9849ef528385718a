/**
 * Recovery of a WAL directory, blocking: reads manifest and segments, replays them, and writes what the last
 * segment held to a new one before anything is trusted. Keeps no payloads, and the bytes of a few
 * segments only.
 * INVARIANT: a summary stands for its segment only if the whole log is found undamaged with it, and the segment has
 * no entry above its partition's checkpoint.
 * INVARIANT: nothing is offered before it is fsynced *by this process*: what was read may exist in the page
 * cache only, left by a process whose fsync failed (Rebello et al., USENIX ATC 2020). Earlier segments are
 * safe: a segment is left only after a successful fsync.
 * INVARIANT: damage that is found is durable (META with `damaged`) before the bytes that showed it may go.
 */
import { dirname } from 'node:path';
import { bytesEqual } from '../../common/bytes.ts';
import { type Disk, DiskError } from '../../common/disk/disk.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { ReplicaMeta } from './contract.ts';
import {
  decodeManifest,
  encodeManifest,
  type ListedSegment,
  MANIFEST_NAME,
  type Manifest,
} from './manifest.ts';
import { encodeMark, encodeMeta } from './payloads.ts';
import { NO_PARTITION, segmentSeed, TYPE_DROP, TYPE_MARK, TYPE_META } from './record.ts';
import { type Placement, Replay } from './replay.ts';
import {
  decodeSegmentHeader,
  encodeSegmentHeader,
  type ScanItem,
  SEGMENT_HEADER_BYTES,
  scanSegment,
  segmentName,
  segmentNumber,
} from './segment.ts';
import { isSummaryOf, SUMMARY_SUFFIX, Summarizer, scanSummary, summaryName } from './summary.ts';
import { Tail } from './tail.ts';
import { firstNeededSegment, type PartitionLog } from './wal-index.ts';

/** File name of the space held back for metas. */
export const RESERVE_NAME = 'RESERVE';

/** So many segments at the end of the log stay in memory once they were read. */
const LOADED_MAX = 4;

/** A segment of the recovered log. */
export interface SegmentState extends ListedSegment {
  bytes: number;
}

/** A recovered WAL directory. */
export interface RecoveredWal extends Pick<Replay, 'broken' | 'ends' | 'rests'> {
  readonly salt: Uint8Array;
  /** The last one is new, ends at `bytes` and takes the next records. */
  readonly segments: SegmentState[];
  readonly logs: Map<number, PartitionLog>;
  readonly damage: ReadonlyMap<number, string>;
  /** Everything up to here is durable. */
  readonly lastLsn: number;
  readonly problems: readonly string[];
  /** The summaries that stand for segments which were not read, by their numbers. */
  readonly unchecked: ReadonlyMap<number, Uint8Array>;
  /** The bytes of some segments by their numbers: those that the start reads next. */
  readonly loaded: Map<number, Uint8Array>;
}

/** What a recovery tells and asks its caller. */
export interface RecoveryHooks {
  /** Told the lsn of the last record that was found, before recovery or anybody else adds one. */
  readonly onLogEnd?: (lastLsn: number) => void;
  /** The index up to which a replica needs nothing of its log. Without it every segment is read, whatever summaries there are. */
  readonly checkpointOf?: (partition: number, meta: ReplicaMeta) => number;
}

/** A replayed log, with the copy of its last segment. */
interface ReplayResult extends Pick<RecoveredWal, 'unchecked' | 'loaded'> {
  readonly replay: Replay;
  readonly tail: Tail;
}

/** What the directory says of itself, before any record is read. */
interface WalDirectory {
  readonly manifest: Manifest;
  /** All segment numbers there are, listed or not. */
  readonly numbers: readonly number[];
  readonly problem: string | null;
}

/** A segment's bytes if they are there and are its own. */
interface LoadedSegment {
  readonly listed: ListedSegment;
  readonly bytes: Uint8Array | null;
}

/** Reads a file; null where it is missing, or the disk cannot read it. */
export function tryReadFile(disk: Disk, path: string): Uint8Array | null {
  try {
    return disk.readSync(path);
  } catch (error) {
    // An unreadable file is damage like any other; what is missing is told by the manifest.
    if (error instanceof DiskError && (error.code === 'ENOENT' || error.code === 'EIO')) return null;
    throw error;
  }
}

/** Lists the segments by their own headers, for want of a manifest. */
function manifestFromHeaders(disk: Disk, directory: string, numbers: readonly number[]): Manifest | null {
  const segments: ListedSegment[] = [];
  let salt: Uint8Array | null = null;
  for (const number of numbers) {
    const bytes = tryReadFile(disk, `${directory}/${segmentName(number)}`);
    const header = bytes === null ? null : decodeSegmentHeader(bytes);
    if (header?.number !== number || header.baseLsn < (segments.at(-1)?.baseLsn ?? 0)) continue;
    salt = header.salt;
    segments.push({ number, baseLsn: header.baseLsn });
  }
  return salt === null ? null : { salt, durableLsn: 0, segments };
}

/** Reads the manifest, or what can stand for it. `newSalt` is used for a directory without one. */
export function readDirectory(disk: Disk, directory: string, newSalt: () => Uint8Array): WalDirectory {
  const numbers: number[] = [];
  for (const name of disk.listSync(directory)) {
    const number = segmentNumber(name);
    if (number !== null) numbers.push(number);
  }
  const bytes = tryReadFile(disk, `${directory}/${MANIFEST_NAME}`);
  const manifest = bytes === null ? null : decodeManifest(bytes);
  if (manifest !== null) return { manifest, numbers, problem: null };
  const fallback = manifestFromHeaders(disk, directory, numbers);
  const fresh = bytes === null && numbers.length === 0;
  return {
    manifest: fallback ?? { salt: newSalt(), durableLsn: 0, segments: [] },
    numbers,
    problem: fresh ? null : 'the manifest is lost: cannot verify that all segments are present',
  };
}

/** Reads a listed segment. */
export function loadSegment(
  disk: Disk,
  directory: string,
  salt: Uint8Array,
  listed: ListedSegment,
): LoadedSegment {
  const bytes = tryReadFile(disk, `${directory}/${segmentName(listed.number)}`);
  if (bytes === null || bytes.length < SEGMENT_HEADER_BYTES) return { listed, bytes: null };
  const header = decodeSegmentHeader(bytes);
  if (header !== null && (header.number !== listed.number || Buffer.compare(header.salt, salt) !== 0)) {
    return { listed, bytes: null };
  }
  if (header === null) {
    // Header bytes that were durable are gone. If no record is left either, these are not this segment's
    // bytes at all.
    let records = 0;
    for (const item of scanSegment(bytes, segmentSeed(salt, listed.number))) {
      if (item.kind === 'record') records++;
    }
    if (records === 0) return { listed, bytes: null };
  }
  return { listed, bytes };
}

/** The highest lsn that something readable proves to have been durable. */
function provenLsn(manifest: Manifest, last: LoadedSegment | undefined): number {
  let proven = Math.max(manifest.durableLsn, (manifest.segments.at(-1)?.baseLsn ?? 1) - 1);
  if (last?.bytes == null) return proven;
  for (const item of scanSegment(last.bytes, segmentSeed(manifest.salt, last.listed.number))) {
    if (item.kind === 'record') proven = Math.max(proven, item.header.durableLsn);
  }
  return proven;
}

/** Replays the log, with `summaries` in the place of their segments; the last one is copied to a tail with this `number`. */
function replayAll(
  disk: Disk,
  directory: string,
  manifest: Manifest,
  number: number,
  summaries: ReadonlyMap<number, Uint8Array> = new Map(),
): ReplayResult {
  const { salt, segments } = manifest;
  const lastListed = segments.at(-1);
  const last = lastListed && loadSegment(disk, directory, salt, lastListed);
  const tail = new Tail(salt, number, last?.bytes?.length ?? 0);
  const replay = new Replay(segments[0]?.baseLsn ?? 1, provenLsn(manifest, last));
  const loaded = new Map<number, Uint8Array>();
  for (const [at, listed] of segments.entries()) {
    const isLast = listed === lastListed;
    const summary = summaries.get(listed.number);
    const bytes = summary ?? (isLast && last ? last : loadSegment(disk, directory, salt, listed)).bytes;
    if (!isLast && at >= segments.length - LOADED_MAX && summary === undefined && bytes !== null)
      loaded.set(listed.number, bytes);
    const scan = summary === undefined ? scanSegment : scanSummary;
    const placement: Placement = isLast
      ? { segment: tail.number, place: (item: ScanItem & { kind: 'record' }) => tail.copy(item) }
      : { segment: listed.number, place: (item: ScanItem & { kind: 'record' }) => item.offset };
    replay.segment(
      {
        number: listed.number,
        baseLsn: listed.baseLsn,
        nextBaseLsn: segments[at + 1]?.baseLsn ?? null,
        length: bytes?.length ?? 0,
        items: bytes === null ? null : scan(bytes, segmentSeed(salt, listed.number)),
      },
      placement,
    );
  }
  return { replay, tail, unchecked: summaries, loaded };
}

function readSummaries(disk: Disk, directory: string, { salt, segments }: Manifest): Map<number, Uint8Array> {
  const summaries = new Map<number, Uint8Array>();
  for (const { number } of segments.slice(0, -1)) {
    const summary = tryReadFile(disk, `${directory}/${summaryName(number)}`);
    if (
      summary !== null &&
      isSummaryOf(summary, segmentSeed(salt, number), segmentFileBytes(disk, directory, number))
    )
      summaries.set(number, summary);
  }
  return summaries;
}

/** Replays the log from its summaries, and reads the segments above the checkpoint. Null: all segments have to be read. */
function replaySummaries(
  disk: Disk,
  directory: string,
  manifest: Manifest,
  number: number,
  checkpointOf: NonNullable<RecoveryHooks['checkpointOf']>,
): ReplayResult | null {
  const summaries = readSummaries(disk, directory, manifest);
  if (summaries.size === 0) return null;
  const replayed = replayAll(disk, directory, manifest, number, summaries);
  if (!replayed.replay.isIntact) return null;
  const logs = new Map([...replayed.replay.partitions].map(([partition, { log }]) => [partition, log]));
  const floors = new Map<number, number>();
  for (const [partition, { meta }] of logs)
    floors.set(partition, meta ? checkpointOf(partition, meta) + 1 : 0);
  const first = firstNeededSegment(logs, floors, number);
  for (const [at, listed] of manifest.segments.entries()) {
    const summary = summaries.get(listed.number);
    if (summary === undefined || listed.number < first) continue;
    const { bytes } = loadSegment(disk, directory, manifest.salt, listed);
    const summarizer = new Summarizer(segmentSeed(manifest.salt, listed.number), listed.baseLsn);
    if (bytes !== null) summarizer.consume(bytes.subarray(SEGMENT_HEADER_BYTES));
    const recomputed = summarizer.finish(manifest.segments[at + 1]!.baseLsn);
    if (recomputed === null || !bytesEqual(recomputed, summary)) return null;
    summaries.delete(listed.number);
    if (at >= manifest.segments.length - LOADED_MAX) replayed.loaded.set(listed.number, bytes!);
  }
  return replayed;
}

/**
 * Makes what was found durable in the tail: damage, lost identities, and a mark that proves everything before
 * it.
 */
function finishTail(replay: Replay, orphanedPartitions: readonly number[], tail: Tail): void {
  for (const { log, damage } of replay.partitions.values()) {
    if (damage === null || log.meta === null || log.meta.damaged) continue;
    log.meta = { ...log.meta, damaged: true };
    if (log.meta.voters.length === 1) log.meta = { ...log.meta, broken: true };
    const payload = encodeMeta(log.meta);
    const epoch = log.epochAt(log.lastIndex);
    replay.lastLsn++;
    tail.add(TYPE_META, log.partition, log.lastIndex, epoch, replay.lastLsn, log.lastLsn, payload);
    log.lastLsn = replay.lastLsn;
    log.metaSegment = tail.number;
  }
  for (const partition of orphanedPartitions) {
    replay.lastLsn++;
    tail.add(TYPE_DROP, partition, 0, 0, replay.lastLsn, 0, new Uint8Array(0));
  }
  const lines = [...replay.partitions.values()].map(({ log }) => log.markLine());
  tail.add(TYPE_MARK, NO_PARTITION, 0, 0, replay.lastLsn, 0, encodeMark(lines));
}

/** Runs `write`, and once more on the space of the reserve if the disk is full. */
function retryWithReserve(disk: Disk, directory: string, write: () => void): void {
  try {
    write();
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'ENOSPC') throw error;
    const reserve = `${directory}/${RESERVE_NAME}`;
    if (!disk.existsSync(reserve)) throw diskFullError(error);
    disk.removeSync(reserve);
    try {
      write();
    } catch (recomputed) {
      if (recomputed instanceof DiskError && recomputed.code === 'ENOSPC') throw diskFullError(recomputed);
      throw recomputed;
    }
  }
}

function diskFullError(cause: DiskError): RingkeepError {
  const text = 'the WAL needs disk space for a copy of its last segment to start; free some space';
  return new RingkeepError('DISK_FULL', text, 'not_applied', { cause });
}

/** Removes everything that the manifest does not list. */
function removeLeftovers(disk: Disk, directory: string, listed: readonly ListedSegment[]): void {
  const keep = new Set(listed.flatMap(({ number }) => [segmentName(number), summaryName(number)]));
  for (const name of disk.listSync(directory)) {
    const isOfSegment = segmentNumber(name) !== null || name.endsWith(SUMMARY_SUFFIX);
    const leftover = name.endsWith('.tmp') || (isOfSegment && !keep.has(name));
    if (leftover) disk.removeSync(`${directory}/${name}`);
  }
  disk.syncDirectorySync(directory);
}

/**
 * Recovers the WAL in `directory`, creating it when it is absent. Afterwards everything in the result is
 * durable. Damage is reported per partition and never thrown.
 * Throws RingkeepError FORMAT_TOO_NEW or DISK_FULL, DiskError when the disk fails.
 */
export function recover(
  disk: Disk,
  directory: string,
  newSalt: () => Uint8Array,
  { onLogEnd, checkpointOf }: RecoveryHooks = {},
): RecoveredWal {
  disk.makeDirectorySync(directory);
  const parent = dirname(directory);
  disk.syncDirectorySync(parent === '.' ? '' : parent);
  const { manifest, numbers, problem } = readDirectory(disk, directory, newSalt);
  const manifestPath = `${directory}/${MANIFEST_NAME}`;
  const baseLsn = manifest.segments.at(-1)?.baseLsn ?? 1;
  const number = Math.max(0, ...numbers, ...manifest.segments.map((segment) => segment.number)) + 1;
  const canUseSummaries = checkpointOf !== undefined && problem === null;
  const fromSummaries = canUseSummaries
    ? replaySummaries(disk, directory, manifest, number, checkpointOf)
    : null;
  const { replay, tail, unchecked, loaded } = fromSummaries ?? replayAll(disk, directory, manifest, number);
  if (problem !== null) {
    replay.problems.unshift(problem);
    replay.damageAll(problem);
  }
  onLogEnd?.(replay.lastLsn);
  finishTail(replay, replay.finish(), tail);
  const header = encodeSegmentHeader({ number, baseLsn, salt: manifest.salt });
  const contents = tail.contents(header);
  const earlier = manifest.segments.slice(0, -1);
  const segments = [...earlier, { number, baseLsn }];
  const next: Manifest = { salt: manifest.salt, durableLsn: replay.lastLsn, segments };
  retryWithReserve(disk, directory, () => {
    // A manifest without segments first: segments without a manifest then always mean that it was lost.
    if (manifest.segments.length === 0) disk.replaceSync(manifestPath, encodeManifest(manifest));
    disk.replaceSync(`${directory}/${segmentName(number)}`, contents);
    disk.replaceSync(manifestPath, encodeManifest(next));
  });
  removeLeftovers(disk, directory, segments);
  const logs = new Map<number, PartitionLog>();
  const damage = new Map<number, string>();
  for (const [partition, state] of replay.partitions) {
    logs.set(partition, state.log);
    if (state.damage !== null) damage.set(partition, state.damage);
  }
  return {
    salt: manifest.salt,
    segments: segments.map((segment) => ({
      ...segment,
      bytes: segment.number === number ? contents.length : segmentFileBytes(disk, directory, segment.number),
    })),
    logs,
    damage,
    broken: replay.broken,
    ends: replay.ends,
    rests: replay.rests,
    lastLsn: replay.lastLsn,
    problems: replay.problems,
    unchecked,
    loaded: loaded.set(number, contents),
  };
}

function segmentFileBytes(disk: Disk, directory: string, number: number): number {
  const path = `${directory}/${segmentName(number)}`;
  if (!disk.existsSync(path)) return 0;
  const file = disk.openSync(path, false);
  const size = file.sizeSync();
  file.closeSync();
  return size;
}
