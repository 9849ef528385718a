/**
 * Names the keyspaces that the SDK manages for queues, consumer groups and collections. Servers store them like
 * any others. Grants, refusals and restores use the names to give advice in the user's terms.
 */

/** A managed keyspace has the name of its queue, group or collection after one of these prefixes. */
export const MANAGED_PREFIXES = { queue: '@queue:', group: '@group:', collection: '@collection:' } as const;

/** Each region writes its rows of all shared keyspaces to the keyspace that has its name after this prefix. */
export const REGION_PREFIX = '@region:';

/** The keys that a queue's sender reads begin with this prefix. None of them holds the value of a message. */
export const SENDER_PREFIX = 'meta:';
/** The keys of dead letters begin with this prefix. */
export const DEAD_PREFIX = 'dead:';
/** In any keyspace, the leases of `getOrLoad` begin with this prefix. */
export const LOAD_LEASE_PREFIX = '@load:';

/** What a managed keyspace stores. Each kind is also the name of an option of `ringkeep role allow`. */
export type ManagedKind = keyof typeof MANAGED_PREFIXES;

/** All kinds of managed keyspaces. */
export const MANAGED_KINDS = Object.keys(MANAGED_PREFIXES) as readonly ManagedKind[];

/** A queue, a consumer group or a collection. */
export interface Managed {
  readonly kind: ManagedKind;
  readonly name: string;
}

/** Returns what a keyspace stores, or null for an ordinary keyspace. */
export function managedIn(keyspace: string): Managed | null {
  const kind = MANAGED_KINDS.find((each) => keyspace.startsWith(MANAGED_PREFIXES[each]));
  return kind === undefined ? null : { kind, name: keyspace.slice(MANAGED_PREFIXES[kind].length) };
}

/** Returns the keyspace of a queue, a consumer group or a collection. It does not validate the name. */
export function managedKeyspace({ kind, name }: Managed): string {
  return MANAGED_PREFIXES[kind] + name;
}
