/**
 * Defines the keys that Ringkeep stores in etcd, under the prefix given in the etcd URL. Values are JSON, so
 * that `etcdctl get` shows them readably.
 *
 *     store/head              the store's format, id and revision, and any migration in progress
 *     store/entry/<key>       the revision and value of an entry
 *     seat/controller         the controller's id, on its lease; the key's create revision is the term
 *     seat/router/<lease>     a router's registration, on its lease
 *
 * INVARIANT: every write of entries also writes the key `store/head`, on condition that this key still has
 * the value that the writer read, and the key never has the same value twice. Comparing `store/head`
 * therefore detects a change of any entry, even after etcd was restored and reuses its revision numbers.
 */
import { randomBytes } from 'node:crypto';
import { RingkeepError } from '../../common/errors.ts';
import { type KeyValue, type Operation, put } from '../../wire/etcd/index.ts';
import type { StoreEntry, StoreKey } from '../controller/index.ts';
import { isValidEntry, STORE_FORMAT_MAX, type StoreState } from './topology-store.ts';

/**
 * Marks a migration of the topology into or out of etcd, as part of the value of the etcd key `store/head`.
 * No router becomes the controller through etcd while the marker is present.
 */
export type MigrationMarker =
  /** The topology is being copied from a router's embedded store into this etcd cluster. */
  | { readonly state: 'arriving'; readonly clusterId: string }
  /**
   * The topology has migrated to the embedded store `storeId` of the router at `address`. The entries in etcd
   * are a leftover copy.
   */
  | {
      readonly state: 'left';
      readonly clusterId: string;
      readonly storeId: string;
      readonly address: string;
    };

/**
 * The metadata of the topology store, which is kept in the etcd key `store/head`. `move` is present during a
 * migration into etcd, and after a migration out of it.
 */
export interface StoreHeadFields {
  /** The store's format (`storeFormatFor`). Defaults to 1. */
  readonly format?: number | undefined;
  readonly storeId: string;
  readonly revision: number;
  readonly move?: MigrationMarker;
}

/**
 * The parsed value of the etcd key `store/head`, together with its exact text, which transactions compare
 * against.
 */
export interface StoreHead extends StoreHeadFields {
  readonly text: string;
}

/**
 * Creates a value for the etcd key `store/head`. A random field makes the value unique, so a transaction that
 * compares it detects any other write to the topology store.
 */
export function makeStoreHead({ format = 1, storeId, revision, move }: StoreHeadFields): StoreHead {
  const fields = { format, storeId, revision, ...(move && { move }) };
  const text = JSON.stringify({ ...fields, write: randomBytes(8).toString('hex') });
  return { ...fields, text };
}

/**
 * The etcd key names under one prefix, and parsers for their values. The parsers throw RingkeepError DAMAGED
 * or FORMAT_TOO_NEW.
 */
export class EtcdKeys {
  readonly store: string;
  readonly head: string;
  readonly entries: string;
  readonly election: string;
  readonly controller: string;
  readonly routers: string;

  constructor(prefix: string) {
    this.store = `${prefix}/store`;
    this.head = `${this.store}/head`;
    this.entries = `${this.store}/entry`;
    this.election = `${prefix}/seat`;
    this.controller = `${this.election}/controller`;
    this.routers = `${this.election}/router`;
  }

  putEntry({ key, revision, value }: StoreEntry): Operation {
    return put(`${this.entries}/${key}`, JSON.stringify({ revision, value }));
  }

  /**
   * Parses the value of the key `store/head` from the results of an etcd read. Returns null if they do not
   * contain that key.
   */
  parseHead(found: readonly KeyValue[]): StoreHead | null {
    const row = found.find(({ key }) => key === this.head);
    if (row === undefined) return null;
    const { format, storeId, revision, move } = this.parse<StoreHeadFields & { format: number }>(row);
    if (format > STORE_FORMAT_MAX)
      throw new RingkeepError(
        'FORMAT_TOO_NEW',
        `the topology in etcd has format ${format}, expected at most ${STORE_FORMAT_MAX}`,
      );
    if (
      !Number.isInteger(format) ||
      format < 1 ||
      typeof storeId !== 'string' ||
      !Number.isSafeInteger(revision)
    )
      throw this.#damagedError(row.key);
    return { format, storeId, revision, ...(move && { move }), text: row.value };
  }

  /**
   * Builds the topology store's state from the value of the key `store/head` and the entries that the same
   * etcd read returned.
   */
  parseState({ storeId, revision }: StoreHead, found: readonly KeyValue[]): StoreState {
    const entries = new Map<StoreKey, StoreEntry>();
    for (const row of found.filter(({ key }) => key.startsWith(`${this.entries}/`))) {
      const entry = { ...this.parse<object>(row), key: row.key.slice(this.entries.length + 1) } as StoreEntry;
      const isIntact = Number.isSafeInteger(entry.revision) && entry.value instanceof Object;
      if (!isIntact || !isValidEntry(entry)) throw this.#damagedError(row.key);
      entries.set(entry.key, entry);
    }
    return { storeId, revision, entries };
  }

  /** Parses the JSON object stored in an etcd key. */
  parse<T>({ key, value }: KeyValue): T {
    try {
      const parsed = JSON.parse(value);
      if (parsed instanceof Object) return parsed;
    } catch {
      // Invalid JSON is reported as DAMAGED below.
    }
    throw this.#damagedError(key);
  }

  #damagedError(key: string): RingkeepError {
    const action = 'delete it to have it rebuilt from the state of the nodes';
    return new RingkeepError(
      'DAMAGED',
      `the key ${key} in etcd is corrupt or was modified outside Ringkeep: ${action}`,
    );
  }
}
