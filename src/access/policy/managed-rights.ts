/**
 * Translates the rights to a queue, a consumer group or a collection into ordinary grants on its keyspace. The
 * policy stores only those grants.
 * INVARIANT: each right has a grant that no combination of the others has. A role's grants therefore show which
 * rights it was given, and revoking one right leaves the others.
 */
import {
  DEAD_PREFIX,
  type Managed,
  type ManagedKind,
  managedKeyspace,
  SENDER_PREFIX,
} from '../../common/managed-keyspaces.ts';
import { type Grant, RIGHTS, type Right } from './policy.ts';

/** One right to the keys with a prefix. */
type Need = readonly [right: Right, prefix: string];

const CONSUME: readonly Need[] = [
  ['read', ''],
  ['write', ''],
  ['watch', ''],
];
/** The second grant allows nothing more. It records that `inspect` was given, and not only `consume`. */
const INSPECT: readonly Need[] = [
  ['read', ''],
  ['read', DEAD_PREFIX],
];

/** The grants behind each right. docs/reference/rights.md is generated from them and their docstrings. */
export const NEEDS: Readonly<Record<ManagedKind, Readonly<Record<string, readonly Need[]>>>> = {
  queue: {
    /** Sending, also in a transaction, pausing, and setting and deleting schedules. `cancel`, `key` and `replaces` need `inspect` too. */
    // A sender reads the rows of groups and idempotency keys, and the leader's time. None has a message's value.
    send: [
      ['write', ''],
      ['read', SENDER_PREFIX],
    ],
    /** Running workers, retrying and deleting dead letters, and all that `send` and `inspect` allow. */
    consume: CONSUME,
    /** `stats`, and listing schedules and dead letters. It can read every message. */
    inspect: INSPECT,
  },
  group: {
    /** Running consumers, and every other call of the group. */
    consume: CONSUME,
    /** `stats`, and listing dead letters. */
    inspect: INSPECT,
  },
  collection: {
    /** Reads, lookups and `verify`. */
    // The second grant records that `read` was given, and not only `write`.
    read: [
      ['read', ''],
      ['read', 'doc:'],
    ],
    /** Writes, changing and repairing indexes, and all reads. */
    // A write reads the definitions of the indexes, the old document and the entries of unique indexes.
    write: [
      ['read', ''],
      ['write', ''],
    ],
    /** Watching or consuming the documents. */
    watch: [['watch', '']],
  },
};

/** Returns the names of the rights to a queue, a consumer group or a collection. */
export function managedRights(kind: ManagedKind): string[] {
  return Object.keys(NEEDS[kind]);
}

function needsOf({ kind }: Managed, names: readonly string[]): Need[] {
  return names.flatMap((name) => NEEDS[kind][name]!);
}

/** Merges needs into one grant for each prefix. */
function toGrants(target: Managed, needs: readonly Need[]): Grant[] {
  return [...new Set(needs.map(([, prefix]) => prefix))].map((prefix) => ({
    rights: RIGHTS.filter((right) => needs.some((need) => need[0] === right && need[1] === prefix)),
    keyspace: managedKeyspace(target),
    prefix,
  }));
}

function hasNeed(target: Managed, grants: readonly Grant[], [right, prefix]: Need): boolean {
  const keyspace = managedKeyspace(target);
  return grants.some(
    (one) => one.keyspace === keyspace && one.prefix === prefix && one.rights.includes(right),
  );
}

/** Returns the grants that give the rights `names`, which must be among `managedRights`. */
export function grantsToAllow(target: Managed, names: readonly string[]): Grant[] {
  return toGrants(target, needsOf(target, names));
}

/** Returns the part of a role's `grants` that gives the rights `names`, and that its other rights do not need. */
export function grantsToRevoke(target: Managed, names: readonly string[], grants: readonly Grant[]): Grant[] {
  const isGranted = (need: Need): boolean => hasNeed(target, grants, need);
  const others = managedRights(target.kind).filter(
    (name) => !names.includes(name) && needsOf(target, [name]).every(isGranted),
  );
  const kept = grantsToAllow(target, others);
  return toGrants(
    target,
    needsOf(target, names).filter((need) => isGranted(need) && !hasNeed(target, kept, need)),
  );
}
