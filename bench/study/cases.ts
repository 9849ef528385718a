/**
 * Runs a table of cases: each is given a cluster of its size, and a function measures it there.
 * INVARIANT: one cluster runs at a time, and none is left, whatever happens.
 */
import { type Host, type Size, Testbed } from './testbed.ts';

/** A row of the table. */
export interface Case extends Size {
  /** It is measured on the cluster of the case before, if there is one. */
  readonly goesOn?: boolean;
}

/**
 * Resolves with what `measure` has made of each case. With `failed`, a case that fails is told to it, and the next one starts on a
 * new cluster; without, it rejects. Rejects when stopped.
 */
export async function runCases<C extends Case, R>(
  cases: Iterable<C>,
  host: Host,
  measure: (testbed: Testbed, studyCase: C) => Promise<R>,
  failed?: (studyCase: C, error: unknown) => void,
): Promise<R[]> {
  const results: R[] = [];
  let testbed: Testbed | null = null;
  const close = async (): Promise<void> => {
    const closing = testbed;
    testbed = null;
    await closing?.close();
  };
  try {
    for (const studyCase of cases) {
      host.stopped.throwIfAborted();
      try {
        if (!studyCase.goesOn) await close();
        testbed ??= await Testbed.open(studyCase, host);
        results.push(await measure(testbed, studyCase));
      } catch (error) {
        if (failed === undefined || host.stopped.aborted) throw error;
        await close();
        failed(studyCase, error);
      }
    }
    return results;
  } finally {
    await close();
  }
}

/** Returns what is compared in the order of a round, from 1: nothing is always first. */
export function rotateForRound<T>(compared: readonly T[], round: number): T[] {
  const first = (round - 1) % Math.max(1, compared.length);
  return [...compared.slice(first), ...compared.slice(0, first)];
}
