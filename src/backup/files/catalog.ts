/**
 * Lists the backups and segments of a target. It reads the manifests, but no rows and no segments.
 * INVARIANT: the folders are listed in the reverse order of a backup's writes. So every listed data file belongs to
 * a listed backup, complete or not, even while other processes write.
 */
import type { Target } from '../targets/index.ts';
import { type ClockChange, clockChangesIn } from './clock-changes.ts';
import { DamagedFileError } from './envelope.ts';
import {
  backupIdOf,
  type Chunk,
  type Copy,
  filesOf,
  type Manifest,
  manifestName,
  type Unfinished,
} from './manifest.ts';
import { readAhead } from './read-ahead.ts';
import { type FileRef, isMissing, missingFile, orDamage, type Repository } from './repository.ts';
import { type Period, parseSegmentName, type SegmentName } from './segment.ts';
import { type Lapse, lapsesIn } from './standby.ts';
import { fetchFile, fetchJson } from './unreadable.ts';

/** The file in which `prune` notes `archiveFrom`. */
export const PRUNED_FILE = 'pruned';

/** A listed segment of the archive. */
export type StoredSegment = SegmentName & FileRef;

/** The backups of a target. */
export interface Backups {
  /** The size of each data file, by name. */
  readonly dataFiles: ReadonlyMap<string, number>;
  /** The attempts that have made progress since the newest complete backup. */
  readonly unfinished: readonly Unfinished[];
  /** The other attempts. They are not worth resuming, but one that is still running needs its files. */
  readonly superseded: readonly Unfinished[];
  /** The complete backups, the oldest first. */
  readonly backups: readonly Manifest[];
  /** The manifests that are damaged, and those that are missing although the data of their backup is the newest. */
  readonly damagedManifests: readonly DamagedFileError[];
  /** The files of complete backups that are missing or have the wrong size. */
  readonly damagedData: readonly DamagedFileError[];
  /** The records of progress that are damaged. */
  readonly damagedProgress: readonly DamagedFileError[];
}

/** The backups and the archive of a target. */
export interface Catalog extends Backups {
  /** Sorted by name. */
  readonly segments: readonly StoredSegment[];
  /** Segments that are missing after the backups before this time have been pruned, and are no damage. */
  readonly archiveFrom: number;
  /** The periods that cannot be restored because the cluster's clock has changed. */
  readonly clockChanges: readonly ClockChange[];
  /** The periods in which a standby did not hold its primary's moments, sorted by their start. */
  readonly lapses: readonly Lapse[];
}

/** Returns a copy whose chunks are the objects in `known`, and adds its new ones there. A manifest repeats those of earlier backups. */
function sharingChunks<T extends Copy>(copy: T, known: Map<string, Chunk>): T {
  const share = (chunk: Chunk): Chunk => known.getOrInsert(chunk.rows.name, chunk);
  const images = copy.images.map((image) => ({
    ...image,
    layers: image.layers.map((layer) => layer.map(share)),
  }));
  return { ...copy, images };
}

/** Reads the JSON files of a folder, and decodes one at a time. A file that has been deleted since the listing is left out. */
async function readFolder<T extends Copy>(
  repository: Repository,
  folder: string,
  chunks: Map<string, Chunk>,
): Promise<[T[], DamagedFileError[]]> {
  const { target } = repository;
  const files = (await target.list(folder)).filter(({ name }) => backupIdOf(name) !== null);
  const decode = (content: Buffer): T => sharingChunks(JSON.parse(content.toString()) as T, chunks);
  const [copies, damage]: [T[], DamagedFileError[]] = [[], []];
  for await (const [{ name }, stored] of readAhead(files, (file) => orDamage(fetchFile(target, file.name)))) {
    const result =
      stored instanceof DamagedFileError ? stored : await orDamage(repository.open(name, stored, decode));
    if (!(result instanceof DamagedFileError)) copies.push(result);
    else if (!isMissing(result)) damage.push(result);
  }
  return [copies, damage];
}

/** Returns an error for each of the files that a listing lacks, or shows with another size. */
export function findUnlisted(files: readonly FileRef[], listed: readonly FileRef[]): DamagedFileError[] {
  const sizes = new Map(listed.map(({ name, bytes }) => [name, bytes]));
  return files
    .filter(({ name, bytes }) => sizes.get(name) !== bytes)
    .map(({ name }) =>
      sizes.has(name) ? new DamagedFileError(name, 'has the wrong size') : missingFile(name),
    );
}

