/**
 * Checks that a client's request is well formed. open-requests.ts enforces the limits
 * on the number and size of open requests.
 * Nothing is applied before every check has passed, so a refusal here is always `not_applied`.
 */

import { asBuffer, NO_BYTES, toLatin1 } from '../../common/bytes/bytes.ts';
import { hashTag, partitionOf } from '../../common/cluster/hash.ts';
import type { PartitionMap } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  BATCH_BYTES_MAX,
  BATCH_DEPENDENT_MAX,
  BATCH_OPERATIONS_MAX,
  CLIENT_ID_BYTES,
  COALESCED_OPERATIONS_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  KEYSPACE_BYTES_MAX,
  PARTITIONS_MAX,
  SALT_COPIES_MAX,
  SUBSCRIPTION_RANGES_MAX,
} from '../../common/limits.ts';
import {
  type AckName,
  batchBytes,
  dependsOnValue,
  isDeduplicatedOperation,
  RECORD_HEADER_BYTES_MAX,
  type Request,
  type SessionMark,
} from '../../wire/protocol/index.ts';
import {
  checkItem,
  checkKey,
  checkKeyCommand,
  checkKeyspace,
  INVALID_DELTA_MESSAGE,
  invalidArgument,
  isNonNegativeInteger,
  isValidDelta,
} from './validation-fields.ts';
import {
  checkClusterSnapshot,
  checkReadPartitions,
  checkReadSet,
  checkTransact,
  isTrackable,
} from './validation-transactions.ts';

const ACK_NAMES: ReadonlySet<AckName> = new Set(['ACK_LEADER', 'ACK_QUORUM', 'ACK_ALL', 'ACK_DEFAULT']);

/** Runs all checks of a request that need no state. Returns the error, or null if the request is valid. */
export function checkRequest(request: Request, valueBytesMax: number): RingkeepError | null {
  const { key, keyspace, operation } = request;
  if (operation === undefined) return invalidArgument('the request has no operation');
  if (!isNonNegativeInteger(request.id)) return invalidArgument('id out of range');
  if (request.tracked && !isTrackable(request))
    return invalidArgument('only linearizable gets and scans of one keyspace can be tracked');
  if (operation === 'scan' || operation === 'watch') return checkRange(request);
  if (operation === 'validate' || operation === 'reserve') return checkReadSet(request);
  if (operation === 'snapshot') return checkClusterSnapshot(request);
  const problem = checkKey(key) ?? checkKeyspace(keyspace);
  if (problem !== null) return problem;
  if (operation === 'get') return checkGet(request.get, request.saltIn);
  if (request.saltIn && !isSubCounterIncrement(request))
    return invalidArgument(
      'a key copy accepts only gets, and a sub-counter only increments without a result',
    );
  if (operation === 'gets') return checkGets(request);
  if (operation === 'salt') return checkSalt(request);
  return checkWrite(request, valueBytesMax);
}

function checkGet(get: Request['get'], saltIn = 0): RingkeepError | null {
  if (!get) return invalidArgument('the get request has no operation');
  if (saltIn && get.level !== 'READ_LINEARIZABLE')
    return invalidArgument('key copies must be read at READ_LINEARIZABLE');
  const isValidMark = ({ index, epoch }: SessionMark): boolean =>
    isNonNegativeInteger(index) && isNonNegativeInteger(epoch);
  if (
    isNonNegativeInteger(get.sessionIndex) &&
    isNonNegativeInteger(get.maxStalenessMs) &&
    get.early.every(isValidMark)
  )
    return null;
  return invalidArgument('the get request has an invalid numeric field');
}

function checkGets({ gets }: Request): RingkeepError | null {
  if (!gets?.keys.length || gets.keys.length > COALESCED_OPERATIONS_MAX)
    return invalidArgument(`a coalesced request must have 1 to ${COALESCED_OPERATIONS_MAX} gets`);
  for (const key of gets.keys) {
    const problem = checkKey(key);
    if (problem !== null) return problem;
  }
  return gets.get ? checkGet(gets.get) : null;
}

function checkSalt({ salt }: Request): RingkeepError | null {
  if (!salt || salt.copies > SALT_COPIES_MAX)
    return invalidArgument(`a key has at most ${SALT_COPIES_MAX} copies, or sub-counters`);
  return isValidDelta(salt.delta ?? 0) ? null : invalidArgument(INVALID_DELTA_MESSAGE);
}

/**
 * Returns true if the request is an increment that a sub-counter of a salted counter accepts: one that does
 * not ask for the new value, and has no time to live and no idempotency key.
 */
