/**
 * The FORMAT file of a node's data directory: whose directory it is and how often a process has started on
 * it. Two lines of text, so that a person can read it:
 *
 *     {"format":1,"cluster":"c-7f3a","node":"n1","incarnation":"5be0…","boot":12,
 *      "admitted":{"boot":11,"run":"77d1…"},"runs":["c04e…"],"logEnd":4711}  (one line)
 *     crc32c 1a2b3c4d                                (of the first line without its end)
 *
 * FORMAT.copy has the same, written right after it.
 * INVARIANT: boot and run are durable before they are returned: no two process starts share a run, and none share a boot
 * unless the directory is an old copy.
 * INVARIANT: cluster and node never change once written; the incarnation changes when the directory has turned out to be an
 * old copy, and then has never been used before.
 * Does not lock the directory: take `lockDirectory` before.
 */
import { crc32c } from '../../common/crc32c.ts';
import { LOG_END_LOST } from '../../common/damage.ts';
import { type Disk, DiskError } from '../../common/disk/disk.ts';
import { LOCK_NAME } from '../../common/disk/node-disk.ts';
import { assert, RingkeepError } from '../../common/errors.ts';

/**
 * The highest data format that this build reads. Format 2 has the layout of format 1, but its log may have entries of protocol 6.
 * Earlier builds would mark such replicas as damaged for good, so the number makes them refuse the directory instead.
 */
export const FORMAT_VERSION = 2;
/** The format of a directory whose log has no such entries. */
const UNGATED_FORMAT = 1;

const FORMAT_NAME = 'FORMAT';
const COPY_NAME = 'FORMAT.copy';
/** What may lie in a directory that still counts as empty. */
const IGNORED = new Set([LOCK_NAME, `${FORMAT_NAME}.tmp`, 'lost+found']);

interface FormatFields {
  readonly format: number;
  readonly cluster: string;
  readonly node: string;
  readonly incarnation: string;
  readonly boot: number;
  readonly admitted: { readonly boot: number; readonly run: string };
  readonly runs: readonly string[];
  /** Absent: the last start was admitted, or has not come as far as its WAL. */
  readonly logEnd?: number;
}

/** Starts since the last admitted one that a directory remembers. */
const START_IDS_MAX = 1_024;

/** An opened data directory's identity. */
export interface Format {
  /** Empty until the node has joined a cluster. */
  readonly clusterId: string;
  readonly nodeId: string;
  /** As of this start. */
  readonly incarnation: string;
  /** This process start, from 1. */
  readonly boot: number;
  /** The last start that was admitted, as far as the directory knows; boot 0: none. */
  readonly admittedBoot: number;
  /** Random ids of that start and of those since, this one last. */
  readonly runs: readonly string[];
  /** The directory was empty before. */
  readonly created: boolean;
  /**
   * Binds the directory to a cluster, durably. The same id again is fine; WRONG_CLUSTER if it has another
   * one.
   */
  setClusterId(clusterId: string): void;
  /** The directory has `FORMAT_VERSION`, not the format of builds from before the protocol gate. */
  readonly isRaised: boolean;
  /** Gives the directory one of these two formats, durably. */
  setRaised(isRaised: boolean): void;
  /** Notes, durably, that this start was admitted. */
  markAdmitted(): void;
  /**
   * Notes, durably, where the WAL ended that this start has found, before anything is written to it. The first of the starts
   * since the admitted one counts.
   */
  recordLogEnd(lsn: number): void;
  /**
   * What controllers are told of a WAL that is durable up to `durableLsn`. Until a start is admitted, what it and those before
   * it have added proves nothing: a copy of the directory would have added the same.
   */
  reportedLogEnd(durableLsn: number): number;
  /** A controller has heard of more than the WAL has; until a start is admitted. */
  readonly isLogEndLost: boolean;
  /** Notes that, durably. */
  markLogEndLost(): void;
  /** Gives the directory another incarnation, durably; the next start goes by it. */
  renewIncarnation(incarnation: string): void;
}

/** The end of what is said of a directory that cannot be used any more. */
const WIPE_ADVICE = 'wipe the directory and let the node rejoin the cluster';

