/**
 * Evaluates which operations a set of roles allows.
 * INVARIANT: only what a grant explicitly names is allowed. A key range is allowed only if a single grant
 * covers all of it. The one exception: a grant to read in EVERY_REGION includes the key that lists the regions.
 */
import { detached, equalAt, NO_BYTES } from '../../common/bytes/bytes.ts';
import { MEMBERSHIP_KEY, REGION_PREFIX, REGIONS_KEYSPACE } from '../../common/keyspaces/managed-keyspaces.ts';
import { EVERY_REGION, type Policy, RIGHTS, type Right, type Role, rolesNamed } from './policy.ts';

const MEMBERSHIP_BYTES = Buffer.from(MEMBERSHIP_KEY);

/**
 * The keys to which a role has one right: from `prefix` up to but excluding `end`. An empty `end` means no
 * upper bound.
 */
interface Scope {
  readonly role: string;
  readonly keyspace: string | null;
  readonly prefix: Buffer;
  readonly end: Buffer;
}

/**
 * Returns the first key after all keys that begin with `prefix`. Incrementing the last byte cannot overflow,
 * because UTF-8 never contains 0xff.
 */
export function prefixEnd(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  if (end.length > 0) end[end.length - 1]! += 1;
  return end;
}

function hasPrefix(bytes: Uint8Array, start: number, end: number, prefix: Buffer): boolean {
  return end - start >= prefix.length && equalAt(bytes, start, prefix, 0, prefix.length);
}

function appliesIn(scope: Scope, keyspace: string | null): boolean {
  if ((scope.keyspace ?? keyspace) === keyspace) return true;
  return scope.keyspace === EVERY_REGION && keyspace !== null && keyspace.startsWith(REGION_PREFIX);
}

/**
 * The combined rights of a set of roles. The `roleFor...` methods return the name of a role that grants the
 * access, or undefined if none does.
 */
export class Rights {
  readonly #scopes: Record<Right, Scope[]> = { read: [], write: [], watch: [], administer: [] };
  /** True if the roles grant every right to every key, so that permission checks can be skipped. */
  readonly allowsEverything: boolean;
  /** Whether the roles allow administering the cluster itself. */
  readonly isAdmin: boolean;

  constructor(roles: readonly Role[]) {
    for (const { name: role, grants } of roles) {
      for (const { rights, keyspace, prefix } of grants) {
        const scope = {
          role,
          keyspace,
          prefix: detached(Buffer.from(prefix)),
          end: detached(prefixEnd(prefix)),
        };
        for (const right of rights) this.#scopes[right].push(scope);
      }
    }
    this.allowsEverything = RIGHTS.every((right) => this.roleForRange(right, null) !== undefined);
    this.isAdmin = this.roleForRange('administer', null) !== undefined;
  }

  /** Returns a role that grants a right to the key in `[start, end)` of `key`, by default all of it. */
  roleForKey(
    right: Right,
    keyspace: string,
    key: Uint8Array,
    start = 0,
    end = key.length,
  ): string | undefined {
    for (const scope of this.#scopes[right])
      if ((scope.keyspace ?? keyspace) === keyspace && hasPrefix(key, start, end, scope.prefix))
        return scope.role;
    return this.#roleForSharedKey(right, keyspace, key, start, end);
  }

  /** Checks the grants in EVERY_REGION. This comes last, so that it costs permitted ordinary keys nothing. */
  #roleForSharedKey(
    right: Right,
    keyspace: string,
    key: Uint8Array,
    start: number,
    end: number,
  ): string | undefined {
    const scopes = this.#scopes[right];
    if (keyspace.startsWith(REGION_PREFIX))
      return scopes.find(
        (scope) => scope.keyspace === EVERY_REGION && hasPrefix(key, start, end, scope.prefix),
      )?.role;
    const readsMembership =
      right === 'read' && keyspace === REGIONS_KEYSPACE && MEMBERSHIP_BYTES.equals(key.subarray(start, end));
    return readsMembership ? scopes.find((scope) => scope.keyspace === EVERY_REGION)?.role : undefined;
  }

  /**
   * Returns a role that grants a right to all keys with `from <= key < to`. An empty bound leaves that side
   * open, and a null keyspace means all keyspaces.
   */
  roleForRange(
    right: Right,
    keyspace: string | null,
    from: Uint8Array = NO_BYTES,
    to: Uint8Array = NO_BYTES,
  ): string | undefined {
    const covers = ({ prefix, end }: Scope): boolean =>
      prefix.length === 0 || (prefix.compare(from) <= 0 && to.length > 0 && end.compare(to) >= 0);
    return this.#scopes[right].find((scope) => appliesIn(scope, keyspace) && covers(scope))?.role;
  }

  /** Returns a role that grants a right to at least one key of a keyspace. */
  roleForAnyKey(right: Right, keyspace: string): string | undefined {
    return this.#scopes[right].find((scope) => appliesIn(scope, keyspace))?.role;
  }

  /** Returns the keyspaces in which a right is granted to at least one key, or null for all keyspaces. */
  keyspacesWith(right: Right): string[] | null {
    const keyspaces = this.#scopes[right].map(({ keyspace }) => keyspace);
    return keyspaces.every((keyspace) => keyspace !== null) ? [...new Set(keyspaces)] : null;
  }

  /** Returns whether these rights allow everything that `others` allows. */
  includes(others: Rights): boolean {
    return RIGHTS.every((right) =>
      others.#scopes[right].every(({ keyspace, prefix, end }) =>
        this.roleForRange(right, keyspace, prefix, end),
      ),
    );
  }
}

/**
 * The operations that `ringkeep can` checks, with the rights that each needs. For scans and watches, the
 * given key is a prefix.
 */
export const OPERATION_RIGHTS = {
  get: ['read'],
  put: ['write'],
  delete: ['write'],
  add: ['write', 'read'],
  increment: ['write', 'read'],
  expire: ['write', 'read'],
  scan: ['read'],
  watch: ['watch'],
  salt: ['administer'],
} as const satisfies Record<string, readonly Right[]>;

export type OperationName = keyof typeof OPERATION_RIGHTS;

/**
 * Whether a user may perform an operation. For each right that the operation needs, `needs` names the role
 * that grants it, or null if no role does.
 */
export interface Explanation {
  readonly allowed: boolean;
  readonly needs: readonly { readonly right: Right; readonly role: string | null }[];
}

/** Returns whether an operation is allowed, and which role grants each right that it needs. */
export function explain(
  rights: Rights,
  operation: OperationName,
  keyspace: string,
  key: string,
): Explanation {
  const roleOf = (right: Right): string | undefined =>
    operation === 'scan' || operation === 'watch'
      ? rights.roleForRange(right, keyspace, Buffer.from(key), prefixEnd(key))
      : rights.roleForKey(right, keyspace, Buffer.from(key));
  const needs = OPERATION_RIGHTS[operation].map((right) => ({ right, role: roleOf(right) ?? null }));
  return { allowed: needs.every(({ role }) => role !== null), needs };
}

/** Returns whether these roles of a policy make a user an administrator of the cluster. */
export function administers(policy: Policy, roles: readonly string[]): boolean {
  return new Rights(rolesNamed(policy, roles)).isAdmin;
}
