/** The parts of a transaction of etcd: all reading and writing is done by those. Plain values. */

/** A key as it is stored. */
export interface KeyValue {
  readonly key: string;
  readonly value: string;
  /** The revision of etcd at which the key was made. */
  readonly createRevision: number;
  /** 0: none. */
  readonly lease: number;
}

/** Keys from `key` up to `rangeEnd`; without that, the one. */
export interface Range {
  readonly key: string;
  readonly rangeEnd?: string;
}

/** What has to hold of a key. */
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
 * `success` is done if all conditions hold, else `failure`. Linearizable, if there is any operation at all: etcd answers a
 * transaction of mere conditions from whatever its member knows.
 */
export interface Transaction {
  readonly compare?: readonly Condition[];
  readonly success: readonly Operation[];
  readonly failure?: readonly Operation[];
}

/** How it went. */
export interface TransactionResult {
  readonly succeeded: boolean;
  /** Of etcd, after it. */
  readonly revision: number;
  /** What its ranges have found. */
  readonly found: readonly KeyValue[];
}

const EQUAL = 0;
const TARGETS = { createRevision: 1, value: 3, lease: 4 };

/** The key was made at this revision; 0: it is absent. */
export function hasCreateRevision(key: string, createRevision: number): Condition {
  return { key, result: EQUAL, target: TARGETS.createRevision, createRevision };
}

/** The key has this value; null: it is absent. */
export function hasValue(key: string, value: string | null): Condition {
  return value === null ? hasCreateRevision(key, 0) : { key, result: EQUAL, target: TARGETS.value, value };
}

/** Requires that the key is attached to this lease. Lease 0 matches a key without a lease, and an absent key. */
export function hasLease(key: string, lease: number): Condition {
  return { key, result: EQUAL, target: TARGETS.lease, lease };
}

/** All keys that begin with `folder` and a slash. */
export function prefixRange(prefix: string): Range {
  // The character after the slash.
  return { key: `${prefix}/`, rangeEnd: `${prefix}0` };
}

/** Reads one key. */
export function range(key: string): Operation {
  return { range: { key } };
}

/** Reads all keys that begin with `folder` and a slash. */
export function readPrefix(prefix: string): Operation {
  return { range: prefixRange(prefix) };
}

/** Writes a key, which ends with the lease, if it is given one. */
export function put(key: string, value: string, lease = 0): Operation {
  return { put: { key, value, lease } };
}

/** Deletes all keys that begin with `folder` and a slash. */
export function deletePrefix(prefix: string): Operation {
  return { erase: prefixRange(prefix) };
}
