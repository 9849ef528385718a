/**
 * What some roles allow.
 * INVARIANT: nothing is allowed that no grant names; a range is allowed only where one grant covers all of it.
 */
import { NO_BYTES } from '../bytes.ts';
import { RIGHTS, type Right, type Role } from './policy.ts';

/** One right to the keys from `prefix` up to `end`; an empty `end` is none. */
interface Scope {
  readonly role: string;
  readonly keyspace: string | null;
  readonly prefix: Buffer;
  readonly end: Buffer;
}

/** Returns the first key behind all that begin with a text; UTF-8 has no byte 0xff. */
export function prefixEnd(prefix: string): Buffer {
  const end = Buffer.from(prefix);
  if (end.length > 0) end[end.length - 1]! += 1;
  return end;
}

function hasPrefix(key: Uint8Array, prefix: Buffer): boolean {
  for (let at = 0; at < prefix.length; at++) if (key[at] !== prefix[at]) return false;
  return true;
}

/** Its methods return the name of a role that allows what is asked, or undefined. */
export class Rights {
  readonly #scopes: Record<Right, Scope[]> = { read: [], write: [], watch: [], administer: [] };
  /** Whether all is allowed, so that nothing needs a look. */
  readonly allowsEverything: boolean;

  constructor(roles: readonly Role[]) {
    for (const { name: role, grants } of roles) {
      for (const { rights, keyspace, prefix } of grants) {
        const scope = { role, keyspace, prefix: Buffer.from(prefix), end: prefixEnd(prefix) };
        for (const right of rights) this.#scopes[right].push(scope);
      }
    }
    this.allowsEverything = RIGHTS.every((right) => this.roleForRange(right, null) !== undefined);
  }

  roleForKey(right: Right, keyspace: string, key: Uint8Array): string | undefined {
    for (const scope of this.#scopes[right])
      if ((scope.keyspace ?? keyspace) === keyspace && hasPrefix(key, scope.prefix)) return scope.role;
    return undefined;
  }

  /** To all keys with `from <= key < to`; an empty bound is none, the keyspace null is all of them. */
  roleForRange(
    right: Right,
    keyspace: string | null,
    from: Uint8Array = NO_BYTES,
    to: Uint8Array = NO_BYTES,
  ): string | undefined {
    const covers = ({ prefix, end }: Scope): boolean =>
      prefix.length === 0 || (prefix.compare(from) <= 0 && to.length > 0 && end.compare(to) >= 0);
    return this.#scopes[right].find((scope) => (scope.keyspace ?? keyspace) === keyspace && covers(scope))
      ?.role;
  }

  /** To any key of a keyspace. */
  roleForAnyKey(right: Right, keyspace: string): string | undefined {
    return this.#scopes[right].find((scope) => (scope.keyspace ?? keyspace) === keyspace)?.role;
  }

  /** Whether the cluster itself may be administered. */
  get isAdmin(): boolean {
    return this.roleForRange('administer', null) !== undefined;
  }

  /** Whether these allow all that the others do. */
  includes(others: Rights): boolean {
    return RIGHTS.every((right) =>
      others.#scopes[right].every(({ keyspace, prefix, end }) =>
        this.roleForRange(right, keyspace, prefix, end),
      ),
    );
  }
}

/** What `ringkeep can` is asked about, with the rights that each needs. Scans and watches are of the keys that begin with a prefix. */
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

/** Whether an operation is allowed, and for each right that it needs the role that gives it. */
export interface Explanation {
  readonly allowed: boolean;
  readonly needs: readonly { readonly right: Right; readonly role: string | null }[];
}

/** Tells whether an operation is allowed, and why. */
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
