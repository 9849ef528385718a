/**
 * Types and builders for etcd transactions, through which Ringkeep does all reads and writes of etcd keys.
 * The builders return plain values.
 */

/** A key and its value as stored in etcd. */
export interface KeyValue {
  readonly key: string;
  readonly value: string;
  /** The etcd revision at which the key was created. */
  readonly createRevision: number;
  /** Id of the lease that the key is attached to, or 0 if there is none. */
  readonly lease: number;
}

/** The keys from `key` up to but excluding `rangeEnd`, or only `key` if `rangeEnd` is absent. */
export interface Range {
  readonly key: string;
  readonly rangeEnd?: string;
}

/** A comparison on one key that decides which branch of a transaction runs. */
export type Condition = { readonly key: string; readonly result: number; readonly target: number } & (
  | { readonly createRevision: number }
  | { readonly value: string }
  | { readonly lease: number }
);

/** One step of a transaction. */
export type Operation =
  | { readonly range: Range }
  | { readonly put: { readonly key: string; readonly value: string; readonly lease: number } }
  | { readonly erase: Range };

/**
 * An etcd transaction, which runs `success` if all conditions hold and `failure` otherwise. It is
 * linearizable only if it has at least one operation: etcd evaluates a transaction with only conditions
 * against the member's local state.
 */
export interface Transaction {
  readonly compare?: readonly Condition[];
  readonly success: readonly Operation[];
  readonly failure?: readonly Operation[];
}

/** The result of an etcd transaction. */
export interface TransactionResult {
  readonly succeeded: boolean;
  /** The etcd revision after the transaction. */
  readonly revision: number;
  /** The keys that the transaction's range operations returned. */
  readonly found: readonly KeyValue[];
}

const EQUAL = 0;
const TARGETS = { createRevision: 1, value: 3, lease: 4 };

/** Requires that the key was created at this revision. Revision 0 requires that the key is absent. */
export function hasCreateRevision(key: string, createRevision: number): Condition {
  return { key, result: EQUAL, target: TARGETS.createRevision, createRevision };
}

/** Requires that the key has this value. Null requires that the key is absent. */
export function hasValue(key: string, value: string | null): Condition {
  return value === null ? hasCreateRevision(key, 0) : { key, result: EQUAL, target: TARGETS.value, value };
}

/** Requires that the key is attached to this lease. Lease 0 matches a key without a lease, and an absent key. */
export function hasLease(key: string, lease: number): Condition {
  return { key, result: EQUAL, target: TARGETS.lease, lease };
}

/** Returns the range of all keys that begin with `prefix` and a slash. */
export function prefixRange(prefix: string): Range {
  // '0' is the character that follows '/' in ASCII.
  return { key: `${prefix}/`, rangeEnd: `${prefix}0` };
}

/** Reads one key. */
export function range(key: string): Operation {
  return { range: { key } };
}

/** Reads all keys that begin with `prefix` and a slash. */
export function readPrefix(prefix: string): Operation {
  return { range: prefixRange(prefix) };
}

/** Writes a key. If a lease is given, etcd deletes the key when the lease ends. */
export function put(key: string, value: string, lease = 0): Operation {
  return { put: { key, value, lease } };
}

/** Deletes all keys that begin with `prefix` and a slash. */
export function deletePrefix(prefix: string): Operation {
  return { erase: prefixRange(prefix) };
}
