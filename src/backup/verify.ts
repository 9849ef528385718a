/** Reads every file that a target's backups and archive need, and works out which moments can be restored. */
import { mapBounded } from '../client/features/index.ts';
import { BACKUP_PARTITIONS_AT_A_TIME } from '../common/limits.ts';
import { unpackBackupEntries, unpackBackupRows } from '../wire/protocol/index.ts';
import {
  type Catalog,
  chainOf,
  DamagedFileError,
  DESCRIPTOR_FILE,
  decodeSegment,
  filesOf,
  isMissing,
  joinPeriods,
  type Manifest,
  missingFile,
  orDamage,
  type Period,
  PRUNED_FILE,
  parseSegmentName,
  periodOf,
  type Repository,
  readCatalog,
  segmentsAfter,
  withoutUncertain,
} from './files/index.ts';

/** The result of `verify`. */
export interface Verification {
  readonly files: number;
  readonly bytes: number;
  /** The files that are damaged or missing, sorted by name. */
  readonly problems: DamagedFileError[];
  /** The backups whose manifests are intact, the oldest first. */
  readonly backups: { readonly backup: Manifest; readonly isRestorable: boolean }[];
  /** The periods in which every moment can be restored. */
  readonly periods: Period[];
}

/** Decodes a file completely. Returns the name of its predecessor if it is a segment. */
function decodeFile(name: string, content: Buffer): string | null {
  if (/\.(rows|keys)$/.test(name)) return unpackBackupRows(content) && null;
  const { parts, previous } = decodeSegment(content);
  for (const { entries } of parts) Array.from(unpackBackupEntries(entries));
  return previous;
}

/** Returns whether a segment belongs to the archive that follows a backup, from its anchor on. */
function continues(name: string, backup: Manifest, { archiveFrom }: Catalog): boolean {
  const chain = parseSegmentName(name)?.chain;
  return chain === chainOf(backup) && backup.time >= archiveFrom && name >= backup.anchor!;
}

/** Verifies a target. `onProgress` receives the bytes that have been read, and those of all files. */
export async function verify(
  repository: Repository,
  onProgress?: (bytes: number, total: number) => void,
): Promise<Verification> {
  const catalog = await readCatalog(repository);
  const problems = new Map(
    [...catalog.damagedManifests, ...catalog.damagedProgress].map((error) => [error.file, error]),
  );
  for (const name of [DESCRIPTOR_FILE, PRUNED_FILE]) {
    const result = await orDamage(repository.readJson(name));
    if (result instanceof DamagedFileError && !(name === PRUNED_FILE && isMissing(result)))
      problems.set(name, result);
  }
  const files = new Map(
    [...catalog.backups.flatMap(filesOf), ...catalog.segments].map(({ name, bytes }) => [name, bytes]),
  );
  const total = [...files.values()].reduce((sum, size) => sum + size, 0);
  const expected = catalog.backups.flatMap(({ anchor }) => anchor ?? []);
  let bytes = 0;
  const check = async ([name, size]: [string, number]): Promise<void> => {
    const previous = await orDamage(repository.read(name, (content) => decodeFile(name, content)));
    if (previous instanceof DamagedFileError) problems.set(name, previous);
    else if (previous !== null) expected.push(previous);
    bytes += size;
    onProgress?.(bytes, total);
  };
  await mapBounded([...files], check, BACKUP_PARTITIONS_AT_A_TIME);
  for (const name of expected.filter((each) => !files.has(each)))
    if (catalog.backups.some((backup) => continues(name, backup, catalog)))
      problems.set(name, missingFile(name));
  const damaged = [...problems.keys()].sort();
  const backups = catalog.backups.map((backup) => ({
    backup,
    isRestorable: filesOf(backup).every(({ name }) => name.endsWith('.keys') || !problems.has(name)),
  }));
  const periods = backups
    .filter(({ isRestorable }) => isRestorable)
    .map(({ backup }) => {
      const end = damaged.find((name) => name !== backup.anchor && continues(name, backup, catalog));
      return periodOf(
        backup,
        segmentsAfter(catalog, backup).filter(({ name }) => end === undefined || name < end),
      );
    });
  return {
    files: files.size,
    bytes,
    problems: damaged.map((name) => problems.get(name)!),
    backups,
    periods: withoutUncertain(joinPeriods(periods), catalog.clockChanges),
  };
}
