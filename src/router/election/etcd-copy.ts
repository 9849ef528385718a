/**
 * Copies a topology into etcd. The etcd key `store/head` marks the copy as `arriving`, which keeps every
 * router from using it, until the migrating router has recorded the migration on its own disk.
 * INVARIANT: the copy overwrites only an empty store or the leftovers of an earlier migration of the same
 * cluster.
 */
import { randomBytes } from 'node:crypto';
import { RingkeepError } from '../../common/errors.ts';
import {
  deletePrefix,
  type EtcdClient,
  formatEtcdUrl,
  hasValue,
  type Operation,
  put,
  range,
  readPrefix,
} from '../../wire/etcd/index.ts';
import {
  countFitting,
  EtcdKeys,
  makeStoreHead,
  type StoreHead,
  type StoreState,
  storeFormatFor,
} from '../store/index.ts';
import { checkCopy } from './embedded-copy.ts';

const TIMEOUT_MS = 3_000;

/**
 * Checks that the etcd prefix holds no other topology and that this router has write permission. Resolves
 * with the current value of the etcd key `store/head`, or null if the key does not exist.
 */
export async function checkEtcd(client: EtcdClient, clusterId: string): Promise<StoreHead | null> {
  const keys = new EtcdKeys(client.url.prefix);
  // Test the write permission with a transaction whose condition always fails, because the key `store/head`
  // never has an empty value. Nothing is deleted, but etcd still checks the permissions for the branch that
  // it does not execute.
  const permissionProbe = {
    compare: [hasValue(keys.head, '')],
    success: [deletePrefix(keys.store), deletePrefix(keys.election)],
  };
  const { found } = await client.txn({ ...permissionProbe, failure: [range(keys.head)] }, TIMEOUT_MS);
  const head = keys.parseHead(found);
  if (head === null || (head.move ? head.move.clusterId === clusterId : head.revision === 0)) return head;
  const text = `${formatEtcdUrl(client.url)} holds another topology; add a prefix of its own to the URL`;
  throw new RingkeepError('INVALID_ARGUMENT', `${text}, or delete ${keys.store}/ if no router uses it`);
}

/** Copies all entries into etcd and verifies them by reading them back. Resolves with the new store's id. */
export async function copyToEtcd(client: EtcdClient, clusterId: string, source: StoreState): Promise<string> {
  const keys = new EtcdKeys(client.url.prefix);
  const write = async (expected: StoreHead | null, success: Operation[]): Promise<void> => {
    const { succeeded } = await client.txn(
      { compare: [hasValue(keys.head, expected?.text ?? null)], success },
      TIMEOUT_MS,
    );
    if (!succeeded)
      throw new RingkeepError(
        'UNAVAILABLE',
        'another router is writing to this etcd; the topology was not moved',
      );
  };
  const storeId = randomBytes(8).toString('hex');
  const format = storeFormatFor(source.entries.get('cluster'));
  const head = makeStoreHead({
    format,
    storeId,
    revision: source.revision,
    move: { state: 'arriving', clusterId },
  });
  await write(await checkEtcd(client, clusterId), [deletePrefix(keys.entries), put(keys.head, head.text)]);
  const remaining = [...source.entries.values()];
  while (remaining.length > 0) {
    const entries = remaining.splice(0, countFitting(remaining.map((entry) => [entry])));
    await write(
      head,
      entries.map((entry) => keys.putEntry(entry)),
    );
  }
  const { found } = await client.txn({ success: [readPrefix(keys.store)] }, TIMEOUT_MS);
  checkCopy(keys.parseState(head, found), source);
  return storeId;
}
