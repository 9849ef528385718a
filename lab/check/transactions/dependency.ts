/**
 * Finds and explains the dependency between two given transactions. The graph stores no reasons for its edges, so
 * they are worked out here for the few edges that are reported. This also finds the dependencies that the graph only
 * implies, such as that between two appends that are not adjacent, with which a cycle can be shortened.
 */

import type { DependencyKind } from './anomalies.ts';
import { describeElement, describeStepKey } from './describe.ts';
import type { Append, Key, Read, Transaction } from './observations.ts';

/** The evidence that one transaction precedes another. */
interface Evidence {
  /** The key that orders the two transactions. Absent for real time. */
  readonly key?: Key;
  /** Words the evidence, given the names of the two transactions. */
  explain(from: string, to: string): string;
}

/** The fact that `from` precedes `to` in every strictly serial order. */
export interface Dependency extends Evidence {
  readonly kind: DependencyKind;
  readonly from: Transaction;
  readonly to: Transaction;
}

/** Returns the first pair of an append and another access to the same key that satisfies `matches`. */
function findPair<T extends Append | Read>(
  appends: readonly Append[],
  others: readonly T[],
  matches: (append: Append, other: T) => boolean,
): [Append, T] | null {
  const firstAppends = new Map<Key, Append>();
  for (const append of appends) if (append.previous === null) firstAppends.set(append.key, append);
  for (const other of others) {
    for (let append = firstAppends.get(other.key) ?? null; append !== null; append = append.next) {
      if (matches(append, other)) return [append, other];
    }
  }
  return null;
}

function findWriteWrite(from: Transaction, to: Transaction): Evidence | null {
  const pair = findPair(from.appends, to.appends, (first, second) => first.position < second.position);
  if (pair === null) return null;
  const [{ key, element }, second] = pair;
  const [earlier, later] = [describeElement(element), describeElement(second.element)];
  const seen = `${earlier} ${second.position < key.order.length ? 'before' : 'without'} ${later}`;
  return {
    key,
    explain: (a, b) =>
      `${a} appended ${earlier} to ${describeStepKey(key)}, ${b} appended ${later}, and a read saw ${seen}`,
  };
}

function findWriteRead(from: Transaction, to: Transaction): Evidence | null {
  const pair = findPair(
    from.appends,
    to.reads,
    (append, read) => read.valid && append.position < read.length,
  );
  if (pair === null) return null;
  const [{ key, element }] = pair;
  return {
    key,
    explain: (a, b) =>
      `${a} appended ${describeElement(element)} to ${describeStepKey(key)}, and ${b} read it`,
  };
}

function findReadWrite(from: Transaction, to: Transaction): Evidence | null {
  const pair = findPair(
    to.appends,
    from.reads,
    (append, read) => read.valid && append.position >= read.length,
  );
  const isInGap = ({ key }: Append) =>
    from.gaps.some(({ start, end }) => start <= key.rank && key.rank < end);
  const missed = pair?.[0] ?? to.appends.find(isInGap);
  if (missed === undefined) return null;
  const [name, element] = [describeStepKey(missed.key), describeElement(missed.element)];
  return {
    key: missed.key,
    explain: (a, b) =>
      pair === null
        ? `a scan of ${a} covered ${name} and did not find it, but ${b} appended ${element} to it`
        : `${a} read ${name} without ${element}, which ${b} appended`,
  };
}

function findRealTime(from: Transaction, to: Transaction): Evidence | null {
  return from.acknowledgedAt < to.event.call
    ? { explain: (a, b) => `${a} returned before ${b} began` }
    : null;
}

const FINDERS: Readonly<Record<DependencyKind, (from: Transaction, to: Transaction) => Evidence | null>> = {
  'write-write': findWriteWrite,
  'write-read': findWriteRead,
  'read-write': findReadWrite,
  'real-time': findRealTime,
};

/** Returns a dependency between two committed transactions, of the first of `kinds` that has one, or null. */
export function findDependency(
  from: Transaction,
  to: Transaction,
  kinds: readonly DependencyKind[],
): Dependency | null {
  for (const kind of kinds) {
    const evidence = FINDERS[kind](from, to);
    if (evidence !== null) return { kind, from, to, ...evidence };
  }
  return null;
}
