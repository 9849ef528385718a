/**
 * Builds the graph of the dependencies between committed transactions. An edge says that its source precedes its
 * target in every strictly serial order. Dependencies that follow from others get no edge of their own.
 * INVARIANT: if no other anomaly was found, the history is strictly serializable exactly if the graph has no cycle.
 * INVARIANT: no path leads from a transaction back to itself through junctions alone.
 * INVARIANT: the number of edges is linear in the number of steps and rows, apart from O(log keys) for each gap.
 */
import { Graph } from './graph.ts';
import type { Append, Key, Observations, Transaction } from './observations.ts';
import { forEachCoveringNode } from './segment-tree.ts';
import { countBefore } from './sorted.ts';

/**
 * Orders the transactions that read a key's whole version order before those whose appends nobody read. The order
 * among those writers is free.
 */
function addUnobservedEdges(graph: Graph, readers: ReadonlySet<number>, writers: ReadonlySet<number>): void {
  const junction = graph.addJunctions(1);
  for (const reader of readers) graph.addEdge(reader, junction, 'read-write');
  // A writer that is also a reader would reach itself through the junction, so it gets direct edges. Two such
  // writers already form a cycle, so only the first needs an edge from every reader.
  let first: number | undefined;
  for (const writer of writers) {
    if (!readers.has(writer)) {
      graph.addEdge(junction, writer, 'read-write');
    } else if (first === undefined) {
      first = writer;
      for (const reader of readers) graph.addEdge(reader, writer, 'read-write');
    } else {
      graph.addEdge(first, writer, 'read-write');
    }
  }
}

/** Adds the edges of one key. `emptyReaders` is the junction that the scans that did not return the key reach. */
function addKeyEdges(graph: Graph, key: Key, emptyReaders: number, lost: ReadonlySet<Append>): void {
  const writers = key.order.map(({ transaction }) => transaction.id);
  const unobserved = new Set<number>();
  for (const append of key.appends.values()) {
    const { transaction, position } = append;
    if (transaction.committed && position >= writers.length && !lost.has(append))
      unobserved.add(transaction.id);
  }
  for (let at = 1; at < writers.length; at++) graph.addEdge(writers[at - 1]!, writers[at]!, 'write-write');
  if (writers.length > 0) {
    graph.addEdge(emptyReaders, writers[0]!, 'read-write');
    for (const writer of unobserved) graph.addEdge(writers.at(-1)!, writer, 'write-write');
  } else {
    for (const writer of unobserved) graph.addEdge(emptyReaders, writer, 'read-write');
  }
  const readersOfAll = new Set<number>();
  for (const { transaction, length, valid } of key.reads) {
    if (!valid) continue;
    if (length > 0) graph.addEdge(writers[length - 1]!, transaction.id, 'write-read');
    if (length < writers.length) graph.addEdge(transaction.id, writers[length]!, 'read-write');
    else readersOfAll.add(transaction.id);
  }
  if (unobserved.size > 0) addUnobservedEdges(graph, readersOfAll, unobserved);
}

/** Connects each scan to the keys in its gaps, through a segment tree. Returns the junction of the first key. */
function addGapEdges(graph: Graph, { transactions, keys }: Observations): number {
  const tree = graph.addJunctions(2 * keys.length);
  for (let node = 2; node < 2 * keys.length; node++)
    graph.addEdge(tree + (node >> 1), tree + node, 'read-write');
  for (const { id, gaps } of transactions) {
    for (const gap of gaps) {
      forEachCoveringNode(keys.length, gap, (node) => graph.addEdge(id, tree + node, 'read-write'));
    }
  }
  return tree + keys.length;
}

/**
 * Orders transactions by real time, through a chain with one junction for each acknowledgement. A transaction leads
 * to the junction of its own acknowledgement, and is reached from the last junction before its call.
 */
function addRealTimeEdges(graph: Graph, transactions: readonly Transaction[]): void {
  const acknowledged = transactions
    .filter(({ acknowledgedAt }) => Number.isFinite(acknowledgedAt))
    .sort((a, b) => a.acknowledgedAt - b.acknowledgedAt);
  const chain = graph.addJunctions(acknowledged.length);
  for (const [at, { id }] of acknowledged.entries()) {
    graph.addEdge(id, chain + at, 'real-time');
    if (at > 0) graph.addEdge(chain + at - 1, chain + at, 'real-time');
  }
  for (const { id, event, committed } of transactions) {
    if (!committed) continue;
    const earlier = countBefore(acknowledged, ({ acknowledgedAt }) => acknowledgedAt < event.call);
    if (earlier > 0) graph.addEdge(chain + earlier - 1, id, 'real-time');
  }
}

/** Builds the graph, given the version orders. Lost appends are left out, because they have been reported. */
export function buildDependencyGraph(observations: Observations, lost: ReadonlySet<Append>): Graph {
  const graph = new Graph(observations.transactions.length);
  const leaves = addGapEdges(graph, observations);
  for (const key of observations.keys) addKeyEdges(graph, key, leaves + key.rank, lost);
  addRealTimeEdges(graph, observations.transactions);
  return graph;
}
