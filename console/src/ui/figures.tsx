/** Shows single figures: in large type, as a bar, or with the color of a node. */
import type { ComponentChildren } from 'preact';

/** A labelled figure in large type, for a `dl` of the class `stats`. */
export function Stat({ label, value, note }: { label: string; value: string; note?: ComponentChildren }) {
  return (
    <div class="stat">
      <dt>{label}</dt>
      <dd>
        <strong>{value}</strong>
        {note && <small>{note}</small>}
      </dd>
    </div>
  );
}

/** A bar that illustrates the figure in its children. `fraction` lies between 0 and 1. */
export function Meter({ fraction, children }: { fraction: number; children: ComponentChildren }) {
  return (
    <div class="meter">
      <span>{children}</span>
      <div>
        <div style={{ width: `${Math.min(100, 100 * (fraction || 0))}%` }} />
      </div>
    </div>
  );
}

const NODE_COLORS = 8;

/** Sorts ids so that `n2` comes before `n10`. */
export const compareIds = new Intl.Collator('en', { numeric: true }).compare;

/** Returns the class that gives an element the color of a node, as `--node`. `nodes` are all nodes of the cluster. */
export function nodeColor(id: string, nodes: readonly { readonly id: string }[]): string {
  return `node-${nodes.filter((other) => compareIds(other.id, id) < 0).length % NODE_COLORS}`;
}

/** A node's id with a dot in its color. */
export function NodeName({ id, nodes }: { id: string; nodes: readonly { readonly id: string }[] }) {
  return <span class={`node-name ${nodeColor(id, nodes)}`}>{id}</span>;
}
