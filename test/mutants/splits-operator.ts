/** Mutants of the orders, plans and reports of splits. */
import type { Mutant } from './mutant.ts';

export const SPLIT_OPERATOR_MUTANTS: readonly Mutant[] = [
  {
    name: 'a call during a split doubles again',
    breaks: [],
    edits: [{ in: 'resolveTarget', variable: 'target', to: 'requested || nextDoubling(progress)' }],
    test: 'never doubles twice for a repeated order',
  },
  {
    name: 'a short peak leads to a split',
    breaks: [],
    edits: [{ in: 'LastingRecommendation.observe', first: 'afterMs = 0' }],
    test: 'recommends a split only once the rule has held',
  },
  {
    name: 'each node may use all of a shared disk for a split',
    breaks: [],
    edits: [{ in: 'isSameDisk', returns: 'false' }],
    test: 'adds up the needs of the nodes that share a disk',
  },
  {
    name: 'an older router can control a cluster after a split',
    breaks: [],
    edits: [{ in: 'storeFormatFor', returns: '1' }],
    test: 'writes the record of a split cluster in format 2',
  },
  {
    name: 'a controller misses an order of splits that a restore brings back',
    breaks: [13],
    edits: [{ in: 'StoreView.refresh', returns: 'undefined' }],
    test: 'follow an order that a second restore of the store brings back',
  },
  {
    name: 'a split copies to a sick node',
    breaks: [],
    edits: [{ in: 'nodeObstacle', call: 'isAvoided', to: 'false' }],
    test: 'goes on with a split that waits for a sick node',
  },
];
