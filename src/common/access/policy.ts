/**
 * The policy of a secure cluster: users, roles, tokens, identity providers and rates. It is one document in the cluster's record, pushed
 * with the topology to nodes and routers, and to nobody else.
 * INVARIANT: it holds hashes of secrets, never a secret.
 */
import type { StoredAccess } from '../topology.ts';

export const RIGHTS = ['read', 'write', 'watch', 'administer'] as const;
export type Right = (typeof RIGHTS)[number];

/** Rights to the keys that begin with `prefix`. */
export interface Grant {
  readonly rights: readonly Right[];
  /** Null: all keyspaces; empty: the default one. */
  readonly keyspace: string | null;
  readonly prefix: string;
}

export interface Role {
  readonly name: string;
  readonly grants: readonly Grant[];
}

export interface User {
  /** `PROVIDER:NAME` for somebody whom an identity provider knows. */
  readonly name: string;
  readonly roles: readonly string[];
  /** Its hash; null: no password signs this user in. */
  readonly password: string | null;
}

/** Times are ms since 1970. */
export interface Token {
  readonly id: string;
  readonly user: string;
  readonly hash: string;
  readonly createdAt: number;
  /** Null: never. */
  readonly expiresAt: number | null;
  /** Made by `ringkeep login`: it ends with the password that it was given for. */
  readonly isLogin: boolean;
  readonly note: string;
}

/** Who signs JSON Web Tokens, and what is checked in them. */
export interface Provider {
  readonly name: string;
  readonly issuer: string;
  readonly audience: string;
  readonly jwksUrl: string;
  readonly algorithms: readonly string[];
  readonly clockSkewSeconds: number;
  readonly userClaim: string;
  readonly groupsClaim: string;
  /** Which role the members of a group have. */
  readonly groups: readonly { readonly group: string; readonly role: string }[];
}

/** What a user or a keyspace may take per second, at each router and node; 0: any amount. */
export interface Rate {
  readonly of: 'user' | 'keyspace';
  /** Of users `*`: each one who has no rate of their own. */
  readonly name: string;
  readonly requests: number;
  readonly bytes: number;
}

export interface Policy {
  readonly users: readonly User[];
  /** Without the built-in one. */
  readonly roles: readonly Role[];
  readonly tokens: readonly Token[];
  readonly providers: readonly Provider[];
  readonly rates: readonly Rate[];
}

/** The name of the built-in role that may do everything, and of the first user. */
export const ADMIN = 'admin';
export const ADMIN_ROLE: Role = { name: ADMIN, grants: [{ rights: RIGHTS, keyspace: null, prefix: '' }] };
export const EVERY_USER = '*';

/** What holds until somebody changes it: one administrator, who signs in by certificate. */
export const INITIAL_POLICY: Policy = {
  users: [{ name: ADMIN, roles: [ADMIN], password: null }],
  roles: [],
  tokens: [],
  providers: [],
  rates: [],
};

/** Returns the policy that a topology carries. */
export function parsePolicy(access: StoredAccess | null | undefined): Policy {
  return access ? JSON.parse(access.policy) : INITIAL_POLICY;
}

/** Returns those of the roles that have one of these names. */
export function rolesNamed({ roles }: Pick<Policy, 'roles'>, names: readonly string[]): Role[] {
  return [ADMIN_ROLE, ...roles].filter(({ name }) => names.includes(name));
}
