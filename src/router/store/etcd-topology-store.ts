/**
 * The topology store in etcd, for clusters on several machines. It evaluates each group of queued calls
 * against an in-memory copy of the entries, and commits the group in one etcd transaction. That transaction
 * requires the etcd key `store/head`, which changes with every write (`etcd-keys.ts`), to have the value that
 * the copy is based on. On a mismatch the store reloads all entries and evaluates the group again.
 * INVARIANT: no call, not even a read, is answered from the in-memory copy without that transaction.
 * INVARIANT: a store opened with the `fence` option writes only while the controller's election key in etcd
 * has the term and lease given in that option. Once the key differs, or etcd holds a different store or an
 * older revision than was seen, every call fails.
 * INVARIANT: from its first write on, such a store is the only writer. Any other head comes from a restore, even if its revision
 * is higher, and also makes every call fail.
 */
import { randomBytes } from 'node:crypto';
import { assert, messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import {
  type EtcdClient,
  hasCreateRevision,
  hasLease,
  hasValue,
  type KeyValue,
  put,
  range,
  readPrefix,
} from '../../wire/etcd/index.ts';
import { EtcdKeys, type MigrationMarker, makeStoreHead, type StoreHead } from './etcd-keys.ts';
import { evaluateAll, loadStore, newestEntries, type QueuedCall, QueuedStore } from './queued-store.ts';
import { type StoreCommit, type StoreState, storeFormatFor, TopologyTable } from './topology-store.ts';

/** The size limits of one etcd transaction, chosen below etcd's defaults of 128 operations and 1.5 MiB. */
export const TRANSACTION_LIMITS = { entries: 120, bytes: 1024 * 1024 };

/** The timeout for the initial read of the whole store, which may be several megabytes. */
const OPEN_TIMEOUT_MS = 10_000;

/** The part of an etcd client that the store uses. */
export type StoreClient = Pick<EtcdClient, 'txn' | 'watch'> & { readonly url: { readonly prefix: string } };

/** The options for opening the etcd topology store. */
export interface EtcdTopologyStoreOptions {
  /**
   * Identifies the election key (`seat/controller`) that this router created to become the controller. Every
   * transaction requires that etcd still holds this key. Comparing its create revision, which is the term, is
   * not enough: a restored etcd can give the same revision to another router's key. If this option is absent,
   * writes do not depend on the election key.
   */
  readonly fence?: Pick<KeyValue, 'createRevision' | 'lease'>;
  /** The timeout of one etcd transaction. */
  readonly timeoutMs: number;
  /** Called once when the store becomes unusable. All later calls fail. */
  readonly onLost?: (error: RingkeepError) => void;
}

/**
 * Returns how many of `writes`, each a list of entries, fit into one etcd transaction. The first write is
 * always included, even if it exceeds the limits.
 */
export function countFitting(writes: Iterable<readonly object[]>): number {
  let [count, entries, bytes] = [0, 0, 0];
  for (const write of writes) {
    entries += write.length;
    bytes += Buffer.byteLength(JSON.stringify(write));
    if (count > 0 && (entries > TRANSACTION_LIMITS.entries || bytes > TRANSACTION_LIMITS.bytes)) break;
    count += 1;
  }
  return count;
}

/**
 * Opens the topology store under the etcd client's key prefix, creating an empty one if none exists. Rejects
 * with the etcd client's errors, DAMAGED or FORMAT_TOO_NEW, or UNAVAILABLE while the topology is being
 * migrated.
 */
export async function openEtcdTopologyStore(
  client: StoreClient,
  options: EtcdTopologyStoreOptions,
): Promise<EtcdTopologyStore> {
  const keys = new EtcdKeys(client.url.prefix);
  const { text } = makeStoreHead({ storeId: randomBytes(8).toString('hex'), revision: 0 });
  const all = readPrefix(keys.store);
  const create = {
    compare: [hasCreateRevision(keys.head, 0)],
    success: [put(keys.head, text), all],
    failure: [all],
  };
  const { found } = await client.txn(create, Math.max(OPEN_TIMEOUT_MS, options.timeoutMs));
  const head = keys.parseHead(found)!;
  if (head.move !== undefined) throw new RingkeepError('UNAVAILABLE', 'the topology in etcd is being moved');
  return new EtcdTopologyStore(client, head, keys.parseState(head, found), options);
}

/**
 * A topology store that commits each group of calls in one etcd transaction. Create it with
 * `openEtcdTopologyStore`. The caller remains responsible for closing the etcd client.
 */
export class EtcdTopologyStore extends QueuedStore {
  readonly #client: StoreClient;
  readonly #keys: EtcdKeys;
  readonly #options: EtcdTopologyStoreOptions;
  #head: StoreHead;
  /** The heads that this instance has sent since its last confirmed write. Null unless it is the only writer. */
  #sentHeads: Set<string> | null = null;
  #state: StoreState;
  /**
   * Commits found in etcd that watchers have not been notified of yet: other writers' commits, or our own
   * with an unknown outcome.
   */
  #unnotified: StoreCommit[] = [];
  #failure: RingkeepError | null = null;
  #stopWatch: (() => void) | null = null;

  constructor(client: StoreClient, head: StoreHead, state: StoreState, options: EtcdTopologyStoreOptions) {
    super();
    this.#client = client;
    this.#keys = new EtcdKeys(client.url.prefix);
    this.#head = head;
    this.#state = state;
    this.#options = options;
  }

  get storeId(): string {
    return this.#head.storeId;
  }

  /**
   * The value of the etcd key `store/head` (the store's id and revision) as this instance last read or wrote
   * it.
   */
  get head(): StoreHead {
    return this.#head;
  }

  override watch(listener: (commit: StoreCommit) => void): () => void {
    // On an etcd watch event, issue a read of no keys. Its transaction detects that the etcd key `store/head`
    // has changed, and reloads the entries.
    this.#stopWatch ??= this.#client.watch(this.#keys.store, () => this.read([], () => {}));
    return super.watch(listener);
  }

  /**
   * Writes a new value to the etcd key `store/head`, with or without a migration marker. Every write is
   * conditional on that key's value, so no earlier write with an unknown outcome can take effect afterwards.
   * Queued calls complete first, and no other call may be made meanwhile. Resolves with the store's state at
   * that point.
   */
  async rewriteHead(move?: MigrationMarker): Promise<StoreState> {
    await loadStore(this);
    for (;;) {
      const { format, storeId, revision } = this.#head;
      if (await this.#commit([], makeStoreHead({ format, storeId, revision, ...(move && { move }) })))
        return this.#state;
    }
  }

  /**
   * Fails every call that has not yet been sent to etcd, because another store instance writes from now on.
   */
  abandon(): void {
    this.#failure ??= new RingkeepError('UNAVAILABLE', 'a newer controller instance has started');
  }

  protected override groupSize(waiting: readonly QueuedCall[]): number {
    const first = waiting.slice(0, TRANSACTION_LIMITS.entries);
    return countFitting(first.map(({ changes }) => changes));
  }

  protected async commitGroup(group: readonly QueuedCall[]): Promise<readonly StoreCommit[]> {
    for (;;) {
      const table = new TopologyTable(this.#state);
      const commits = evaluateAll(group, table);
      const state = table.state();
      const format = storeFormatFor(state.entries.get('cluster'));
      const head = commits.length === 0 ? null : makeStoreHead({ ...state, format });
      if (!(await this.#commit(commits, head))) continue;
      this.#state = state;
      return [...this.#unnotified.splice(0), ...commits];
    }
  }

  protected async release(): Promise<void> {
    this.#stopWatch?.();
  }

  /**
   * Writes `commits` in an etcd transaction that succeeds only if this instance's in-memory copy of the
   * entries is current. Resolves with true if it succeeded. Otherwise it refreshes the copy and resolves with
   * false.
   */
  async #commit(commits: readonly StoreCommit[], head: StoreHead | null): Promise<boolean> {
    if (this.#failure !== null) throw this.#failure;
    const keys = this.#keys;
    const { fence, timeoutMs } = this.#options;
    const compare = [hasValue(keys.head, this.#head.text)];
    if (fence !== undefined)
      compare.push(
        hasCreateRevision(keys.controller, fence.createRevision),
        hasLease(keys.controller, fence.lease),
      );
    const success = newestEntries(commits).map((entry) => keys.putEntry(entry));
    if (head !== null) {
      success.push(put(keys.head, head.text));
      this.#sentHeads?.add(head.text);
    }
    const failure = [readPrefix(keys.store), range(keys.controller)];
    const { succeeded, found } = await this.#client
      .txn({ compare, success, failure }, timeoutMs)
      .catch((error: RingkeepError) => {
        // Errors other than UNAVAILABLE, such as a full etcd or denied permission, would recur. Make all
        // further calls fail, which stops the controller: it must not pause leaders for handovers that it
        // cannot write to the store.
        throw error.code === 'UNAVAILABLE' ? error : this.#fail(messageWithoutCode(error));
      });
    if (succeeded && head !== null && fence !== undefined) this.#sentHeads = new Set();
    if (succeeded) this.#head = head ?? this.#head;
    else this.#catchUp(found);
    return succeeded;
  }

  #catchUp(found: readonly KeyValue[]): void {
    const { fence } = this.#options;
    const controllerKey = found.find(({ key }) => key === this.#keys.controller);
    if (
      fence !== undefined &&
      (controllerKey?.createRevision !== fence.createRevision || controllerKey.lease !== fence.lease)
    )
      this.#fail(`term ${fence.createRevision} is over`);
    const head = this.#keys.parseHead(found);
    if (head?.storeId !== this.storeId || head.move !== undefined)
      this.#fail('etcd now holds a different topology store');
    if (head.revision < this.#head.revision)
      this.#fail(
        `the topology in etcd was rolled back from revision ${this.#head.revision} to ${head.revision}`,
      );
    if (this.#sentHeads?.has(head.text) === false)
      this.#fail(`the topology in etcd was replaced by one of revision ${head.revision}`);
    assert(head.text !== this.#head.text, 'the key store/head has changed if a transaction failed');
    const state = this.#keys.parseState(head, found);
    const entries = [...state.entries.values()].filter(
      ({ key, revision }) => revision !== this.#state.entries.get(key)?.revision,
    );
    if (entries.length > 0 && this.#stopWatch !== null)
      this.#unnotified.push({ revision: head.revision, entries });
    this.#head = head;
    this.#state = state;
  }

  #fail(reason: string): never {
    this.#failure = new RingkeepError('UNAVAILABLE', reason);
    this.#options.onLost?.(this.#failure);
    throw this.#failure;
  }
}
