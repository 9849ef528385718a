/**
 * The scrubs of one node: how fast they read together, how many rounds it leads at a time, and what is known of those
 * that somebody has asked for, also after the partition has another leader.
 * INVARIANT: over any time, what all scrubs of the node read is at most the rate times that, a tenth of a second's worth,
 * and the last page, which may hold one long row.
 */

import {
  MANUAL_SCRUBS_MAX,
  SCRUB_CHUNK_BYTES_MAX,
  SCRUB_CHUNK_BYTES_MIN,
  SCRUB_ROUNDS_MAX,
  TICK_MS,
} from '../../../common/limits.ts';
import { blankScrub, type PartitionScrub } from '../../../wire/protocol/index.ts';

/** Part of a second whose bytes may be read at once after a pause. */
const BURST_S = 0.1;
/** Runs of one process start, so that no two of a node have one number. */
const SCRUB_IDS_PER_BOOT = 1_000_000;

/** A scrub of one replica, as far as the rate is concerned. */
export interface ScrubReader {
  /** It waits for nothing but leave to read on. */
  readonly ready: boolean;
  /** Gives leave to read about so many bytes. */
  grant(bytes: number): void;
}

/** Who is asked for a scrub, by the partitions that are led here. */
type LedPartitions = ReadonlyMap<number, { request(): PartitionScrub }>;

function notLeaderStatus(partition: number): PartitionScrub {
  return { ...blankScrub(partition), state: 'SCRUB_UNAVAILABLE', reason: 'this node does not lead it' };
}

/** What the scrubs of a node share. */
export class ScrubScheduler {
  /** Bytes of rows that scrubs have read here since this process began. */
  bytesRead = 0;
  readonly #bytesPerSecond: number;
  readonly #chunkBytes: number;
  #tokens: number;
  #refilledAt = 0;
  /** In the order of their starts, in which they may read: the oldest one holds its view open the longest. */
  readonly #active = new Set<ScrubReader>();
  #rounds = 0;
  /** What was asked for, by run; the statuses change as the rounds go on. */
  readonly #statusesById = new Map<number, readonly PartitionScrub[]>();
  readonly #ledPartitions: () => LedPartitions;
  #nextId: number;

  constructor(
    options: { readonly boot: number; readonly scrubBytesPerSecond: number },
    ledPartitions: () => LedPartitions,
  ) {
    this.#bytesPerSecond = options.scrubBytesPerSecond;
    const perTick = (this.#bytesPerSecond * TICK_MS) / 1_000;
    this.#chunkBytes = Math.floor(Math.min(SCRUB_CHUNK_BYTES_MAX, Math.max(SCRUB_CHUNK_BYTES_MIN, perTick)));
    this.#tokens = this.#chunkBytes;
    this.#ledPartitions = ledPartitions;
    this.#nextId = options.boot * SCRUB_IDS_PER_BOOT + 1;
  }

  // ---------------------------------------------------------------- the rate

  register(scrubber: ScrubReader): void {
    this.#active.add(scrubber);
  }

  /** Its end; `granted` is what it may still have read. */
  unregister(scrubber: ScrubReader, granted: number): void {
    this.#active.delete(scrubber);
    this.#tokens += granted;
  }

  /** A page has come. */
  recordRead(granted: number, bytes: number): void {
    this.#tokens += granted - bytes;
    this.bytesRead += bytes;
  }

  /** Gives leave for as many chunks as the rate allows; before the replicas tick. */
  tick(now: number): void {
    const tokensMax = Math.max(this.#bytesPerSecond * BURST_S, this.#chunkBytes);
    this.#tokens = Math.min(
      tokensMax,
      this.#tokens + (this.#bytesPerSecond * (now - this.#refilledAt)) / 1_000,
    );
    this.#refilledAt = now;
    for (const scrubber of this.#active) {
      if (this.#tokens < this.#chunkBytes) return;
      if (!scrubber.ready) continue;
      this.#tokens -= this.#chunkBytes;
      scrubber.grant(this.#chunkBytes);
    }
  }

  // ---------------------------------------------------------------- rounds led here

  /** Whether one more may begin; it must end its turn. */
  tryBeginRound(): boolean {
    if (this.#rounds >= SCRUB_ROUNDS_MAX) return false;
    this.#rounds += 1;
    return true;
  }

  endRound(): void {
    this.#rounds -= 1;
  }

  // ---------------------------------------------------------------- on demand

  /** Asks for a scrub of partitions, none: of all that are led here. Returns the number to ask with how it stands. */
  begin(partitions: readonly number[]): number {
    const ledPartitions = this.#ledPartitions();
    const requested = partitions.length > 0 ? new Set(partitions) : ledPartitions.keys();
    const scrubId = this.#nextId++;
    const scrubs = Array.from(
      requested,
      (partition) => ledPartitions.get(partition)?.request() ?? notLeaderStatus(partition),
    );
    this.#statusesById.set(scrubId, scrubs);
    const [oldest] = this.#statusesById.keys();
    if (this.#statusesById.size > MANUAL_SCRUBS_MAX && oldest !== undefined)
      this.#statusesById.delete(oldest);
    return scrubId;
  }

  /** How the scrubs of a run stand; null if it is not known. */
  statusOf(scrubId: number): readonly PartitionScrub[] | null {
    return this.#statusesById.get(scrubId) ?? null;
  }
}
