/**
 * Checks that a client's request is well formed. open-requests.ts enforces the limits
 * on the number and size of open requests.
 * Nothing is applied before every check has passed, so a refusal here is always `not_applied`.
 */

import { asBuffer, bytesEqual, NO_BYTES, toLatin1 } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { hashTag, partitionOf } from '../../common/hash.ts';
import {
  BATCH_BYTES_MAX,
  BATCH_DEPENDENT_MAX,
  BATCH_OPERATIONS_MAX,
  CLIENT_ID_BYTES,
  COALESCED_OPERATIONS_MAX,
  CODEC_TAG_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  KEY_BYTES_MIN,
  KEYSPACE_BYTES_MAX,
  RESERVATION_ID_LENGTH_MAX,
  RESERVATION_MS_MAX,
  SALT_COPIES_MAX,
  SNAPSHOT_HOLD_MS_MAX,
  TTL_MS_MAX,
} from '../../common/limits.ts';
import { CODEC_COUNTER, isInt64, parseCounter } from '../../common/text.ts';
import {
  type AckName,
  type BatchItem,
  batchBytes,
  checkTransactionSize,
  dependsOnValue,
  isDeduplicatedOperation,
  partitionOfRead,
  type Request,
  type SessionMark,
  type TransactionRead,
} from '../../wire/protocol/index.ts';
import type { KeyOperation } from './replication/index.ts';
import { userKey } from './state/index.ts';

const ACK_NAMES: ReadonlySet<AckName> = new Set(['ACK_LEADER', 'ACK_QUORUM', 'ACK_ALL', 'ACK_DEFAULT']);

function invalidArgument(message: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', message);
}

/** Runs all checks of a request that need no state. Returns the error, or null if the request is valid. */
export function checkRequest(request: Request, valueBytesMax: number): RingkeepError | null {
  const { key, keyspace, operation } = request;
  if (operation === undefined) return invalidArgument('the request has no operation');
  if (!isNonNegativeInteger(request.id)) return invalidArgument('id out of range');
  if (request.tracked && !isTrackable(request))
    return invalidArgument('only linearizable gets and scans of one keyspace can be tracked');
  if (operation === 'scan' || operation === 'watch') return checkRange(request);
  if (operation === 'validate' || operation === 'reserve') return checkReadSet(request);
  if (operation === 'snapshot') return checkSnapshot(request);
  const problem = checkKey(key) ?? checkKeyspace(keyspace);
  if (problem !== null) return problem;
  if (operation === 'get') return checkGet(request);
  if (request.saltIn && !isSubCounterIncrement(request))
    return invalidArgument(
      'a key copy accepts only gets, and a sub-counter only increments without a result',
    );
  if (operation === 'gets') return checkGets(request);
  if (operation === 'salt') return checkSalt(request);
  return checkWrite(request, valueBytesMax);
}

const INVALID_DELTA_MESSAGE = 'the delta is not a 64-bit integer';

function isNonNegativeInteger(number: number): boolean {
  return Number.isSafeInteger(number) && number >= 0;
}

