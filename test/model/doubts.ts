/**
 * Decides from the journal which calls with an unknown outcome have taken effect.
 * INVARIANT: such a call explains at most one effect, and only all of it. A second effect remains an unexplained change.
 */
import { type Doubt, leadsTo, type State, type Step } from './history.ts';
import type { Entry } from './journal.ts';
import type { Slot } from './keys.ts';

/** A change that no step explains. */
export interface OpenChange {
  readonly slot: Slot;
  readonly before: State;
  readonly after: State & { readonly type?: Entry['type']; readonly latest: number };
  /** The text of the finding. */
  readonly text: string;
}

/** Returns the step of a call whose unique value is in the journal, if there is one. */
export function stepOf(
  { label, began, possible }: Doubt,
  journal: ReadonlyMap<string, readonly Entry[]>,
): Step | undefined {
  for (const claims of possible()) {
    const anchor = claims.writes?.find(({ token }) => token !== undefined);
    const entry =
      anchor && journal.get(anchor.slot.name)?.find(({ content }) => content?.token === anchor.token);
    if (entry === undefined) continue;
    const version = entry.transaction === undefined && { version: entry.version };
    return { label: `${label} with an unknown outcome`, began, ended: entry.seenAt, ...claims, ...version };
  }
  return undefined;
}

function mayExplain({ began, possible }: Doubt, { slot, before, after }: OpenChange): boolean {
  return possible().some(
    ({ writes: [write, ...others] = [] }) =>
      others.length === 0 &&
      write?.slot === slot &&
      write.token === undefined &&
      began <= after.latest &&
      leadsTo(write, before, after),
  );
}

/** Assigns the calls without a unique value, such as deletes, to as many changes as possible. Returns the other changes. */
export function findUnexplained(changes: readonly OpenChange[], doubts: readonly Doubt[]): OpenChange[] {
  const assigned = new Map<Doubt, OpenChange>();
  // This is a bipartite matching by augmenting paths.
  const assign = (change: OpenChange, tried: Set<Doubt>): boolean =>
    doubts.some((doubt) => {
      if (tried.has(doubt) || !mayExplain(doubt, change)) return false;
      const rival = assigned.get(doubt);
      if (rival !== undefined && !assign(rival, tried.add(doubt))) return false;
      assigned.set(doubt, change);
      return true;
    });
  return changes.filter((change) => !assign(change, new Set()));
}