function isSubCounterIncrement({ operation, increment, saltSet = 0, idempotencyKey }: Request): boolean {
  const isBareIncrement = operation === 'increment' && increment?.unread === true && increment.ttlMs === 0;
  return (
    isBareIncrement && Number.isSafeInteger(saltSet) && saltSet > 0 && (idempotencyKey?.length ?? 0) === 0
  );
}

function checkKeyspaceListing(scan: NonNullable<Request['scan']>): RingkeepError | null {
  const { allKeyspaces, reverse, view, viewUse = 'VIEW_NONE', readable } = scan;
  if (!allKeyspaces || reverse || view || viewUse !== 'VIEW_NONE')
    return invalidArgument(
      'a keyspace listing needs all_keyspaces, and allows neither reverse nor a read view',
    );
  return readable?.names.map(checkKeyspace).find((problem) => problem !== null) ?? null;
}

function checkRange({ scan, watch, keyspace }: Request): RingkeepError | null {
  const range = scan ?? watch;
  if (!range) return invalidArgument('the scan or watch request has no operation');
  const problem = checkKeyspace(keyspace);
  if (problem !== null) return problem;
  const { from = NO_BYTES, to = NO_BYTES } = range;
  const isTooLong = Math.max(from.length, to.length) > KEY_BYTES_MAX + 1;
  const cursorBytesMax =
    KEY_BYTES_MAX + KEYSPACE_BYTES_MAX + 2 + (scan?.records ? RECORD_HEADER_BYTES_MAX : 0);
  if (isTooLong || (scan?.cursor.length ?? 0) > cursorBytesMax)
    return invalidArgument('a range bound or cursor exceeds the maximum key length');
  if (range.allKeyspaces && from.length + to.length > 0)
    return invalidArgument('a key range cannot be combined with all keyspaces');
  if (
    scan?.backup &&
    (scan.reverse ||
      scan.keyspacesOnly ||
      scan.view ||
      scan.viewUse === 'VIEW_OPEN' ||
      scan.content === 'SCAN_COUNT')
  )
    return invalidArgument('a page for a backup cannot be reversed, counted, or read in a read view');
  if (range.records && !(range.allKeyspaces && (scan ? scan.backup : watch!.archive)))
    return invalidArgument('idempotency records can be read only like a backup, and for all keyspaces');
  if (scan?.keyspacesOnly) return checkKeyspaceListing(scan);
  if (watch && !isNonNegativeInteger(watch.after))
    return invalidArgument('the log index after which a watch starts must be a non-negative integer');
  return watch?.subscription ? checkSubscription(watch) : null;
}

/** The length of a subscription's id, including what a guard has put before it. */
const SUBSCRIPTION_ID_LENGTH_MAX = 128;

function checkSubscription({
  subscription,
  now,
  archive,
}: NonNullable<Request['watch']>): RingkeepError | null {
  const { ranges, id = '', sequence = 0, base = 0, logs = [] } = subscription!;
  if (archive || (now && id !== ''))
    return invalidArgument('a subscription cannot be combined with `archive`, nor its poll with `now`');
  // The rights of a caller are checked by its ranges, so only a poll that continues a subscription may have none.
  const rangesMin = id !== '' && base > 0 ? 0 : 1;
  if (ranges.length < rangesMin || ranges.length > SUBSCRIPTION_RANGES_MAX)
    return invalidArgument(`this subscription must have ${rangesMin} to ${SUBSCRIPTION_RANGES_MAX} ranges`);
  if (id.length > SUBSCRIPTION_ID_LENGTH_MAX)
    return invalidArgument(`the id of a subscription exceeds ${SUBSCRIPTION_ID_LENGTH_MAX} characters`);
  if (new Set(logs.map(({ partition }) => partition)).size < logs.length)
    return invalidArgument('a subscription names a partition twice');
  const numbers = [sequence, base, ...logs.flatMap(({ index, joinedFrom }) => [index, joinedFrom])];
  if (!numbers.every(isNonNegativeInteger))
    return invalidArgument('the numbers and log indexes of a subscription must be non-negative integers');
  for (const { keyspace, from, to, onlyIn = 0 } of ranges) {
    if (Math.max(from.length, to.length) > KEY_BYTES_MAX + 1)
      return invalidArgument('a range bound exceeds the maximum key length');
    if (onlyIn > PARTITIONS_MAX) return invalidArgument('a range names a partition that cannot exist');
    const problem = checkKeyspace(keyspace);
    if (problem !== null) return problem;
  }
  return null;
}