function encode(fields: FormatFields): Uint8Array {
  const line = JSON.stringify(fields);
  const sum = crc32c(Buffer.from(line)).toString(16).padStart(8, '0');
  return Buffer.from(`${line}\ncrc32c ${sum}\n`);
}

function isCount(value: unknown): value is number {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= 1;
}

function decode(bytes: Uint8Array): FormatFields {
  const damagedError = (reason: string, cause?: unknown) =>
    new RingkeepError('DAMAGED', `${FORMAT_NAME} ${reason}; ${WIPE_ADVICE}`, 'not_applied', { cause });
  const text = Buffer.from(bytes).toString('utf8');
  const line = text.slice(0, text.indexOf('\n'));
  const sum = crc32c(Buffer.from(line)).toString(16).padStart(8, '0');
  if (text !== `${line}\ncrc32c ${sum}\n`) throw damagedError('does not match its checksum');
  let fields: Partial<FormatFields>;
  try {
    fields = JSON.parse(line) as Partial<FormatFields>;
  } catch (cause) {
    throw damagedError('cannot be parsed', cause);
  }
  const { format, cluster, node, incarnation, boot, admitted, runs, logEnd } = fields;
  if (!isCount(format)) throw damagedError('has no format version');
  if (format > FORMAT_VERSION) {
    throw new RingkeepError(
      'FORMAT_TOO_NEW',
      `data format ${format}, this build supports up to ${FORMAT_VERSION}`,
    );
  }
  if (typeof cluster !== 'string' || typeof node !== 'string') throw damagedError('lacks cluster or node');
  if (typeof incarnation !== 'string' || !isCount(boot)) throw damagedError('lacks incarnation or boot');
  if (!Array.isArray(runs) || typeof admitted?.run !== 'string') throw damagedError('lacks runs');
  return {
    format,
    cluster,
    node,
    incarnation,
    boot,
    admitted,
    runs,
    ...(logEnd === undefined ? {} : { logEnd }),
  };
}

function readFields(disk: Disk): FormatFields | null {
  try {
    return decode(disk.readSync(FORMAT_NAME));
  } catch (error) {
    if (error instanceof DiskError && error.code === 'ENOENT') return null;
    throw error;
  }
}

/** The fields in a file, or what is wrong with it. */
function tryReadFields(disk: Disk, name: string): FormatFields | string {
  if (!disk.existsSync(name)) return 'it is missing';
  try {
    return decode(disk.readSync(name));
  } catch (error) {
    if (error instanceof RingkeepError && error.code === 'DAMAGED') return 'it fails its checksum';
    if (error instanceof DiskError && error.code === 'EIO') return 'the disk cannot read it';
    throw error;
  }
}

/**
 * Puts the copy in the place of a FORMAT that is damaged, missing or older, and returns what was wrong with either; `openFormat` writes
 * the copy anew. A build that keeps no copy leaves an old one behind: it is not used below `knownBoot` of its incarnation.
 */
export function repairFormat(
  disk: Disk,
  knownBoot: (incarnation: string) => number,
): { file: string; problem: string } | null {
  if (!disk.existsSync(COPY_NAME)) return null;
  const [primary, copy] = [tryReadFields(disk, FORMAT_NAME), tryReadFields(disk, COPY_NAME)];
  if (typeof copy === 'string') return { file: COPY_NAME, problem: copy };
  if (copy.boot < knownBoot(copy.incarnation)) return null;
  if (typeof primary !== 'string' && (primary.boot >= copy.boot || primary.node !== copy.node)) return null;
  disk.replaceSync(FORMAT_NAME, encode(copy));
  return {
    file: FORMAT_NAME,
    problem: typeof primary === 'string' ? primary : 'it is from an earlier start',
  };
}

function requireCluster(found: string, wanted: string): void {
  if (found === wanted) return;
  throw new RingkeepError('WRONG_CLUSTER', `the directory belongs to cluster ${found}, not ${wanted}`);
}

