/**
 * Numbers the nodes of a segment tree, through which any range of n keys is reached in O(log n) steps. Node 1 is the
 * root, node i has the children 2i and 2i + 1, and the key with rank r is the leaf n + r.
 */
import type { Gap } from './observations.ts';

/** Calls `visit` with nodes whose leaves are, together, exactly the keys of a gap. */
export function forEachCoveringNode(keyCount: number, gap: Gap, visit: (node: number) => void): void {
  for (let low = keyCount + gap.start, high = keyCount + gap.end; low < high; low >>= 1, high >>= 1) {
    if (low % 2 === 1) visit(low++);
    if (high % 2 === 1) visit(--high);
  }
}
