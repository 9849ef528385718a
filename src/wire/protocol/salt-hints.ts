/**
 * Where hot keys can be read as well, as the answers of their homes have told, and which way a read takes: what routers and direct clients go
 * by (docs/HOT-KEYS.md). A hint may be wrong at any time: whoever holds no copy says so, and the read goes home.
 * INVARIANT: at most SALT_HINTS_MAX keys, and none whose home has not named its copies for SALT_HINT_MS.
 */
import type { ErrorCode } from '../../common/errors.ts';
import { SALT_HINT_MS, SALT_HINTS_MAX } from '../../common/limits.ts';
import { nearest } from '../../common/replica-choice.ts';

interface Hint {
  partitions: readonly number[];
  readonly expiresAt: number;
}

/** A way that is near is preferred only while less is unanswered there: a key is salted to spread its load. */
const NEAR_LOAD_MAX = 16;

const NO_PARTITIONS: readonly number[] = [];

/** What a copy says that cannot answer just now, though the key's home may: the read goes there. Nothing of it has any effect. */
const RETRY_AT_HOME_CODES: ReadonlySet<string> = new Set<ErrorCode>([
  'NOT_LEADER',
  'NOT_READY',
  'NO_QUORUM',
  'SHUTTING_DOWN',
  'UNAVAILABLE',
]);

/** Whether a read that a copy refused with this code is sent home at once. */
export function shouldRetryAtHome(code: string): boolean {
  return RETRY_AT_HOME_CODES.has(code);
}

/** The copies of hot keys, by a name of the key. Times are monotonic ms. */
export class SaltHints {
  /** The one that was confirmed longest ago first. */
  readonly #hints = new Map<string, Hint>();

  get size(): number {
    return this.#hints.size;
  }

  /** Takes the word of a key's home: where it has copies; nowhere: it is a key like any other. */
  set(name: string, partitions: readonly number[], now: number): void {
    this.#hints.delete(name);
    if (partitions.length === 0) return;
    this.#hints.set(name, { partitions, expiresAt: now + SALT_HINT_MS });
    if (this.#hints.size <= SALT_HINTS_MAX) return;
    const [oldest] = this.#hints.keys();
    this.#hints.delete(oldest!);
  }

  /** Returns the partitions with copies, as far as is known. */
  get(name: string, now: number): readonly number[] {
    const hint = this.#hints.get(name);
    if (hint === undefined) return NO_PARTITIONS;
    if (now < hint.expiresAt) return hint.partitions;
    this.#hints.delete(name);
    return NO_PARTITIONS;
  }

  /** The key has no copy there, after all. */
  removeCopy(name: string, partition: number): void {
    const hint = this.#hints.get(name);
    if (hint === undefined) return;
    hint.partitions = hint.partitions.filter((each) => each !== partition);
    if (hint.partitions.length === 0) this.#hints.delete(name);
  }
}

/** One way to a salted key. */
export interface SaltedTarget<L> {
  /** As in `Request.saltIn`: 1 more than the partition whose copy is read; 0: home. */
  readonly saltIn: number;
  readonly link: L;
}

/**
 * Returns the less loaded of two random ways, of those that are open; undefined if none is. `linkOf` gives the way to a partition's leader, or null.
 * Who leads several of them is one way, home before copies. Those that are near come first while they have little to do.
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
