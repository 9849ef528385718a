/**
 * Warns about what a restore does to queues, consumer groups and collections. Their keys refer to each other, so
 * only a whole keyspace that replaces all of its keys is certain to work.
 */
import type { ExistingKeys, RestorePlan, SelectionOptions } from '../../backup/index.ts';
import { MANAGED_KINDS, type ManagedKind, managedIn } from '../../common/managed-keyspaces.ts';
import { describeManaged, MIXED_KEYS_EFFECTS } from '../shared/index.ts';

/** How a restore selects and writes its keys. */
export interface RestoreScope {
  readonly selected: SelectionOptions;
  readonly existing: ExistingKeys | undefined;
  /** True if a salvage has lost something. */
  readonly hasLosses: boolean;
}

/** What a restore does to one keyspace. `alone` is a whole keyspace without the others, and `whole` one with them. */
type Treatment = 'partial' | 'merged' | 'alone' | 'whole';

const BROKEN: Readonly<Record<ManagedKind, string>> = {
  ...MIXED_KEYS_EFFECTS,
  queue:
    `${MIXED_KEYS_EFFECTS.queue} It is safer to ` +
    'restore each queue whole, with --keyspace @queue:NAME and either --clean or --as-keyspace @queue:NEW.',
};
const GAP =
  'Every partition will report a gap. Use the option onGap of the consumers, or run `ringkeep group reset NAME --snapshot`.';
const REPEATED =
  'Messages that were handled after the restored moment will take effect again, and those sent after it are not restored.';

const CAUSES: Readonly<Record<Treatment, string>> = {
  partial: 'restores only a part of',
  merged: 'merges the backup into the existing keys of',
  alone: 'restores, without the other keyspaces,',
  whole: 'restores',
};

const CONSEQUENCES: Readonly<Record<Treatment, Partial<Record<ManagedKind, string>>>> = {
  partial: BROKEN,
  merged: BROKEN,
  alone: { queue: REPEATED, group: GAP },
  whole: { group: GAP },
};

function treatmentOf(keyspace: string, { occupied }: RestorePlan, scope: RestoreScope): Treatment {
  const { keyspace: source = keyspace, prefix, asKeyspace, asPrefix, partitions } = scope.selected;
  const isOtherKind = managedIn(source)?.kind !== managedIn(keyspace)?.kind;
  if (prefix || asPrefix || partitions !== undefined || scope.hasLosses || isOtherKind) return 'partial';
  if (scope.existing !== 'clean' && occupied.some((place) => place.keyspace === keyspace)) return 'merged';
  return (scope.selected.keyspace ?? asKeyspace) === undefined ? 'whole' : 'alone';
}

/** Returns the warnings for a plan, each of which says what can go wrong and what to do. */
export function managedKeyspaceWarnings(plan: RestorePlan, scope: RestoreScope): string[] {
  const restored = plan.keyspaces.flatMap(({ keyspace }) => {
    const managed = managedIn(keyspace);
    return managed === null ? [] : [{ ...managed, treatment: treatmentOf(keyspace, plan, scope) }];
  });
  return MANAGED_KINDS.flatMap((kind) =>
    (Object.keys(CAUSES) as Treatment[]).flatMap((treatment) => {
      const names = restored
        .filter((one) => one.kind === kind && one.treatment === treatment)
        .map(({ name }) => name);
      const consequence = CONSEQUENCES[treatment][kind];
      if (names.length === 0 || consequence === undefined) return [];
      const exception =
        treatment === 'merged' ? ' Merging is harmless if it only finishes an interrupted restore.' : '';
      return [
        `Warning: this ${CAUSES[treatment]} ${describeManaged(kind, names)}. ${consequence}${exception}`,
      ];
    }),
  );
}
