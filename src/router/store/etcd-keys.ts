/**
 * What Ringkeep has in etcd, below the prefix of its URL. Values are JSON, so that `etcdctl get` shows them.
 *
 *     store/head              format, id and revision of the store, and whether it is being moved
 *     store/entry/<key>       revision and value of an entry
 *     seat/controller         the id of the controller, on its lease; the revision at which it was made is its term
 *     seat/router/<lease>     a router, on its lease
 *
 * INVARIANT: every write of entries writes the head too, on condition that it is the one that the writer has read, and no two heads
 * are equal. So one comparison stands for all entries, also where etcd has been restored and counts its revisions again.
 */
import { randomBytes } from 'node:crypto';
import { RingkeepError } from '../../common/errors.ts';
import { type KeyValue, type Operation, put } from '../../wire/etcd/index.ts';
import type { StoreEntry, StoreKey } from '../controller/index.ts';
import { isValidEntry, type StoreState } from './topology-store.ts';

const FORMAT = 1;

/** While a head has one, no router takes the seat. */
export type StoreMove =
  /** The entries are being copied here. */
  | { readonly state: 'arriving'; readonly clusterId: string }
  /** They are a copy of what has gone into the embedded store `storeId`, of the router at `address`. */
  | {
      readonly state: 'left';
      readonly clusterId: string;
      readonly storeId: string;
      readonly address: string;
    };

/** What the head says. */
export interface HeadFields {
  readonly storeId: string;
  readonly revision: number;
  readonly move?: StoreMove;
}

/** A head, with the very text that it is stored as. */
export interface Head extends HeadFields {
  readonly text: string;
}

/** Returns a head that there has never been. */
export function makeHead({ storeId, revision, move }: HeadFields): Head {
  const fields = { storeId, revision, ...(move && { move }) };
  const text = JSON.stringify({ format: FORMAT, ...fields, write: randomBytes(8).toString('hex') });
  return { ...fields, text };
}

/** The keys below one prefix. Readers throw RingkeepError DAMAGED and FORMAT_TOO_NEW. */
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

  /** Returns the head among what was found; null: there is none. */
  parseHead(found: readonly KeyValue[]): Head | null {
    const row = found.find(({ key }) => key === this.head);
    if (row === undefined) return null;
    const { format, storeId, revision, move } = this.parse<HeadFields & { format: number }>(row);
    if (format > FORMAT)
      throw new RingkeepError(
        'FORMAT_TOO_NEW',
        `the topology in etcd has format ${format}, expected ${FORMAT}`,
      );
    if (format !== FORMAT || typeof storeId !== 'string' || !Number.isSafeInteger(revision))
      throw this.#damagedError(row.key);
    return { storeId, revision, ...(move && { move }), text: row.value };
  }

  /** Returns the store of a head and of the entries that were found with it. */
  parseState({ storeId, revision }: Head, found: readonly KeyValue[]): StoreState {
    const entries = new Map<StoreKey, StoreEntry>();
    for (const row of found.filter(({ key }) => key.startsWith(`${this.entries}/`))) {
      const entry = { ...this.parse<object>(row), key: row.key.slice(this.entries.length + 1) } as StoreEntry;
      const isIntact = Number.isSafeInteger(entry.revision) && entry.value instanceof Object;
      if (!isIntact || !isValidEntry(entry)) throw this.#damagedError(row.key);
      entries.set(entry.key, entry);
    }
    return { storeId, revision, entries };
  }

  /** Returns the object that a key holds. */
  parse<T>({ key, value }: KeyValue): T {
    try {
      const parsed = JSON.parse(value);
      if (parsed instanceof Object) return parsed;
    } catch {
      // Told below.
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