function checkGet({ get, saltIn }: Request): RingkeepError | null {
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
  return null;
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
  const isPlain = operation === 'increment' && increment?.unread === true && increment.ttlMs === 0;
  return isPlain && Number.isSafeInteger(saltSet) && saltSet > 0 && (idempotencyKey?.length ?? 0) === 0;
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
  if (isTooLong || (scan?.cursor.length ?? 0) > KEY_BYTES_MAX + KEYSPACE_BYTES_MAX + 2)
    return invalidArgument('a range bound or cursor exceeds the maximum key length');
  if (range.allKeyspaces && from.length + to.length > 0)
    return invalidArgument('a key range cannot be combined with all keyspaces');
  if (scan?.keyspacesOnly) return checkKeyspaceListing(scan);
  return watch && !isNonNegativeInteger(watch.after)
    ? invalidArgument('the log index after which a watch starts must be a non-negative integer')
    : null;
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

/** Checks a write of a single key, either standalone or as an item of a batch. */
function checkKeyCommand(
  { operation, condition, put, increment, touch }: KeyOperation,
  valueBytesMax: number,
): RingkeepError | null {
  const problem = checkCondition(operation, condition);
  if (problem !== null) return problem;
  if (operation === 'put') {
    if (!put) return invalidArgument('the put request has no operation');
    if (put.value.length > valueBytesMax) {
      return new RingkeepError(
        'VALUE_TOO_LARGE',
        `a value has at most ${valueBytesMax} bytes, not ${put.value.length}`,
      );
    }
    // Codec tag 0 is valid: a client in another language may leave the codec unset, and the value is then
    // read as bytes.
    if (put.codec > CODEC_TAG_MAX) return invalidArgument(`codec tags are 0 to ${CODEC_TAG_MAX}`);
    if (put.codec === CODEC_COUNTER && parseCounter(put.value) === null)
      return invalidArgument('a counter value must be the digits of a 64-bit integer');
  }
  if (operation === 'increment' && !(increment && isValidDelta(increment.delta)))
    return invalidArgument(INVALID_DELTA_MESSAGE);
  if (operation === 'touch' && !touch) return invalidArgument('the touch request has no operation');
  return checkTtl(put?.ttlMs ?? increment?.ttlMs ?? touch?.ttlMs ?? 0);
}

function checkBatch({ key, condition, batch }: Request, valueBytesMax: number): RingkeepError | null {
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
  if (batch?.run && (dependentCount > 0 || items.length > COALESCED_OPERATIONS_MAX))
    return invalidArgument(
      `a coalesced request may have up to ${COALESCED_OPERATIONS_MAX} puts and deletes, without conditions`,
    );
  const tag = asBuffer(hashTag(key));
  const names = new Set<string>();
  for (const item of items) {
    if (item.operation === undefined) return invalidArgument('the batch contains an empty operation');
    const problem = checkKey(item.key) ?? checkItem(item, valueBytesMax);
    if (problem !== null) return problem;
    if (!batch?.run && !tag.equals(hashTag(item.key))) {
      const text = 'all keys of a batch must have the same hash tag: include the same {tag} in each key';
      return new RingkeepError('CROSS_PARTITION', text);
    }
    names.add(toLatin1(item.key));
  }
  if (names.size < items.length) return invalidArgument('the batch contains the same key twice');
  return null;
}

function isTrackable({ get, gets, scan, saltIn }: Request): boolean {
  if (scan) return !scan.allKeyspaces && !scan.view && (scan.viewUse ?? 'VIEW_NONE') === 'VIEW_NONE';
  return !saltIn && (Boolean(gets) || get?.level === 'READ_LINEARIZABLE');
}

function checkTransact(
  { transact, key, keyspace, condition, ack, idempotencyKey }: Request,
  valueBytesMax: number,
): RingkeepError | null {
  const first = transact?.items[0];
  if (!transact || first === undefined) return invalidArgument('the transaction has no operations');
  if (first.keyspace !== keyspace || !bytesEqual(first.key, key))
    return invalidArgument('the key and keyspace of a transaction must be those of its first item');
  if (condition && condition.kind !== 'CONDITION_NONE')
    return invalidArgument('a transaction cannot have a condition: set conditions on its operations');
  if (idempotencyKey?.length)
    return invalidArgument(
      'a transaction cannot have an idempotency key: add a put of a marker key that must be absent',
    );
  if (ack === 'ACK_LEADER')
    return new RingkeepError(
      'CONDITION_UNSUPPORTED',
      'a transaction needs the acknowledgement level quorum or all',
    );
  const { items, reads, reservation } = transact;
  const tooLarge = checkTransactionSize(items, reads) ?? checkReads(reads, reservation);
  if (tooLarge !== null) return tooLarge;
  const names = new Set<string>();
  for (const item of items) {
    if (item.operation === undefined) return invalidArgument('the transaction contains an empty operation');
    const problem = checkKey(item.key) ?? checkKeyspace(item.keyspace) ?? checkItem(item, valueBytesMax);
    if (problem !== null) return problem;
    names.add(toLatin1(userKey(item.keyspace, item.key)));
  }
  return names.size < items.length ? invalidArgument('the transaction contains the same key twice') : null;
}

function checkReads(reads: readonly TransactionRead[], reservation: string): RingkeepError | null {
  if (reservation.length > RESERVATION_ID_LENGTH_MAX)
    return invalidArgument(`the id of a reservation has at most ${RESERVATION_ID_LENGTH_MAX} characters`);
  for (const { keyspace, key, index, isRange, to = NO_BYTES } of reads) {
    if (!isNonNegativeInteger(index))
      return invalidArgument('the log index of a read must be a non-negative integer');
    if (isRange && Math.max(key.length, to.length) > KEY_BYTES_MAX + 1)
      return invalidArgument('a range bound exceeds the maximum key length');
    const problem = checkKeyspace(keyspace) ?? (isRange ? null : checkKey(key));
    if (problem !== null) return problem;
  }
  return null;
}

function checkReadSet({ validate, reserve, saltIn }: Request): RingkeepError | null {
  const operation = validate ?? reserve;
  if (!operation || saltIn) return invalidArgument('the request has no operation, or names a key copy');
  const { reads, reservation } = operation;
  const { writes = [], durationMs = 0 } = reserve ?? {};
  if (
    reserve &&
    (reservation === '' || durationMs > RESERVATION_MS_MAX || writes.some(({ isRange }) => isRange))
  )
    return invalidArgument(
      `a reservation needs an id, lasts at most ${RESERVATION_MS_MAX} ms, and writes no ranges`,
    );
  const asItems = writes.map(({ keyspace, key }) => ({ keyspace, key, operation: 'delete' as const }));
  return checkTransactionSize(asItems, reads) ?? checkReads([...reads, ...writes], reservation);
}

function checkSnapshot({ snapshot, saltIn }: Request): RingkeepError | null {
  if (!snapshot || saltIn) return invalidArgument('the request has no operation, or names a key copy');
  const { step, holdMs = 0, counter, transaction = '' } = snapshot;
  if (holdMs > SNAPSHOT_HOLD_MS_MAX)
    return invalidArgument(`a snapshot pauses commits for at most ${SNAPSHOT_HOLD_MS_MAX} ms`);
  if (transaction.length > RESERVATION_ID_LENGTH_MAX)
    return invalidArgument('the id of the transaction is too long');
  if (step !== 'SNAPSHOT_READ_SUB_COUNTER') return null;
  if (
    !counter?.salts ||
    !isNonNegativeInteger(counter.salts.set ?? 0) ||
    !isValidDelta(counter.salts.delta ?? 0)
  )
    return invalidArgument('the request names no valid set of sub-counters');
  return checkKey(counter.key) ?? checkKeyspace(counter.keyspace);
}

function checkItem(item: BatchItem, valueBytesMax: number): RingkeepError | null {
  if (item.operation !== 'check') return checkKeyCommand(item, valueBytesMax);
  if (item.condition && item.condition.kind !== 'CONDITION_NONE')
    return checkCondition('check', item.condition);
  return invalidArgument('a check requires a condition');
}

function checkKey(key: Uint8Array): RingkeepError | null {
  if (key.length >= KEY_BYTES_MIN && key.length <= KEY_BYTES_MAX) return null;
  const text = `a key has ${KEY_BYTES_MIN} to ${KEY_BYTES_MAX} bytes, not ${key.length}`;
  return new RingkeepError('KEY_TOO_LARGE', text);
}

function checkKeyspace(keyspace: string): RingkeepError | null {
  if (Buffer.byteLength(keyspace) <= KEYSPACE_BYTES_MAX) return null;
  return invalidArgument(`a keyspace name has at most ${KEYSPACE_BYTES_MAX} bytes`);
}

function isValidDelta(delta: number | bigint): boolean {
  return typeof delta === 'bigint' ? isInt64(delta) : Number.isSafeInteger(delta);
}

function checkTtl(ttlMs: number): RingkeepError | null {
  if (isNonNegativeInteger(ttlMs) && ttlMs <= TTL_MS_MAX) return null;
  return invalidArgument(`a time to live has at most ${TTL_MS_MAX} ms`);
}

const CONDITIONAL: ReadonlySet<string> = new Set(['put', 'delete', 'touch', 'check']);

function checkCondition(
  operation: BatchItem['operation'] | Request['operation'],
  condition: Request['condition'],
): RingkeepError | null {
  if (!condition || condition.kind === 'CONDITION_NONE') return null;
  if (!CONDITIONAL.has(operation)) {
    return invalidArgument('only a put, a delete, a touch and a check may have a condition');
  }
  const { kind, version } = condition;
  if (operation === 'touch' && kind === 'CONDITION_ABSENT') {
    return invalidArgument('a touch cannot require the key to be absent');
  }
  if (kind === 'CONDITION_ABSENT' || kind === 'CONDITION_EXISTS') return null;
  if (kind !== 'CONDITION_VERSION') return invalidArgument('unknown condition');
  if (Number.isSafeInteger(version) && version >= 1) return null;
  return invalidArgument('the version in a condition must be an integer of at least 1');
}

/** Checks that the keys of a request lie in the partitions in which they must. `home` is the request's own. */
export function checkPartitions(
  { batch, gets, transact, validate, reserve }: Request,
  home: number,
  partitions: number,
): RingkeepError | null {
  const isElsewhere = (key: Uint8Array): boolean => partitionOf(key, partitions) !== home;
  if (gets?.keys.some(isElsewhere) || (batch?.run && batch.items.some(({ key }) => isElsewhere(key))))
    return new RingkeepError('CROSS_PARTITION', 'all keys of a coalesced request must be in one partition');
  if (transact?.reads.some((read) => partitionOfRead(read, partitions) >= partitions))
    return invalidArgument(`the partition of a range must be below ${partitions}`);
  const reads = reserve ? [...reserve.reads, ...reserve.writes] : validate?.reads;
  if (!reads?.some((read) => partitionOfRead(read, partitions) !== home)) return null;
  return new RingkeepError('CROSS_PARTITION', `all keys and ranges must be in partition ${home}`);
}
