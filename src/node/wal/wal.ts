/**
 * Opens a node's WAL: recovery, then the writer on top of what it found. See docs/internals/log.md. The
 * pieces: `record`, `segment`, `manifest`, `payloads` (bytes), `replay`, `tail`, `recovery` (start),
 * `segment-files`, `space-reserve`, `reader`, `rewrites`, `summary-writer`, `slab-pool`, `group`, `writer`
 * (running), `wal-index`, `summary` (both), `dump` (for people).
 */
import { randomBytes } from 'node:crypto';
import { type Disk, DiskError } from '../../common/disk/disk.ts';
import {
  WAL_PREALLOCATE_BYTES,
  WAL_REWRITE_BYTES,
  WAL_REWRITE_PARTITION_BYTES,
  WAL_SEGMENT_BYTES,
} from '../../common/limits.ts';
import type { RecoveredReplica, Wal, WalEntry, WalListener } from './contract.ts';
import { decodeEntryAt } from './reader.ts';
import { segmentSeed } from './record.ts';
import { type RecoveredWal, type RecoveryHooks, recover } from './recovery.ts';
import { segmentName } from './segment.ts';
import { WalWriter, type WriterOptions } from './writer.ts';

/**
 * Defaults. The reserve is larger than a segment, so that a node can also copy its tail and restart on a full
 * disk.
 */
export const WAL_DEFAULTS: WriterOptions = {
  segmentBytes: WAL_SEGMENT_BYTES,
  // One block more than the zeroes of 0.1.0, which are told by their length and replaced. Its segments have 32 MiB.
  reserveBytes: 40 * 1024 * 1024 + 4096,
  markIdleMs: 20,
  fullRetryMs: 500,
  startMs: 3_000,
  aheadBytes: WAL_PREALLOCATE_BYTES,
  rewriteBytes: WAL_REWRITE_BYTES,
  rewriteRunBytes: WAL_REWRITE_PARTITION_BYTES,
};

/** What `openWal` needs. */
export interface OpenWalOptions extends RecoveryHooks {
  readonly disk: Disk;
  /** Of the WAL alone; created when absent. */
  readonly directory: string;
  /** Runs something after a time; on virtual time in the simulator. */
  readonly schedule: (delayMs: number, run: () => void) => void;
  readonly listener: WalListener;
  readonly options?: Partial<WriterOptions>;
  /**
   * Makes the 8 random bytes that tell this directory's records from others; only used for a new directory.
   */
  readonly newSalt?: () => Uint8Array;
}

/** An open WAL and what its recovery found. */
export interface OpenedWal extends Pick<RecoveredWal, 'broken' | 'ends' | 'rests'> {
  readonly wal: Wal;
  readonly replicas: readonly RecoveredReplica[];
  /** lsn of the last recovered record: the next append gets this plus 1. */
  readonly lastLsn: number;
  /**
   * Entries from `from` (at least the replica's firstIndex) to the recovered end, in order, blocking; for
   * start-up only, before anything is appended. Throws DiskError EIO at an entry that is damaged.
   */
  readonly entries: (partition: number, from: number) => Iterable<WalEntry>;
  /** The same of `rests`. */
  readonly suffixEntries: OpenedWal['entries'];
  /** What was wrong with the files, in words, for the operator's log; empty after a clean stop. */
  readonly problems: readonly string[];
  /** Segments that were not read, since summaries stood for them. */
  readonly summarizedSegments: number;
}

function replicasOf(recovered: RecoveredWal): RecoveredReplica[] {
  const replicas: RecoveredReplica[] = [];
  for (const log of recovered.logs.values()) {
    const { partition, meta, firstIndex, lastIndex, epochs } = log;
    if (meta === null) continue;
    const damage = recovered.damage.get(partition) ?? null;
    replicas.push({
      partition,
      meta,
      firstIndex,
      lastIndex,
      epochs: epochs.map((run) => ({ ...run })),
      damage,
    });
  }
  return replicas.sort((a, b) => a.partition - b.partition);
}

/** Of the segments kept for replaying partition by partition: what lies behind a checkpoint is seldom more. */
const REPLAY_CACHE_BYTES = 128 * 1024 * 1024;

/** Reads recovered entries; keeps the bytes of a few segments until the event that opened the WAL is over. */
function createEntryReader(config: OpenWalOptions, recovered: RecoveredWal): OpenedWal['entries'] {
  const { disk, directory, schedule } = config;
  const cache = recovered.loaded;
  schedule(0, () => cache.clear());
  const load = (number: number): { bytes: Uint8Array; seed: number } => {
    const bytes = cache.get(number) ?? disk.readSync(`${directory}/${segmentName(number)}`);
    cache.delete(number);
    cache.set(number, bytes);
    const [oldest] = cache.keys();
    const cachedBytes = [...cache.values()].reduce((sum, { length }) => sum + length, 0);
    if (cachedBytes > REPLAY_CACHE_BYTES) cache.delete(oldest!);
    return { bytes, seed: segmentSeed(recovered.salt, number) };
  };
  return function* entries(partition: number, from: number): Generator<WalEntry> {
    const log = recovered.logs.get(partition);
    if (log === undefined) return;
    const last = log.lastStoredIndex;
    let number = 0;
    let segment: { bytes: Uint8Array; seed: number } = { bytes: new Uint8Array(0), seed: 0 };
    for (let index = Math.max(from, log.firstIndex); index <= last; index++) {
      const location = { index, epoch: log.epochAt(index), ...log.locate(index) };
      if (number !== location.segment) {
        number = location.segment;
        segment = load(number);
      }
      const entry = decodeEntryAt(segment.bytes, location.offset, segment.seed, partition, location);
      if (entry === null || typeof entry === 'number') {
        throw new DiskError('EIO', `damaged: partition ${partition} entry ${index}`);
      }
      yield entry;
    }
  };
}

/**
 * Opens the WAL, blocking, and recovers what was durable; everything in the result is fsynced. Nobody else
 * may have the directory open (`lockDirectory`). Damage is reported per replica, never thrown, and never
 * served. Throws RingkeepError FORMAT_TOO_NEW or DISK_FULL; DiskError when the disk fails.
 */
export function openWal(config: OpenWalOptions): OpenedWal {
  const { disk, directory, schedule, listener } = config;
  const recovered = recover(disk, directory, config.newSalt ?? (() => randomBytes(8)), config);
  const replicas = replicasOf(recovered);
  const options = { ...WAL_DEFAULTS, ...config.options };
  const wal = new WalWriter(disk, directory, recovered, schedule, listener, options);
  const entries = createEntryReader(config, recovered);
  const { lastLsn, problems, broken, ends, rests } = recovered;
  const suffixEntries: OpenedWal['entries'] = (partition, from) =>
    createEntryReader(config, { ...recovered, logs: rests })(partition, from);
  return {
    wal,
    replicas,
    lastLsn,
    entries,
    problems,
    broken,
    ends,
    rests,
    suffixEntries,
    summarizedSegments: recovered.unchecked.size,
  };
}
