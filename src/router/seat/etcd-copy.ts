/**
 * Puts a copy of a topology into etcd. Its head says `arriving` until the router that has made it has noted the move on its own disk.
 * INVARIANT: nothing is overwritten but an empty store, or what an earlier move of the same cluster has left.
 */
import { randomBytes } from 'node:crypto';
import { RingkeepError } from '../../common/errors.ts';
import {
  type EtcdClient,
  erase,
  formatEtcdUrl,
  hasValue,
  type Operation,
  put,
  range,
  rangeBelow,
} from '../../wire/etcd/index.ts';
import { EtcdKeys, fitting, type Head, makeHead, type StoreState } from '../store/index.ts';
import { checkCopy } from './embedded-copy.ts';

const TIMEOUT_MS = 3_000;

/** Checks that etcd has room for this cluster, and lets this router write; resolves with the head that is there. */
export async function checkEtcd(client: EtcdClient, clusterId: string): Promise<Head | null> {
  const keys = new EtcdKeys(client.url.prefix);
  // No key has the empty value; etcd checks the rights for what it does not do as well.
  const never = { compare: [hasValue(keys.head, '')], success: [erase(keys.store), erase(keys.seat)] };
  const { found } = await client.txn({ ...never, failure: [range(keys.head)] }, TIMEOUT_MS);
  const head = keys.headIn(found);
  if (head === null || (head.move ? head.move.clusterId === clusterId : head.revision === 0)) return head;
  const text = `${formatEtcdUrl(client.url)} holds another topology; add a prefix of its own to the URL`;
  throw new RingkeepError('INVALID_ARGUMENT', `${text}, or delete ${keys.store}/ if no router uses it`);
}

/** Copies all entries and reads them back. Resolves with the id of the new store. */
export async function copyToEtcd(client: EtcdClient, clusterId: string, source: StoreState): Promise<string> {
  const keys = new EtcdKeys(client.url.prefix);
  const write = async (over: Head | null, success: Operation[]): Promise<void> => {
    const { succeeded } = await client.txn(
      { compare: [hasValue(keys.head, over?.text ?? null)], success },
      TIMEOUT_MS,
    );
    if (!succeeded)
      throw new RingkeepError('UNAVAILABLE', 'another router writes to this etcd; nothing was moved');
  };
  const storeId = randomBytes(8).toString('hex');
  const head = makeHead({ storeId, revision: source.revision, move: { state: 'arriving', clusterId } });
  await write(await checkEtcd(client, clusterId), [erase(keys.entries), put(keys.head, head.text)]);
  const left = [...source.entries.values()];
  while (left.length > 0) {
    const entries = left.splice(0, fitting(left.map((entry) => [entry])));
    await write(
      head,
      entries.map((entry) => keys.putEntry(entry)),
    );
  }
  const { found } = await client.txn({ success: [rangeBelow(keys.store)] }, TIMEOUT_MS);
  checkCopy(keys.stateIn(head, found), source);
  return storeId;
}
