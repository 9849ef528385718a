/** Reads every file that a target's backups and archive need, and works out which moments can be restored. */
import {
  DamagedFileError,
  DESCRIPTOR_FILE,
  fetchJson,
  filesOf,
  isMissing,
  type Manifest,
  orDamage,
  type Period,
  PRUNED_FILE,
  type Repository,
  readCatalog,
} from './files/index.ts';
import { Throttle } from './pacing/index.ts';
import { Inspection, type Span } from './restorable/index.ts';

/** The options of `verify`. */
export interface VerifyOptions {
  /** Receives the bytes that have been read, and those of all files. */
  onProgress?(bytes: number, total: number): void;
  /** Aborting it rejects with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
  /** Limits the bytes that are read from the target. */
  readonly bytesPerSecond?: number | undefined;
}

/** The result of `verify`. */
export interface Verification {
  readonly files: number;
  readonly bytes: number;
  /** The files that are damaged, missing or unreadable, sorted by name. */
  readonly problems: DamagedFileError[];
  /** The backups whose manifests are intact, the oldest first. */
  readonly backups: { readonly backup: Manifest; readonly isRestorable: boolean }[];
  /** The periods in which every moment can be restored. */
  readonly periods: Period[];
  /** The periods in which a standby did not hold its primary's moments. */
  readonly lapses: readonly Period[];
  /** The backup and the time of the latest state that can be restored. Undefined if no backup is intact. */
  readonly latest: Pick<Span, 'backup' | 'until'> | undefined;
  /** The latest time of which the target has a trace. */
  readonly newestTime: number;
}

/** Returns an inspection without the files that a `prune` has removed since `inspection` began. */
async function withoutPruned(inspection: Inspection): Promise<Inspection> {
  const { repository, catalog } = inspection;
  const { backups, archiveFrom, segments } = await readCatalog(repository);
  const listed = new Set(segments.map(({ name }) => name));
  const remaining = {
    ...catalog,
    archiveFrom,
    backups: catalog.backups.filter(({ id }) => backups.some((backup) => backup.id === id)),
    segments: catalog.segments.filter(({ name, until }) => listed.has(name) || until >= archiveFrom),
  };
  return new Inspection(repository, remaining, inspection);
}

/** Verifies a target. Backups may be taken and pruned meanwhile. */
export async function verify(repository: Repository, options: VerifyOptions = {}): Promise<Verification> {
  const catalog = await readCatalog(repository);
  let inspection = new Inspection(repository, catalog);
  const problems: DamagedFileError[] = [];
  for (const name of [DESCRIPTOR_FILE, PRUNED_FILE]) {
    const result = await orDamage(fetchJson(repository, name));
    if (result instanceof DamagedFileError && !(name === PRUNED_FILE && isMissing(result)))
      problems.push(result);
  }
  const dataFiles = new Map(catalog.backups.flatMap(filesOf).map((file) => [file.name, file]));
  const files = [...dataFiles.values(), ...catalog.segments];
  const total = files.reduce((sum, file) => sum + file.bytes, 0);
  const throttle = new Throttle(options.bytesPerSecond);
  let bytes = 0;
  await inspection.check(files, (file) => {
    bytes += file.bytes;
    options.onProgress?.(bytes, total);
    return throttle.spend(file.bytes, options.signal);
  });
  if (inspection.problems.some(isMissing)) inspection = await withoutPruned(inspection);
  const { periods, latest, newestTime } = inspection;
  return {
    files: files.length,
    bytes,
    problems: [...inspection.problems, ...problems].sort((a, b) => (a.file < b.file ? -1 : 1)),
    backups: inspection.catalog.backups.map((backup) => ({
      backup,
      isRestorable: inspection.isIntact(backup),
    })),
    periods,
    lapses: catalog.lapses,
    latest,
    newestTime,
  };
}
