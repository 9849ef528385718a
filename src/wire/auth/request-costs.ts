/**
 * Determines the cost of a request in rate limits (docs/reference/access.md#rate-limits).
 * INVARIANT: calls cost the same whether or not the SDK has coalesced them.
 */
import { toLatin1 } from '../../common/bytes/bytes.ts';
import {
  belongsToRegions,
  MEMBERSHIP_KEY,
  REGIONS_KEYSPACE,
  SEPARATORS,
  sharedNameOf,
} from '../../common/keyspaces/managed-keyspaces.ts';
import { KEYSPACE_BYTES_MAX } from '../../common/limits.ts';
import {
  type Change,
  ITEM_MEMORY_BYTES,
  type PlainRequests,
  pageBytesOfChange,
  type Request,
  requestMemoryBytes,
  type TransactionRead,
  transactionKeyBytes,
} from '../protocol/index.ts';
import type { SharedCount, SharedStep } from './shared-calls.ts';

/** Shared keys that begin with the same bytes are tallied together. That bounds memory, and gives the same total. */
const TARGET_BYTES_MAX = 256;

/** The cost of a request, or of a part of it, in one keyspace. */
export interface Cost {
  readonly keyspace: string;
  /** The keys, ranges or pages that the servers handle. The limit of `keyspace` counts these. */
  readonly items: number;
  /** The calls of the application. They are fewer than the items only in a shared keyspace. */
  readonly calls: number;
  readonly bytes: number;
  /** The shared keyspace to which the item belongs, if `keyspace` is that of a region. */
  readonly sharedName?: string;
}

/** One key, range or page of a request. */
interface Item {
  readonly keyspace: string;
  /** The key, or the start of the range. */
  readonly key: Uint8Array;
  readonly bytes: number;
  /** Null if the item is always a call of its own. */
  readonly kind: SharedStep['kind'] | null;
  /** Set for a range or a page. */
  readonly partition?: number | undefined;
}

/** Returns the cost of the cursor's current request, which must not be in a keyspace of regions. */
export function plainCost({ keyspace, items }: PlainRequests): Cost {
  let bytes = 0;
  for (let item = 0; item < items.count; item++) {
    bytes += items.keyEnd(item) - items.keyStart(item);
    if (items.isPut(item)) bytes += items.valueEnd(item) - items.valueStart(item);
  }
  return { keyspace, items: items.count, calls: items.count, bytes };
}

/** Returns whether a request has the ranges of a subscription. It belongs to no single keyspace. */
export function isOnlySubscription({ operation, watch }: Request): boolean {
  return operation === 'watch' && Boolean(watch?.subscription);
}

/** Returns the costs of a request. `shared` returns the count of its calls on shared keyspaces. */
export function costsOf(request: Request, shared: () => SharedCount): Cost[] {
  const { keyspace, batch, gets } = request;
  // The SDK repeats the ranges of its watches in every read of a log, which must not use up a byte limit.
  if (isOnlySubscription(request)) return [{ keyspace, items: 1, calls: 1, bytes: 0 }];
  const items = transactionItems(request) ?? (belongsToRegions(keyspace) ? regionItems(request) : null);
  if (items !== null) return items.map((item) => costOfItem(item, shared));
  const calls = batch?.items.length || gets?.keys.length || 1;
  return [{ keyspace, items: calls, calls, bytes: payloadBytes(request) }];
}

/** Returns the cost of a change in the reply to a subscription. */
export function costOfChange(change: Change): Cost {
  const { keyspace, key } = change;
  const cost = { keyspace, items: 0, calls: 0, bytes: pageBytesOfChange(change) };
  const sharedName = belongsToRegions(keyspace)
    ? sharedNameOf(toLatin1(key.subarray(0, TARGET_BYTES_MAX)))
    : null;
  return sharedName === null ? cost : { ...cost, sharedName };
}

/** Returns the size of a request without what a list of keys adds in memory, and without the key that routes the list. */
function payloadBytes(request: Request): number {
  const listed = (request.batch?.items.length ?? 0) + (request.gets?.keys.length ?? 0);
  return requestMemoryBytes(request) - (listed > 0 ? listed * ITEM_MEMORY_BYTES + request.key.length : 0);
}

/**
 * Returns the keys and ranges of a commit, validation or reservation. Each counts, because the leaders lock or check
 * each of them. Returns null for a request without such keys.
 */
function transactionItems({ transact, validate, reserve }: Request): Item[] | null {
  const operation = transact ?? validate ?? reserve;
  if (!operation) return null;
  const ofRead = (read: TransactionRead, kind: Item['kind']): Item => ({
    keyspace: read.keyspace,
    key: read.key,
    bytes: transactionKeyBytes(read),
    kind,
    partition: read.isRange ? read.partition : undefined,
  });
  const items = [
    ...operation.reads.map((read) => ofRead(read, reserve ? 'reserve' : 'validate')),
    ...(reserve?.writes ?? []).map((write): Item => {
      const { keyspace, key } = write;
      return { keyspace, key, bytes: transactionKeyBytes(write), kind: 'write' };
    }),
    ...(transact?.items ?? []).map((item): Item => {
      const bytes = transactionKeyBytes(item) + (item.put?.value.length ?? 0);
      // An addition to a counter follows no read.
      return { keyspace: item.keyspace, key: item.key, bytes, kind: item.increment ? null : 'write' };
    }),
  ];
  return items.length > 0 ? items : null;
}

/** Returns the items of any other request in a keyspace of regions. */
function regionItems(request: Request): Item[] {
  const { keyspace, get, gets, batch, scan, watch } = request;
  const listed = batch?.items.map(({ key }) => key) ?? gets?.keys ?? [];
  const keys = listed.length > 0 ? listed : [(scan ?? watch)?.from ?? request.key];
  const bytes = payloadBytes(request) / keys.length;
  const kind = (get ?? gets ?? scan) ? 'read' : null;
  return keys.map((key) => ({ keyspace, key, bytes, kind, partition: scan?.partition }));
}

function costOfItem({ keyspace, key, bytes, kind, partition }: Item, shared: () => SharedCount): Cost {
  const cost = { keyspace, items: 1, calls: 1, bytes };
  if (!belongsToRegions(keyspace) || keyspace.length > KEYSPACE_BYTES_MAX) return cost;
  const text = toLatin1(key.subarray(0, TARGET_BYTES_MAX));
  if (keyspace === REGIONS_KEYSPACE)
    return kind === 'read' && text === MEMBERSHIP_KEY ? { ...cost, calls: shared().countListRead() } : cost;
  const sharedName = sharedNameOf(text);
  if (sharedName === null) return cost;
  if (kind === null || (kind === 'write' && text[sharedName.length] !== SEPARATORS.value))
    return { ...cost, sharedName };
  const target = partition === undefined ? text : `${sharedName} ${partition}`;
  const calls = shared().countStep({ target, kind, region: kind === 'write' ? '' : keyspace });
  return { ...cost, sharedName, calls };
}
