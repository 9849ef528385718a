/**
 * The topology store in etcd, for clusters on several machines. It decides against a copy in memory, and commits each group by one
 * transaction on condition that the head is still that of the copy (`etcd-keys.ts`). If it is not, it reads all and decides again.
 * INVARIANT: nothing is answered from the copy without that transaction, reads neither.
 * INVARIANT: a store with a fence writes only while the controller's key has that term and lease. Once it has not, or etcd holds
 * another store or an older one than was seen, every call fails.
 */
import { randomBytes } from 'node:crypto';
import { assert, RingkeepError } from '../../common/errors.ts';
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
import { messageWithoutCode } from '../../wire/protocol/index.ts';
import { EtcdKeys, type Head, makeHead, type StoreMove } from './etcd-keys.ts';
import { decideAll, type Job, loadStore, newestEntries, QueuedStore } from './queued-store.ts';
import { type StoreCommit, type StoreState, TopologyTable } from './topology-store.ts';

/** Of one transaction, below what etcd allows unless it is told otherwise: 128 operations and 1.5 MiB. */
export const TRANSACTION_LIMITS = { entries: 120, bytes: 1024 * 1024 };

/** For reading all of it, which may be megabytes. */
const OPEN_TIMEOUT_MS = 10_000;

/** How it is opened. */
export interface EtcdTopologyStoreOptions {
  /**
   * The controller's key as its router created it. Every transaction requires that etcd still holds this key. Its revision, which is
   * the term, is not enough: a restored etcd can give the same revision to the key of another router. If absent, writes are not fenced.
   */
  readonly fence?: Pick<KeyValue, 'createRevision' | 'lease'>;
  /** For one transaction. */
  readonly timeoutMs: number;
  /** Told once, when every further call will fail. */
  readonly onLost?: (error: RingkeepError) => void;
}

/** Returns how many of `writes`, each a list of entries, fit into one transaction; the first one always counts. */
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

/** Opens the store below the client's prefix, or makes an empty one. Rejects as the client does, and with DAMAGED, FORMAT_TOO_NEW. */
export async function openEtcdTopologyStore(
  client: EtcdClient,
  options: EtcdTopologyStoreOptions,
): Promise<EtcdTopologyStore> {
  const keys = new EtcdKeys(client.url.prefix);
  const { text } = makeHead({ storeId: randomBytes(8).toString('hex'), revision: 0 });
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

/** See the head of this file; made by `openEtcdTopologyStore`. The client stays its caller's. */
export class EtcdTopologyStore extends QueuedStore {
  readonly #client: EtcdClient;
  readonly #keys: EtcdKeys;
  readonly #options: EtcdTopologyStoreOptions;
  #head: Head;
  #state: StoreState;
  /** What others have written, or we without hearing of it, and watchers are still to be told. */
  #unnotified: StoreCommit[] = [];
  #failure: RingkeepError | null = null;
  #stopWatch: (() => void) | null = null;

  constructor(client: EtcdClient, head: Head, state: StoreState, options: EtcdTopologyStoreOptions) {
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

  /** As it was read or written last. */
  get head(): Head {
    return this.#head;
  }

  override watch(listener: (commit: StoreCommit) => void): () => void {
    // Any read finds out what has happened.
    this.#stopWatch ??= this.#client.watch(this.#keys.store, () => this.read([], () => {}));
    return super.watch(listener);
  }

  /**
   * Writes the head anew, with a move or without: no earlier write whose outcome is unknown can take effect afterwards. Calls that
   * wait come first; no other may be made meanwhile. Resolves with all entries as they are then.
   */
  async rewriteHead(move?: StoreMove): Promise<StoreState> {
    await loadStore(this);
    for (;;) {
      const { storeId, revision } = this.#head;
      if (await this.#commit([], makeHead({ storeId, revision, ...(move && { move }) }))) return this.#state;
    }
  }

  /** Has every call fail that is not with etcd yet: another store writes from now on. */
  abandon(): void {
    this.#failure ??= new RingkeepError('UNAVAILABLE', 'a newer controller instance has started');
  }

  protected override groupSize(waiting: readonly Job[]): number {
    const first = waiting.slice(0, TRANSACTION_LIMITS.entries);
    return countFitting(first.map(({ changes }) => changes));
  }

  protected async commitGroup(group: readonly Job[]): Promise<readonly StoreCommit[]> {
    for (;;) {
      const table = new TopologyTable(this.#state);
      const commits = decideAll(group, table);
      const state = table.state();
      if (!(await this.#commit(commits, commits.length === 0 ? null : makeHead(state)))) continue;
      this.#state = state;
      return [...this.#unnotified.splice(0), ...commits];
    }
  }

  protected async release(): Promise<void> {
    this.#stopWatch?.();
  }

  /** Resolves with whether the copy was up to date, and so all is written; else it is up to date now. */
  async #commit(commits: readonly StoreCommit[], head: Head | null): Promise<boolean> {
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
    if (head !== null) success.push(put(keys.head, head.text));
    const failure = [readPrefix(keys.store), range(keys.controller)];
    const { succeeded, found } = await this.#client
      .txn({ compare, success, failure }, timeoutMs)
      .catch((error: RingkeepError) => {
        // An etcd that is full, or says no, would say so again: a controller must not pause leaders for writes that cannot follow.
        throw error.code === 'UNAVAILABLE' ? error : this.#fail(messageWithoutCode(error));
      });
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
      this.#fail('etcd holds another topology now');
    if (head.revision < this.#head.revision)
      this.#fail(
        `the topology in etcd has gone back from revision ${this.#head.revision} to ${head.revision}`,
      );
    assert(head.text !== this.#head.text, 'a transaction fails for a reason');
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