/**
 * Returns true if the request is recorded in the partition's dedup table. Reads and safely repeatable
 * requests are not.
 */
function isDeduplicated({ operation }: Request): boolean {
  return isDeduplicatedOperation(operation);
}

/** Checks the client id of a deduplicated request. Returns the error, or null if the id is valid. */
export function checkClient(request: Request, client: Uint8Array): RingkeepError | null {
  if (!isDeduplicated(request) || client.length === CLIENT_ID_BYTES) return null;
  return invalidArgument(`a write needs a client id of ${CLIENT_ID_BYTES} bytes`);
}

function checkWrite(request: Request, valueBytesMax: number): RingkeepError | null {
  const { sequence, lowWater, sessionTime } = request;
  if (!ACK_NAMES.has(request.ack)) return invalidArgument('unknown acknowledgement level');
  if (!Number.isSafeInteger(sequence) || sequence < 1)
    return invalidArgument('the sequence number must be an integer of at least 1');
  if (!isNonNegativeInteger(lowWater) || lowWater > sequence)
    return invalidArgument('the low-water mark is above the sequence');
  if (!isNonNegativeInteger(sessionTime)) return invalidArgument('invalid session time');
  if ((request.idempotencyKey?.length ?? 0) > IDEMPOTENCY_KEY_BYTES_MAX) {
    const text = `an idempotency key has at most ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`;
    return invalidArgument(text);
  }
  if (request.operation === 'transact') return checkTransact(request, valueBytesMax);
  return request.operation === 'batch'
    ? checkBatch(request, valueBytesMax)
    : checkKeyCommand(request, valueBytesMax);
}

function checkBatch(
  { key, condition, batch, idempotencyKey }: Request,
  valueBytesMax: number,
): RingkeepError | null {
  const items = batch?.items ?? [];
  if (condition && condition.kind !== 'CONDITION_NONE') {
    return invalidArgument('a batch cannot have a condition: set conditions on its operations');
  }
  if (items.length === 0) return invalidArgument('the batch has no operations');
  const bytes = batchBytes(items);
  if (items.length > BATCH_OPERATIONS_MAX || bytes > BATCH_BYTES_MAX) {
    const limits = `at most ${BATCH_OPERATIONS_MAX} operations and ${BATCH_BYTES_MAX} bytes`;
    return new RingkeepError('BATCH_TOO_LARGE', `a batch has ${limits}, not ${items.length} and ${bytes}`);
  }
  const dependentCount = items.filter(dependsOnValue).length;
  if (dependentCount > BATCH_DEPENDENT_MAX) {
    const text =
      `at most ${BATCH_DEPENDENT_MAX} operations of a batch may depend on values, ` + `not ${dependentCount}`;
    return new RingkeepError('BATCH_TOO_LARGE', text);
  }
  if (batch?.run && (items.length > COALESCED_OPERATIONS_MAX || items.some(({ check }) => check)))
    return invalidArgument(
      `a coalesced request may have up to ${COALESCED_OPERATIONS_MAX} puts, deletes and increments`,
    );
  if (batch?.run && dependentCount > 0 && idempotencyKey?.length)
    return invalidArgument(
      'a coalesced request with conditions or increments cannot have an idempotency key',
    );
  const tag = asBuffer(hashTag(key));
  const names = new Set<string>();
  for (const item of items) {
    if (item.operation === undefined) return invalidArgument('the batch contains an empty operation');
    const problem = checkKey(item.key) ?? checkItem(item, valueBytesMax);
    if (problem !== null) return problem;
    if (!batch?.run && !tag.equals(hashTag(item.key))) {
      const text =
        'all keys of a batch must have the same hash tag: include the same {tag} in each key, or call Transact';
      return new RingkeepError('CROSS_PARTITION', text);
    }
    names.add(toLatin1(item.key));
  }
  if (names.size < items.length) return invalidArgument('the batch contains the same key twice');
  return null;
}

/** Checks that the keys of a request lie in the partitions in which they must. `home` and `modulus` are its own. */
export function checkPartitions(
  request: Request,
  home: number,
  modulus: number,
  map: PartitionMap,
): RingkeepError | null {
  const { batch, gets } = request;
  const isElsewhere = (key: Uint8Array): boolean => partitionOf(key, modulus) !== home;
  if (gets?.keys.some(isElsewhere) || (batch?.run && batch.items.some(({ key }) => isElsewhere(key))))
    return new RingkeepError('CROSS_PARTITION', 'all keys of a coalesced request must be in one partition');
  return checkReadPartitions(request, home, modulus, map);
}