/** Throws unless the directory is empty, or this node's and this cluster's. */
function requireOwnDirectory(
  disk: Disk,
  found: FormatFields | null,
  nodeId: string,
  clusterId: string,
): void {
  if (found === null) {
    const foreign = disk.listSync('').filter((name) => !IGNORED.has(name));
    if (foreign.length > 0) {
      const names = foreign.slice(0, 3).join(', ');
      throw new RingkeepError(
        'WRONG_NODE',
        `the directory has no ${FORMAT_NAME} but is not empty (${names}); give --data a new or empty one`,
      );
    }
  } else {
    if (found.node !== nodeId) {
      throw new RingkeepError('WRONG_NODE', `the directory belongs to node ${found.node}, not ${nodeId}`);
    }
    if (found.cluster !== '' && clusterId !== '') requireCluster(found.cluster, clusterId);
  }
}

interface FormatOptions {
  readonly nodeId: string;
  readonly clusterId?: string;
  readonly newId: () => string;
  readonly withCopy?: boolean;
}

/**
 * Opens the directory at the root of `disk` for node `nodeId`, creating FORMAT if the directory is empty, and
 * counts the boot durably. `clusterId` empty or absent accepts any; `newId` makes the random ids of a new directory and of
 * this start. Throws RingkeepError WRONG_NODE (also for a directory with foreign files), WRONG_CLUSTER,
 * FORMAT_TOO_NEW, DAMAGED; DiskError when the disk refuses.
 */
export function openFormat(disk: Disk, options: FormatOptions): Format {
  const { nodeId, clusterId = '', newId } = options;
  assert(nodeId !== '', 'a node has an id');
  const found = readFields(disk);
  requireOwnDirectory(disk, found, nodeId, clusterId);
  let fields: FormatFields = {
    format: found?.format ?? UNGATED_FORMAT,
    cluster: found?.cluster || clusterId,
    node: nodeId,
    incarnation: found?.incarnation ?? newId(),
    boot: (found?.boot ?? 0) + 1,
    admitted: found?.admitted ?? { boot: 0, run: '' },
    runs: [...(found?.runs ?? []), newId()].slice(-START_IDS_MAX),
    ...(found?.logEnd === undefined ? {} : { logEnd: found.logEnd }),
  };
  const save = (changed: FormatFields): void => {
    disk.replaceSync(FORMAT_NAME, encode(changed));
    if (options.withCopy === true) disk.replaceSync(COPY_NAME, encode(changed));
    fields = changed;
  };
  save(fields);
  return {
    nodeId,
    incarnation: fields.incarnation,
    boot: fields.boot,
    admittedBoot: fields.admitted.boot,
    runs: [fields.admitted.run, ...fields.runs],
    created: found === null,
    get clusterId() {
      return fields.cluster;
    },
    setClusterId(wanted: string): void {
      assert(wanted !== '', 'a cluster has an id');
      if (fields.cluster !== '') {
        requireCluster(fields.cluster, wanted);
        return;
      }
      save({ ...fields, cluster: wanted });
    },
    get isRaised() {
      return fields.format > UNGATED_FORMAT;
    },
    setRaised: (isRaised) => save({ ...fields, format: isRaised ? FORMAT_VERSION : UNGATED_FORMAT }),
    markAdmitted(): void {
      if (fields.runs.length === 0) return;
      const { logEnd: _, ...rest } = fields;
      save({ ...rest, admitted: { boot: fields.boot, run: fields.runs.at(-1)! }, runs: [] });
    },
    recordLogEnd(lsn: number): void {
      if (fields.logEnd === undefined) save({ ...fields, logEnd: lsn });
    },
    reportedLogEnd(durableLsn: number): number {
      return fields.logEnd ?? durableLsn;
    },
    get isLogEndLost() {
      return fields.logEnd === LOG_END_LOST;
    },
    markLogEndLost: () => save({ ...fields, logEnd: LOG_END_LOST }),
    renewIncarnation(wanted: string): void {
      assert(wanted !== fields.incarnation, 'a renewed directory has another incarnation');
      const { logEnd: _, ...rest } = fields;
      save({ ...rest, incarnation: wanted, admitted: { boot: 0, run: '' }, runs: [] });
    },
  };
}
