/**
 * A directed graph with typed edges, and the searches for its cycles. The first nodes stand for transactions. The
 * others are junctions, through which m transactions reach n others with m + n edges instead of m × n.
 * INVARIANT: no search recurses, and each takes time linear in the nodes that it is given and their edges.
 */
import { assert } from '#src/common/errors.ts';
import type { DependencyKind } from './anomalies.ts';

const KIND_CODES: Readonly<Record<DependencyKind, number>> = {
  'write-write': 0,
  'write-read': 1,
  'read-write': 2,
  'real-time': 3,
};
const KIND_BITS = 2;
const NONE = -1;
/** The visit number of a node whose component is complete. It is above all others, so it lowers no low link. */
const FINISHED = 2 ** 31 - 1;

/** A graph under construction. The edges of each node form a linked list in flat arrays, to save memory. */
export class Graph {
  /** The nodes below this number are transactions. */
  readonly transactionCount: number;
  /** For each node, its first edge. */
  readonly firstEdges: number[];
  /** For each edge, the next edge of the same node. */
  readonly nextEdges: number[] = [];
  /** For each edge, its target, followed by `KIND_BITS` bits for its kind. */
  readonly edges: number[] = [];

  constructor(transactionCount: number) {
    this.transactionCount = transactionCount;
    this.firstEdges = new Array<number>(transactionCount).fill(NONE);
  }

  /** Adds junctions with consecutive numbers, and returns the first number. */
  addJunctions(count: number): number {
    const first = this.firstEdges.length;
    for (let added = 0; added < count; added++) this.firstEdges.push(NONE);
    return first;
  }

  /** Adds an edge, unless it would lead from a node to itself. */
  addEdge(from: number, to: number, kind: DependencyKind): void {
    if (from === to) return;
    this.nextEdges.push(this.firstEdges[from]!);
    this.firstEdges[from] = this.edges.length;
    this.edges.push((to << KIND_BITS) | KIND_CODES[kind]);
  }
}

/** Searches parts of a complete graph. All searches share their working memory. */
export class GraphSearch {
  readonly #graph: Graph;
  /** The number of the last search that was allowed to enter each node. */
  readonly #allowedIn: Int32Array;
  readonly #visitNumbers: Int32Array;
  readonly #lowLinks: Int32Array;
  /** For each node on the path of the depth-first search, the edge to follow next. */
  readonly #cursors: Int32Array;
  /** For each transaction that the breadth-first search has reached, the transaction before it. */
  readonly #parents: Int32Array;
  #search = 0;
  #kindMask = 0;

  constructor(graph: Graph) {
    const { length } = graph.firstEdges;
    this.#graph = graph;
    this.#allowedIn = new Int32Array(length);
    this.#visitNumbers = new Int32Array(length);
    this.#lowLinks = new Int32Array(length);
    this.#cursors = new Int32Array(length);
    this.#parents = new Int32Array(graph.transactionCount);
  }

  /** Begins a search that is restricted to some nodes and some kinds of edges. */
  #begin(nodes: readonly number[], kinds: readonly DependencyKind[]): void {
    this.#search++;
    this.#kindMask = kinds.reduce((mask, kind) => mask | (1 << KIND_CODES[kind]), 0);
    for (const node of nodes) {
      this.#allowedIn[node] = this.#search;
      this.#visitNumbers[node] = 0;
    }
  }

  /** Returns the target of an edge, or NONE if the current search may not follow the edge. */
  #follow(edge: number): number {
    const packed = this.#graph.edges[edge]!;
    const target = packed >> KIND_BITS;
    const kindAllowed = (this.#kindMask >> (packed - (target << KIND_BITS))) & 1;
    return kindAllowed === 1 && this.#allowedIn[target] === this.#search ? target : NONE;
  }

  /** Returns the strongly connected components that have a cycle, by Tarjan's algorithm. */
  findComponents(nodes: readonly number[], kinds: readonly DependencyKind[]): number[][] {
    this.#begin(nodes, kinds);
    const { firstEdges, nextEdges } = this.#graph;
    const [visitNumbers, lowLinks, cursors] = [this.#visitNumbers, this.#lowLinks, this.#cursors];
    const components: number[][] = [];
    const path: number[] = [];
    const unfinished: number[] = [];
    let visits = 0;
    const enter = (node: number): void => {
      visitNumbers[node] = ++visits;
      lowLinks[node] = visits;
      cursors[node] = firstEdges[node]!;
      path.push(node);
      unfinished.push(node);
    };
    for (const root of nodes) {
      if (visitNumbers[root] === 0) enter(root);
      while (path.length > 0) {
        const node = path.at(-1)!;
        const edge = cursors[node]!;
        if (edge !== NONE) {
          cursors[node] = nextEdges[edge]!;
          const target = this.#follow(edge);
          if (target === NONE) continue;
          if (visitNumbers[target] === 0) enter(target);
          else lowLinks[node] = Math.min(lowLinks[node]!, visitNumbers[target]!);
          continue;
        }
        path.pop();
        if (lowLinks[node] === visitNumbers[node]) {
          const component = unfinished.splice(unfinished.lastIndexOf(node));
          for (const member of component) visitNumbers[member] = FINISHED;
          if (component.length > 1) components.push(component);
        } else {
          const parent = path.at(-1)!;
          lowLinks[parent] = Math.min(lowLinks[parent]!, lowLinks[node]!);
        }
      }
    }
    return components;
  }

  /**
   * Returns the transactions of the cycle through `start` that has the fewest transactions, beginning with `start`.
   * `component` must be strongly connected by edges of the given kinds.
   */
  findShortestCycle(start: number, component: readonly number[], kinds: readonly DependencyKind[]): number[] {
    this.#begin(component, kinds);
    const { firstEdges, nextEdges, transactionCount } = this.#graph;
    const queue = [start];
    for (const transaction of queue) {
      // Junctions add nothing to a cycle's length, so they are expanded at once instead of being queued.
      const expanding = [transaction];
      for (let node = expanding.pop(); node !== undefined; node = expanding.pop()) {
        for (let edge = firstEdges[node]!; edge !== NONE; edge = nextEdges[edge]!) {
          const target = this.#follow(edge);
          if (target === start) return this.#pathTo(transaction, start);
          if (target === NONE || this.#visitNumbers[target] !== 0) continue;
          this.#visitNumbers[target] = 1;
          if (target < transactionCount) this.#parents[target] = transaction;
          (target < transactionCount ? queue : expanding).push(target);
        }
      }
    }
    assert(false, 'every node of a strongly connected component lies on a cycle');
  }

  #pathTo(last: number, start: number): number[] {
    const path = [last];
    while (path.at(-1) !== start) path.push(this.#parents[path.at(-1)!]!);
    return path.reverse();
  }
}
