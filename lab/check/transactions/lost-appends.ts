/**
 * Finds acknowledged appends that no transaction read, although the key was read after the acknowledgement. Such an
 * append would also close a cycle with real time, but "lost" is the more useful diagnosis.
 */
import type { AnomalyLog } from './anomalies.ts';
import { describeElement, describeStepKey } from './describe.ts';
import type { Append, Observations, Transaction } from './observations.ts';
import { forEachCoveringNode } from './segment-tree.ts';

function later(a: Transaction | undefined, b: Transaction | undefined): Transaction | undefined {
  return a === undefined || (b !== undefined && b.event.call > a.event.call) ? b : a;
}

/** Returns, for each key's rank, the transaction that began last among those that have the key in a gap. */
function findLatestScanners({ transactions, keys }: Observations): (Transaction | undefined)[] {
  const tree = new Array<Transaction | undefined>(2 * keys.length).fill(undefined);
  for (const transaction of transactions) {
    for (const gap of transaction.gaps) {
      forEachCoveringNode(keys.length, gap, (node) => {
        tree[node] = later(tree[node], transaction);
      });
    }
  }
  for (let node = 2; node < tree.length; node++) tree[node] = later(tree[node], tree[node >> 1]);
  return tree.slice(keys.length);
}

/** Adds the lost appends to the log, and returns them. The version orders must be known. */
export function findLostAppends(observations: Observations, log: AnomalyLog): Set<Append> {
  const lost = new Set<Append>();
  const scanners = findLatestScanners(observations);
  for (const key of observations.keys) {
    // An invalid read may contain appends that are not in the version order.
    if (key.reads.some(({ valid }) => !valid)) continue;
    const reader = key.reads.reduce((latest, read) => later(latest, read.transaction), scanners[key.rank]);
    if (reader === undefined) continue;
    for (const append of key.appends.values()) {
      const { transaction, element, position } = append;
      if (position < key.order.length || transaction.acknowledgedAt >= reader.event.call) continue;
      lost.add(append);
      const explanation = [
        `T1 appended ${describeElement(element)} to ${describeStepKey(key)}, and returned before T2 began.`,
        'T2 read the key without that element, and no other committed transaction saw it either.',
      ];
      log.add({ kind: 'lost-append', events: [transaction.event, reader.event], keys: [key], explanation });
    }
  }
  return lost;
}