/** Lists the backups of a target. */
export async function readBackups(repository: Repository): Promise<Backups> {
  const listed = (await repository.target.list('data/')).filter(({ name }) => backupIdOf(name) !== null);
  const chunks = new Map<string, Chunk>();
  const [attempts, damagedProgress] = await readFolder<Unfinished>(repository, 'unfinished/', chunks);
  const [backups, damagedManifests] = await readFolder<Manifest>(repository, 'backups/', chunks);
  backups.sort((a, b) => a.time - b.time);
  const known = [...attempts, ...backups].map(({ id }) => id);
  for (const { file } of [...damagedProgress, ...damagedManifests]) known.push(backupIdOf(file)!);
  const newest = backupIdOf(listed.at(-1)?.name ?? '');
  // Ids of the same second have no order.
  if (newest !== null && known.every((id) => id.slice(0, 16) < newest.slice(0, 16)))
    damagedManifests.push(missingFile(manifestName(newest)));
  const dataFiles = new Map(listed.map(({ name, bytes }) => [name, bytes]));
  const isSuperseded = ({ id, updatedAt }: Unfinished): boolean =>
    backups.some((backup) => backup.id === id || backup.time >= updatedAt);
  const unfinished = attempts.filter((attempt) => !isSuperseded(attempt));
  const superseded = attempts.filter(isSuperseded);
  const needed = backups.flatMap(filesOf);
  let damagedData = findUnlisted(needed, listed);
  // A backup may have been completed since the data files were listed.
  if (damagedData.length > 0) damagedData = findUnlisted(needed, await repository.target.list('data/'));
  return { dataFiles, unfinished, superseded, backups, damagedManifests, damagedData, damagedProgress };
}

/** Lists the segments of a target's archive, sorted by name. The anchors of `backups` speed a long listing up. */
export async function listSegments(
  target: Target,
  backups: readonly Manifest[] = [],
): Promise<Catalog['segments']> {
  const anchors = backups.flatMap(({ anchor }) => anchor ?? []);
  const chains = new Map<string, string>();
  return (await target.list('archive/', anchors)).flatMap(({ name, bytes }) => {
    // A listed name may be a slice that keeps a longer string in memory, such as a page of S3's listing. A copy does not.
    const parsed = parseSegmentName(Buffer.from(name).toString());
    if (parsed === null) return [];
    const { until, sequence, chain } = parsed;
    // An object with spelled-out fields is smaller than one that is made by spreading.
    return { name: parsed.name, until, sequence, chain: chains.getOrInsert(chain, chain), bytes };
  });
}

/** Lists the backups and the archive of a target. `listed` are its backups, if the caller has just listed them. */
export async function readCatalog(repository: Repository, listed?: Backups): Promise<Catalog> {
  const backups = listed ?? (await readBackups(repository));
  const segments = await listSegments(repository.target, backups.backups);
  const pruned = await orDamage(fetchJson<Pick<Catalog, 'archiveFrom'>>(repository, PRUNED_FILE));
  const archiveFrom = pruned instanceof DamagedFileError ? 0 : pruned.archiveFrom;
  const records = await repository.target.list('clock-changes/');
  const clockChanges = clockChangesIn(records, segments);
  return { ...backups, segments, archiveFrom, clockChanges, lapses: lapsesIn(records) };
}

/** Returns the chain of the archive that continues a backup, or null. */
export function chainOf({ anchor }: Manifest): string | null {
  return parseSegmentName(anchor ?? '')?.chain ?? null;
}

/** Joins the periods that overlap, and leaves out single moments. `periods` must be sorted by their start. */
export function joinPeriods(periods: readonly Period[]): Period[] {
  const joined: Period[] = [];
  for (const period of periods.filter(({ from, until }) => until > from)) {
    const last = joined.at(-1);
    if (last === undefined || last.until < period.from) joined.push(period);
    else joined[joined.length - 1] = { from: last.from, until: Math.max(last.until, period.until) };
  }
  return joined;
}

/** Returns the backups, the oldest first, without those whose time is later than that of a newer one. */
export function rightlyDated(backups: readonly Manifest[]): Manifest[] {
  const misdated = new Set(backups.flatMap(({ follows = [] }) => follows));
  return backups.filter(({ id }) => !misdated.has(id));
}
