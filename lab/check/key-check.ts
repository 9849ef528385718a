/**
 * The check of one key from its events to its report: what watches told, interpretation, search, and for an illegal one the smallest illegal
 * sub-history with the place where it gets stuck. Keys are independent of each other: a history is linearizable if the part
 * of every key is (Herlihy and Wing, locality).
 */
import { assert } from '#src/common/errors.ts';
import type { HistoryEvent } from '#src/common/history.ts';
import { toJson } from '#src/common/text.ts';
import { describeCall } from './describe.ts';
import { expiryOf, type InterpretedEvent, interpret, stripUnreliableVersions } from './interpret.ts';
import { minimize } from './minimize.ts';
import { type SearchLimits, search, searchWithoutPruning } from './search.ts';
import { findWatchAnomaly } from './watch-check.ts';

/** `unknown`: the check ran out of time or steps. Never a pass. */
export type CheckResult = 'ok' | 'illegal' | 'unknown';

/** A small illegal history that proves the whole one illegal. */
export interface Counterexample {
  /** In the order of their calls. A history of its own, which can be checked again. */
  readonly events: readonly HistoryEvent[];
  /** Longest beginning of an order that explains them, as positions in `events`. */
  readonly order: readonly number[];
  /** Position of the operation at which that order gets stuck. */
  readonly stuck: number;
  /** One sentence. */
  readonly reason: string;
}

/** What the check of one key found. */
export interface KeyReport {
  readonly keyspace: string;
  readonly key: string;
  readonly result: CheckResult;
  /** Operations of the key in the history. */
  readonly operations: number;
  /** Actions tried. */
  readonly steps: number;
  readonly elapsedMs: number;
  /** Why it is unknown. */
  readonly unknown?: string;
  readonly illegal?: Counterexample;
}

/** Time for a key, as the caller's clock has it. */
export interface KeyLimits {
  readonly stepsMax: number;
  readonly configurationsMax: number;
  /** Monotonic, in ms. */
  readonly now: () => number;
  /** When the search must end, and how long minimizing may take, in ms; 0: none. */
  readonly deadline: number;
  readonly minimizeMs: number;
}

/** Steps of one search while minimizing: one that takes longer than that is not worth waiting for. */
const MINIMIZE_STEPS_MAX = 200_000;

/** Writes that were told `not_applied` and are shown all the same: they have no place in an order, but explain much. */
function findVisibleUnappliedPuts(
  events: readonly HistoryEvent[],
  all: readonly HistoryEvent[],
): HistoryEvent[] {
  const texts = (kind: 'get' | 'put') =>
    events.flatMap(({ op, output, input }) => {
      if (op !== kind) return [];
      return [toJson(op === 'put' ? input : output?.found ? output.value : null)];
    });
  const written = new Set(texts('put'));
  const unexplained = new Set(texts('get').filter((text) => !written.has(text)));
  return all.filter(
    ({ op, output, input }) =>
      op === 'put' && output?.result === 'not_applied' && unexplained.has(toJson(input)),
  );
}

function reasonOf(
  events: readonly HistoryEvent[],
  stuck: HistoryEvent,
  unappliedPuts: readonly HistoryEvent[],
): string {
  const operation = `${describeCall(stuck)} by ${stuck.client}`;
  if (stuck.op !== 'get' || !stuck.output?.found)
    return `no order of operations explains the result of ${operation}`;
  const readValue = toJson(stuck.output.value);
  if (unappliedPuts.some(({ input }) => toJson(input) === readValue)) {
    return `${operation} returned a value whose put was reported not_applied`;
  }
  const others = events.filter(({ op }) => op === 'put' || op === 'increment');
  const written = others.some(({ op, input }) => op === 'increment' || toJson(input) === readValue);
  return written
    ? `no order of operations explains the result of ${operation}`
    : `${operation} returned a value that was never written`;
}

function explain(
  history: readonly InterpretedEvent[],
  all: readonly HistoryEvent[],
  limits: SearchLimits,
): Counterexample {
  const found = searchWithoutPruning(
    history.map(({ action }) => action),
    limits,
  );
  const reduced = history.map(({ event }) => event);
  const unappliedPuts = findVisibleUnappliedPuts(reduced, all);
  const events = [...reduced, ...unappliedPuts].sort((a, b) => a.call - b.call);
  const positions = new Map(events.map((event, position) => [event, position]));
  const order = found.order.map((at) => positions.get(reduced[at]!)!);
  const stuck = reduced[found.stuck]!;
  return { events, order, stuck: positions.get(stuck)!, reason: reasonOf(events, stuck, unappliedPuts) };
}

/** Checks one key. `recorded` are all of its events, in any order. */
export function checkKey(recorded: readonly HistoryEvent[], limits: KeyLimits): KeyReport {
  const { now, deadline, minimizeMs, stepsMax, configurationsMax } = limits;
  const [first] = recorded;
  assert(first !== undefined, 'a key has events');
  const start = now();
  const identity = { keyspace: first.keyspace, key: first.key, operations: recorded.length };
  if (start >= deadline) {
    return {
      ...identity,
      result: 'unknown',
      steps: 0,
      elapsedMs: 0,
      unknown: 'timeout before this key was checked',
    };
  }
  const events = stripUnreliableVersions(recorded);
  // Of a counter that may be salted versions mean nothing.
  const anomaly = events === recorded ? findWatchAnomaly(recorded) : null;
  if (anomaly !== null) {
    const illegal = { ...anomaly, order: [], stuck: anomaly.events.length - 1 };
    return { ...identity, result: 'illegal', steps: 0, elapsedMs: now() - start, illegal };
  }
  const expiries = events.map(expiryOf).filter((expiry) => expiry !== null);
  const history = [...events, ...expiries]
    .map((event) => ({ event, action: interpret(event) }))
    .filter((one): one is InterpretedEvent => one.action !== null);
  const limitsUntil = (time: number, steps: number) => ({
    stepsMax: steps,
    configurationsMax,
    stop: () => now() >= time,
  });
  const { result, steps } = search(
    history.map(({ action }) => action),
    limitsUntil(deadline, stepsMax),
  );
  const done = { ...identity, result, steps, elapsedMs: now() - start };
  if (result === 'ok') return done;
  if (result === 'unknown') {
    const unknown = now() >= deadline ? 'timeout' : `undecided after ${steps} steps`;
    return { ...done, unknown };
  }
  const end = now() + minimizeMs;
  const small = minimizeMs > 0 ? minimize(history, limitsUntil(end, MINIMIZE_STEPS_MAX)) : history;
  const illegal = explain(small, events, limitsUntil(end + minimizeMs, stepsMax));
  return { ...done, illegal, elapsedMs: now() - start };
}
