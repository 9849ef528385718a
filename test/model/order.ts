/** Decides whether steps can be put into one sequence that agrees with real time and with the order of each key. */
import type { Period } from './history.ts';

/** Returns steps of which each must precede the next, and the last the first. Returns null if there are none. */
export function findCycle<T extends Period>(
  steps: readonly T[],
  precedences: readonly (readonly [before: T, after: T])[],
): T[] | null {
  // Real time is a chain of the moments at which steps begin and end, which takes a linear number of edges.
  const moments = [...new Set(steps.flatMap(({ began, ended }) => [began, ended]))].sort((a, b) => a - b);
  const edges: (readonly [T | number, T | number])[] = [
    ...moments.slice(1).map((moment, at) => [moments[at]!, moment] as const),
    ...steps.flatMap((step) => [[step.began, step] as const, [step, step.ended] as const]),
    ...precedences.filter(([before, after]) => before !== after),
  ];
  const nodes = new Map(
    [...moments, ...steps].map((id) => [id, { id, before: new Set(), after: [] } as Node<T>]),
  );
  for (const [from, to] of edges) {
    nodes.get(from)!.after.push(nodes.get(to)!);
    nodes.get(to)!.before.add(nodes.get(from)!);
  }
  const ordered = [...nodes.values()].filter(({ before }) => before.size === 0);
  for (const node of ordered)
    for (const next of node.after) if (next.before.delete(node) && next.before.size === 0) ordered.push(next);
  // Each remaining node has a remaining predecessor, so a walk backwards ends in a cycle.
  let node = [...nodes.values()].find(({ before }) => before.size > 0);
  if (node === undefined) return null;
  const walk = new Set<Node<T>>();
  for (; !walk.has(node); node = [...node.before][0]!) walk.add(node);
  const path = [...walk];
  return path
    .slice(path.indexOf(node))
    .flatMap(({ id }) => (typeof id === 'number' ? [] : [id]))
    .reverse();
}

interface Node<T> {
  readonly id: T | number;
  readonly before: Set<Node<T>>;
  readonly after: Node<T>[];
}
