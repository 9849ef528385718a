/**
 * Decides which archived entries belong to a restore at a given time. It computes the order of a hybrid logical clock
 * without the clock's values: an entry is included if its timestamp is not after that time, and if these are included:
 * - the entry before it in its partition, which for a child's first entry is the parent's last one before the split;
 * - for a `commit`, the votes. The archive must also have the `finish` of every participant that writes;
 * - for a `finish`, the `commit`.
 * The `finish` of an included `commit` is included in any case. Its keys were locked since the vote, so no excluded
 * entry has written them.
 * INVARIANT: the included entries hold every transaction whole, with all that it read or overwrote, whatever the clocks.
 */

import { minOf } from '../../common/structures/arrays.ts';
import type { BackupEntry, EntryReference } from '../../wire/protocol/index.ts';
import { voteName } from '../restorable/index.ts';

type Step = Pick<BackupEntry, 'kind' | 'index' | 'timestamp' | 'links'>;

interface PartitionFrontier {
  /** All entries up to this index are included. */
  included: number;
  /** The index up to which the entries are known, and not too late. */
  end: number;
  /** True once `end` is final. */
  isClosed: boolean;
  /** The `commit` and `finish` entries after `included`, up to `end`, and before them a child's `split`. */
  waiting: Step[];
  /** The `commit` of each `finish` entry after `included`, by the index of the `finish`. */
  readonly commits: Map<number, EntryReference>;
}

/** Receives the entries after a cut, and tells which of them a restore applies. */
export class Frontier {
  readonly #until: number;
  readonly #partitions: PartitionFrontier[];
  /** The votes whose `finish` has been seen, until their `commit` is included. */
  readonly #finished = new Set<string>();

  /** `cut` has the index of each partition from which the entries follow. `until` is in Unix ms. */
  constructor(cut: readonly number[], until: number) {
    this.#until = until;
    this.#partitions = cut.map((index) => ({
      included: index,
      end: index,
      isClosed: false,
      waiting: [],
      commits: new Map(),
    }));
  }

  /** Adds the next partition, which was split off `parent` after its entry `index`. No later entry of the parent may have been added. */
  addChild(parent: number, index: number): void {
    const links = [{ partition: parent, index, writes: false }];
    this.#partitions.push({
      included: index,
      end: index,
      isClosed: this.#partitions[parent]!.isClosed,
      waiting: [{ kind: 'write', index: index + 1, timestamp: 0, links }],
      commits: new Map(),
    });
  }

  /** Adds a partition's next entry. Returns false if it is certain not to be included. */
  add(partition: number, { kind, index, timestamp, links }: BackupEntry): boolean {
    const state = this.#partitions[partition]!;
    this.reach(partition, index - 1);
    state.isClosed ||= timestamp > this.#until;
    if (kind === 'finish') {
      this.#finished.add(voteName(links[0]!));
      state.commits.set(index, links[1]!);
    }
    if (state.isClosed) return kind === 'finish';
    if (links.length > 0) state.waiting.push({ kind, index, timestamp, links });
    state.end = index;
    return true;
  }

  /** Notes that all entries of a partition up to `index` have been added. */
  reach(partition: number, index: number): void {
    const state = this.#partitions[partition]!;
    if (!state.isClosed) state.end = Math.max(state.end, index);
  }

  /** Notes that every write that was acknowledged before `time` has been added. */
  reachTime(time: number): void {
    if (time >= this.#until) for (const state of this.#partitions) state.isClosed = true;
  }

  #isIncluded({ partition, index }: EntryReference): boolean {
    // A link may lead to a child that only a later segment has.
    return (this.#partitions[partition]?.included ?? 0) >= index;
  }

  #lacksFinish({ kind, links }: Step): boolean {
    return kind === 'commit' && links.some((vote) => vote.writes && !this.#finished.has(voteName(vote)));
  }

  /** Includes all entries that can be included so far. */
  advance(): void {
    for (let hasAdvanced = true; hasAdvanced;) {
      hasAdvanced = false;
      for (const state of this.#partitions) hasAdvanced = this.#advancePartition(state) || hasAdvanced;
    }
  }

  #advancePartition(state: PartitionFrontier): boolean {
    const before = state.included;
    let count = 0;
    for (const step of state.waiting) {
      state.included = Math.max(state.included, step.index - 1);
      if (!step.links.every((link) => this.#isIncluded(link)) || this.#lacksFinish(step)) break;
      if (step.kind === 'commit') for (const vote of step.links) this.#finished.delete(voteName(vote));
      else state.commits.delete(step.index);
      count++;
    }
    if (count === state.waiting.length) state.included = state.end;
    state.waiting.splice(0, count);
    return state.included > before;
  }

  /** True if no further entries can change the result. Call `advance` first. */
  get isFinal(): boolean {
    return this.#partitions.every(
      ({ isClosed, waiting: [next] }) => isClosed && !(next && this.#lacksFinish(next)),
    );
  }

  /** The timestamp of the earliest `commit` that is excluded because the archive lacks one of its parts, or null. */
  get incompleteFrom(): number | null {
    const times = this.#partitions.flatMap(({ waiting: [next] }) =>
      next && this.#lacksFinish(next) ? next.timestamp : [],
    );
    return times.length > 0 ? minOf(times) : null;
  }

  /** Includes all entries that are not too late, whatever they depend on. A salvage calls it for every segment from a gap in the archive on. */
  ignoreDependencies(): void {
    this.#finished.clear();
    for (const state of this.#partitions) {
      Object.assign(state, { included: state.end, waiting: [] });
      for (const index of state.commits.keys()) if (index <= state.end) state.commits.delete(index);
    }
  }

  /** Returns whether the restore applies the entry at `index`. Call `advance` first. */
  includes(partition: number, index: number): boolean {
    const { included, commits } = this.#partitions[partition]!;
    if (index <= included) return true;
    const commit = commits.get(index);
    // A transaction that an operator has settled has no `commit`, and only its position counts.
    return commit !== undefined && commit.index > 0 && this.#isIncluded(commit);
  }
}
