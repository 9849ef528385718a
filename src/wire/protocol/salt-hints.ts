/**
 * Caches which partitions hold copies of hot keys, as reported in replies from each key's home partition, and
 * chooses where to send a read. Routers and direct clients use it (docs/HOT-KEYS.md). A hint may be stale at
 * any time: a leader without a copy refuses the read, which is then sent to the home partition.
 * INVARIANT: the cache holds at most SALT_HINTS_MAX keys, and a hint expires unless the home partition
 * confirms it within SALT_HINT_MS.
 */
import type { ErrorCode } from '../../common/errors.ts';
import { SALT_HINT_MS, SALT_HINTS_MAX } from '../../common/limits.ts';
import { nearest } from '../../common/replica-choice.ts';

interface Hint {
  partitions: readonly number[];
  readonly expiresAt: number;
}

/**
 * A nearby target is preferred only while it has fewer unanswered requests than this, because the purpose of
 * salting is to spread load.
 */
const NEAR_LOAD_MAX = 16;

const NO_PARTITIONS: readonly number[] = [];

/**
 * The error codes with which a key copy refuses a read that the home partition may still be able to serve.
 * The refused read has no effect, so it is retried there.
 */
const RETRY_AT_HOME_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NOT_READY',
  'NO_QUORUM',
  'SHUTTING_DOWN',
  'UNAVAILABLE',
]);

/**
 * Returns whether a read that a key copy refused with this code is retried immediately at the home partition.
 */
export function shouldRetryAtHome(code: string): boolean {
  return RETRY_AT_HOME_CODES.has(code);
}

/**
 * Caches the partitions that hold copies of each hot key, by a string that identifies the key. Times are
 * monotonic milliseconds.
 */
export class SaltHints {
  /** The hints by key, least recently confirmed first. */
  readonly #hints = new Map<string, Hint>();

  get size(): number {
    return this.#hints.size;
  }

  /** Records the partitions in which the key's home reports copies. An empty list removes the hint. */
  set(name: string, partitions: readonly number[], now: number): void {
    this.#hints.delete(name);
    if (partitions.length === 0) return;
    this.#hints.set(name, { partitions, expiresAt: now + SALT_HINT_MS });
    if (this.#hints.size <= SALT_HINTS_MAX) return;
    const [oldest] = this.#hints.keys();
    this.#hints.delete(oldest!);
  }

  /** Returns the partitions that are believed to hold copies of the key. */
  get(name: string, now: number): readonly number[] {
    const hint = this.#hints.get(name);
    if (hint === undefined) return NO_PARTITIONS;
    if (now < hint.expiresAt) return hint.partitions;
    this.#hints.delete(name);
    return NO_PARTITIONS;
  }

  /** Removes a partition from the key's hint after it turned out to hold no copy. */
  removeCopy(name: string, partition: number): void {
    const hint = this.#hints.get(name);
    if (hint === undefined) return;
    hint.partitions = hint.partitions.filter((each) => each !== partition);
    if (hint.partitions.length === 0) this.#hints.delete(name);
  }
}

/** One destination for a read of a salted key: its home partition or a copy. */
export interface SaltedTarget<L> {
  /** The value for `Request.saltIn`: 1 plus the partition whose copy is read, or 0 for the home partition. */
  readonly saltIn: number;
  readonly link: L;
}

/**
 * Chooses where to read a salted key: the less loaded of two random reachable targets, or undefined if none
 * is reachable. `linkOf` returns the connection to a partition's leader, or null. A node that leads several
 * of the partitions counts as one target, with the home partition taking precedence. Nearby targets are
 * preferred while they are lightly loaded.
 */
export function chooseSaltedTarget<L>(
  home: number,
  copies: readonly number[],
  linkOf: (partition: number) => L | null,
  loadOf: (link: L) => number,
  random: () => number,
  isNear: (link: L) => boolean = () => false,
): SaltedTarget<L> | undefined {
  const targets: SaltedTarget<L>[] = [];
  for (const partition of [home, ...copies]) {
    const link = linkOf(partition);
    if (link === null || targets.some((target) => target.link === link)) continue;
    targets.push({ saltIn: partition === home ? 0 : partition + 1, link });
  }
  const isPreferred = ({ link }: SaltedTarget<L>): boolean => loadOf(link) < NEAR_LOAD_MAX && isNear(link);
  return nearest(targets, isPreferred, ({ link }) => loadOf(link), random);
}
