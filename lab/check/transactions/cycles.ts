/**
 * Reports one short cycle for each strongly connected component of the dependency graph, and names its anomaly.
 * Finding the shortest cycle of all would take quadratic time, so a fixed number of starting points is tried.
 * INVARIANT: the name describes the cycle that is shown. A cycle uses real time only if its component has no
 * cycle without it.
 */
import { assert } from '#src/common/errors.ts';
import type { AnomalyKind, AnomalyLog, DependencyKind, TransactionAnomaly } from './anomalies.ts';
import { type Dependency, findDependency } from './dependency.ts';
import { type Graph, GraphSearch } from './graph.ts';
import type { Transaction } from './observations.ts';

/** Where two transactions have several dependencies, the first of these is shown, as it gives the graver name. */
const ALL_KINDS: readonly DependencyKind[] = ['write-write', 'write-read', 'real-time', 'read-write'];

/** The kinds of edges with which a component is searched, in turn, from the gravest anomaly to the mildest. */
const SEARCHES: readonly (readonly DependencyKind[])[] = [
  ['write-write'],
  ['write-write', 'write-read'],
  ['write-write', 'write-read', 'read-write'],
  ['write-write', 'real-time'],
  ['write-write', 'write-read', 'real-time'],
  ALL_KINDS,
];

/** The maximum number of transactions of a first cycle from which a better cycle is searched. */
const RESTARTS_MAX = 8;

type Cycle = readonly Dependency[];

function rotate(cycle: Cycle, first: number): Cycle {
  return [...cycle.slice(first), ...cycle.slice(0, first)];
}

/** Removes each transaction, other than the first, whose neighbours depend on each other directly. */
function shorten(cycle: Cycle): Cycle {
  const kept: Dependency[] = [];
  for (let next of cycle) {
    for (let last = kept.at(-1); last !== undefined && last.from !== next.to; last = kept.at(-1)) {
      const replaced = [last.kind, next.kind];
      const kinds = ALL_KINDS.filter((kind) => replaced.includes(kind));
      const direct = findDependency(last.from, next.to, kinds);
      if (direct === null) break;
      kept.pop();
      next = direct;
    }
    kept.push(next);
  }
  return kept;
}

function count(cycle: Cycle, kind: DependencyKind): number {
  return cycle.filter((dependency) => dependency.kind === kind).length;
}

/** Prefers a cycle with at most one read-write dependency, and then the shorter cycle. */
function compareCycles(a: Cycle, b: Cycle): number {
  return Number(count(a, 'read-write') > 1) - Number(count(b, 'read-write') > 1) || a.length - b.length;
}

function findShortCycle(
  search: GraphSearch,
  transactions: readonly Transaction[],
  component: readonly number[],
  kinds: readonly DependencyKind[],
): Cycle {
  const cycleThrough = (start: number): Cycle => {
    const members = search.findShortestCycle(start, component, kinds).map((id) => transactions[id]!);
    const cycle = members.map((from, at) => {
      const dependency = findDependency(from, members[(at + 1) % members.length]!, kinds);
      assert(dependency !== null, 'every edge of the graph is a dependency');
      return dependency;
    });
    return shorten(rotate(shorten(cycle), 1));
  };
  // A component also contains correct transactions, but each of its cycles passes through an incorrect one.
  const first = cycleThrough(component.find((node) => node < transactions.length)!);
  const others = first.slice(0, RESTARTS_MAX).map(({ from }) => cycleThrough(from.id));
  return [first, ...others].sort(compareCycles)[0]!;
}

function nameOf(cycle: Cycle): AnomalyKind {
  const readWrites = count(cycle, 'read-write');
  const withoutReadWrites = count(cycle, 'write-read') > 0 ? 'G1c' : 'G0';
  const name = readWrites > 1 ? 'G2' : readWrites === 1 ? 'G-single' : withoutReadWrites;
  return count(cycle, 'real-time') > 0 ? `${name}-realtime` : name;
}

function toAnomaly(found: Cycle): TransactionAnomaly {
  const calls = found.map(({ from }) => from.event.call);
  const cycle = rotate(found, calls.indexOf(calls.reduce((a, b) => Math.min(a, b))));
  return {
    kind: nameOf(cycle),
    events: cycle.map(({ from }) => from.event),
    keys: cycle.flatMap(({ key }) => key ?? []),
    cycle: cycle.map(({ kind }) => kind),
    explanation: cycle.map(({ kind, explain }, at) => {
      const [from, to] = [`T${at + 1}`, `T${((at + 1) % cycle.length) + 1}`];
      return `${from} must precede ${to} (${kind}): ${explain(from, to)}.`;
    }),
  };
}

/** Adds a cycle to the log for each group of transactions that all depend on each other. */
export function findCycles(graph: Graph, transactions: readonly Transaction[], log: AnomalyLog): void {
  const search = new GraphSearch(graph);
  const components = search.findComponents([...graph.firstEdges.keys()], ALL_KINDS);
  // Tarjan's algorithm returns the latest transactions first, but the earliest anomaly is the most telling.
  for (const component of components.reverse()) {
    for (const kinds of SEARCHES) {
      const part = search.findComponents(component, kinds).at(-1);
      if (part === undefined) continue;
      log.add(toAnomaly(findShortCycle(search, transactions, part, kinds)));
      break;
    }
  }
}
