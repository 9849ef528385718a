/** Ids of read views: the node that keeps it, and what it is called there. Whoever routes by them looks at the first part only. */

/** Returns the id of a view that `node` keeps; `name` has no slash. */
export function readViewId(node: string, name: string): string {
  return `${node}/${name}`;
}

/** Returns the node that keeps a view; empty for what is no such id. */
export function nodeOfView(id: string): string {
  return id.slice(0, Math.max(0, id.lastIndexOf('/')));
}
