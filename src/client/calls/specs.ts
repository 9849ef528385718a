/**
 * Turns a single-key call into an operation spec: it validates the arguments, encodes the key and value, and
 * selects the function that parses the reply. Batches, scans and other calls reuse the same checks for their
 * specs. To add an option or a condition to a write, start here and in options.ts, and exclude it
 * from the plain calls of plain-specs.ts.
 * INVARIANT: this file sends nothing, so a failed check throws RingkeepError with outcome `not_applied`.
 */

import { createHash } from 'node:crypto';
import { isUint8Array } from 'node:util/types';
import { NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import {
  CLIENT_IDEMPOTENCY_KEY_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEYSPACE_BYTES_MAX,
  REQUEST_TIMEOUT_MS_MAX,
  STALENESS_MS_MAX,
} from '../../common/limits.ts';
import { isInt64 } from '../../common/text/text.ts';
import {
  type AckName,
  type PutOperation,
  type ReadLevelName,
  type Reply,
  visibleValue,
} from '../../wire/protocol/index.ts';
import { type CodecName, decodeValue, encodeKey, type Key } from './codec.ts';
import { withCounter } from './counter-values.ts';
import { toFencedBatch } from './fence.ts';
import { checkOptionsObject, invalid, isIntegerIn } from './invalid.ts';
import {
  type AnsweredOperation,
  type OperationSpec,
  type ResultOf,
  throwUnexpectedReply,
} from './operation-spec.ts';
import {
  ACKS,
  type Ack,
  type CallOptions,
  type ExpiryOptions,
  NO_OPTIONS,
  OPTION_NAMES,
  type PutOptions,
  READS,
  type ReadOptions,
} from './options.ts';
import type { CounterReceipt, Entry, Receipt, StoredEntry } from './results.ts';
import { Session } from './session.ts';
import { checkSignal } from './signals.ts';
import { checkCondition, checkFence, checkFlag, checkTouchCondition, ttlOf } from './write-options.ts';

/** The settings that calls on one keyspace use unless their options override them. */
export interface CallDefaults {
  /** The keyspace's name. Empty for the default keyspace. */
  readonly name: string;
  readonly codec: CodecName;
  /** The default acknowledgement level of writes. Null means that the cluster's default applies. */
  readonly ack: Ack | null;
  readonly requestTimeoutMs: number;
  /** The default session, which records the replies to calls that specify no session. */
  readonly session: Session;
  readonly cluster: { readonly valueBytesMax: number };
}

/**
 * Creates an operation spec with default values in all fields that are not parameters. Callers assign the
 * fields they need directly, because an object spread is ten times slower.
 */
export function createSpec<R>(
  kind: OperationSpec['kind'],
  resultOf: ResultOf<R>,
  keyspace: string,
  key: Uint8Array,
  deadline: number,
): OperationSpec<R> {
  return {
    kind,
    resultOf,
    keyspace,
    key,
    modulus: 0,
    deadline,
    slidingTimeoutMs: 0,
    ack: 'ACK_QUORUM',
    condition: null,
    put: null,
    delta: 0,
    ttlMs: 0,
    unread: false,
    scan: null,
    watch: null,
    batch: null,
    isCoalesced: false,
    idempotencyKey: NO_BYTES,
    salt: null,
    transactional: null,
    level: 'READ_LINEARIZABLE',
    maxStalenessMs: 0,
    session: null,
    signal: null,
  };
}

/** Creates a spec with the options common to all calls: timeout, session and signal. */
export function callSpec<R>(
  defaults: CallDefaults,
  kind: OperationSpec['kind'],
  resultOf: ResultOf<R>,
  key: Uint8Array,
  options: CallOptions,
): OperationSpec<R> {
  const spec = createSpec(
    kind,
    resultOf,
    defaults.name,
    key,
    performance.now() + timeoutOf(defaults, options),
  );
  applyCallOptions(spec, defaults, options);
  return spec;
}

/** Validates the session and the signal of a call, and sets them in its spec, with the kind of its timeout. */
export function applyCallOptions(spec: OperationSpec, defaults: CallDefaults, options: CallOptions): void {
  if (options.timeoutMs === undefined) spec.slidingTimeoutMs = defaults.requestTimeoutMs;
  spec.session = checkSession(options.session, defaults.session);
  spec.signal = checkSignal(options.signal);
}

/** Validates the arguments of a get, and returns the operation spec that the client engine executes. */
export function getSpec<R>(
  defaults: CallDefaults,
  resultOf: ResultOf<R>,
  key: Key,
  options: ReadOptions,
): OperationSpec<R> {
  if (options === NO_OPTIONS) return callSpec(defaults, 'get', resultOf, encodeKey(key), options);
  checkOptionNames('get', options, OPTION_NAMES.get);
  const level = checkRead(options);
  const spec = callSpec(defaults, 'get', resultOf, encodeKey(key), options);
  spec.level = level;
  spec.maxStalenessMs = options.maxStalenessMs ?? 0;
  return spec;
}

/** Returns the operation spec of a put, given the encoded value and its codec tag. */
export function putSpec(
  defaults: CallDefaults,
  key: Key,
  value: Uint8Array,
  codec: number,
  options: PutOptions,
): OperationSpec<Receipt> {
  checkOptionsObject('put', options);
  return writeSpec(defaults, 'put', key, options, { put: checkPut(defaults, value, codec, options) });
}

/** Validates the size and the expiry of an encoded value, and returns its put. */
export function checkPut(
  defaults: CallDefaults,
  value: Uint8Array,
  codec: number,
  options: ExpiryOptions,
): PutOperation {
  const put: PutOperation = { value: checkSize(defaults, value), codec, ttlMs: ttlOf(options) };
  if (checkFlag('keepTtl', options.keepTtl)) put.keepTtl = true;
  return put;
}

/**
 * Validates a single-key write and returns its operation spec. The receipt of an increment includes the
 * counter's new value, unless `fields.unread` is set, as it is for `add`.
 */
export function writeSpec(
  defaults: CallDefaults,
  kind: 'put' | 'delete' | 'increment' | 'touch',
  key: Key,
  options: PutOptions,
  fields: Partial<Pick<OperationSpec, 'put' | 'delta' | 'ttlMs' | 'unread'>> = {},
): OperationSpec<Receipt> {
  if (options !== NO_OPTIONS) checkOptionNames(kind, options, OPTION_NAMES[kind]);
  const condition = kind === 'touch' ? checkTouchCondition(options) : checkCondition(options);
  const ack = checkAck(options.ack, defaults.ack);
  const idempotencyKey = checkIdempotencyKey(options.idempotencyKey);
  const ifFence = checkFence(options);
  const isConditional =
    condition !== null || kind === 'increment' || kind === 'touch' || ifFence !== undefined;
  if (isConditional || fields.put?.keepTtl || idempotencyKey.length > 0) refuseLeaderAck(ack);
  const resultOf = kind === 'increment' && !fields.unread ? asCounter : asReceipt;
  const spec = callSpec(defaults, kind, resultOf, encodeKey(key), options);
  spec.ack = ackName(ack);
  spec.condition = condition;
  spec.idempotencyKey = idempotencyKey;
  spec.put = fields.put ?? null;
  spec.delta = fields.delta ?? 0;
  spec.ttlMs = fields.ttlMs ?? 0;
  spec.unread = fields.unread ?? false;
  return ifFence === undefined ? spec : toFencedBatch(spec, ifFence, asReceipt);
}

// ------------------------------------------------------------ reply parsers

/** Parses the reply to a write into a receipt. */
export function asReceipt(reply: Reply, operation: AnsweredOperation): Receipt {
  const receipt = reply.receipt ?? throwUnexpectedReply(reply, operation);
  const { partition, epoch, durability, duplicate, repeated } = receipt;
  const version = operation.saltSet > 0 ? 0 : receipt.version;
  return { applied: !receipt.conditionFailed, partition, epoch, version, durability, duplicate, repeated };
}

function asCounter(reply: Reply, operation: AnsweredOperation): CounterReceipt {
  const { counter } = reply.receipt ?? throwUnexpectedReply(reply, operation);
  return withCounter(asReceipt(reply, operation), counter);
}

function valueIn(reply: Reply, operation: AnsweredOperation): StoredEntry {
  return visibleValue(reply.value ?? throwUnexpectedReply(reply, operation));
}

/** Parses the reply to a get into the decoded value. */
export function asValue<T>(reply: Reply, operation: AnsweredOperation): T | undefined {
  const { found, codec, value } = valueIn(reply, operation);
  return found ? (decodeValue(codec, value) as T) : undefined;
}

/** Parses the reply to a get into the decoded value with its version. */
export function asEntry<T>(reply: Reply, operation: AnsweredOperation): Entry<T> | undefined {
  return decodeEntry(valueIn(reply, operation), operation.spec.level);
}

/** Parses the reply to a get into the stored entry, without decoding the value. */
export function asStored(reply: Reply, operation: AnsweredOperation): StoredEntry {
  const stored = valueIn(reply, operation);
  return { ...stored, value: ownCopy(stored.value) };
}

/** Works like `asStored`, but keeps a value that a read-only cluster has marked as expired. */
export function asStoredEvenIfExpired(reply: Reply, operation: AnsweredOperation): StoredEntry {
  return asStored({ ...reply, value: reply.value ? { ...reply.value, expired: false } : null }, operation);
}

/** Decodes a stored entry into the result of a get at `level`. Returns undefined if the key is absent. */
export function decodeEntry<T>(stored: StoredEntry, level: ReadLevelName): Entry<T> | undefined {
  const { found, version, epoch, partition, expiresAt } = stored;
  if (!found) return undefined;
  const value = decodeValue(stored.codec, stored.value) as T;
  const stalenessMs = level === 'READ_STALE' ? stored.stalenessMs : null;
  return { value, version, epoch, partition, expiresAt: expiresAt || null, stalenessMs };
}

// ------------------------------------------------------------ argument validation

/** Throws INVALID_ARGUMENT if `options` is not an object or has a property that is not in `names`. */
export function checkOptionNames(callName: string, options: unknown, names: ReadonlySet<string>): void {
  checkOptionsObject(callName, options);
  for (const name in options) {
    if (!names.has(name) && Object.hasOwn(options, name))
      throw invalid(`${callName}: there is no option "${name}"`);
  }
}

/** Returns a number in `[min, max]`, or the fallback if none is given. */
export function checkNumber(
  name: string,
  value: number | undefined,
  fallback: number,
  min: number,
  max: number,
): number {
  if (value === undefined) return fallback;
  if (typeof value !== 'number' || !(value >= min && value <= max)) {
    throw invalid(`${name} must be a number from ${min} to ${max}`);
  }
  return value;
}

/** Returns the validated timeout of a call, in ms. */
export function timeoutOf(defaults: Pick<CallDefaults, 'requestTimeoutMs'>, options: CallOptions): number {
  return checkNumber('timeoutMs', options.timeoutMs, defaults.requestTimeoutMs, 1, REQUEST_TIMEOUT_MS_MAX);
}

/** Checks the name of a keyspace: 1 to KEYSPACE_BYTES_MAX bytes of UTF-8. */
export function checkKeyspaceName(name: unknown): asserts name is string {
  if (typeof name !== 'string') throw invalid('the name of a keyspace must be a string');
  if (!name.isWellFormed()) throw invalid('the name of a keyspace is not well-formed text');
  const length = Buffer.byteLength(name, 'utf8');
  if (length < 1 || length > KEYSPACE_BYTES_MAX) {
    throw invalid(`the name of a keyspace has ${length} bytes; 1 to ${KEYSPACE_BYTES_MAX} are allowed`);
  }
}

/** Returns the acknowledgement level, or the fallback if none is given; null is the cluster's default. */
export function checkAck(ack: Ack | undefined, fallback: Ack | null): Ack | null {
  if (ack === undefined) return fallback;
  if (typeof ack !== 'string' || !Object.hasOwn(ACKS, ack))
    throw invalid('ack must be leader, quorum or all');
  return ack;
}

/** Returns the wire name of an acknowledgement level. Null becomes ACK_DEFAULT, the cluster's default. */
export function ackName(ack: Ack | null): AckName {
  return ack === null ? 'ACK_DEFAULT' : ACKS[ack];
}

/** Validates the options of a read and returns the wire name of its read level. */
function checkRead({ read, maxStalenessMs }: ReadOptions): ReadLevelName {
  if (read !== undefined && (typeof read !== 'string' || !Object.hasOwn(READS, read)))
    throw invalid('read must be linearizable, quorum, session or stale');
  if (maxStalenessMs === undefined) return READS[read ?? 'linearizable'];
  if (read !== 'stale') throw invalid('maxStalenessMs requires read: stale');
  if (isIntegerIn(maxStalenessMs, 1, STALENESS_MS_MAX)) return READS.stale;
  throw invalid(`maxStalenessMs must be a whole number of ms, from 1 to ${STALENESS_MS_MAX}`);
}

/** Returns the session of a call, or the fallback if none is given. */
export function checkSession(session: Session | undefined, fallback: Session): Session {
  if (session === undefined || session instanceof Session) return session ?? fallback;
  throw invalid('session must be an object returned by db.session()');
}

/** Validates an idempotency key and returns its bytes, or an empty array if no key is given. */
export function checkIdempotencyKey(key: string | Uint8Array | undefined): Uint8Array {
  if (key === undefined) return NO_BYTES;
  const isText = typeof key === 'string' && key.isWellFormed();
  if (!isText && !isUint8Array(key)) throw invalid('idempotencyKey must be well-formed text or bytes');
  const bytes = isText ? Buffer.from(key) : ownCopy(key as Uint8Array);
  if (!isIntegerIn(bytes.length, 1, CLIENT_IDEMPOTENCY_KEY_BYTES_MAX))
    throw invalid(
      `idempotencyKey must have 1 to ${CLIENT_IDEMPOTENCY_KEY_BYTES_MAX} bytes, not ${bytes.length}`,
    );
  if (bytes.length <= IDEMPOTENCY_KEY_BYTES_MAX) return bytes;
  // The cluster stores this form, so it must never change.
  return Buffer.from(`sha256:${createHash('sha256').update(bytes).digest('base64url')}`);
}

/** Checks that a counter's delta is a signed 64-bit integer, and returns it. */
export function checkDelta(delta: number | bigint): number | bigint {
  if (typeof delta === 'bigint' ? isInt64(delta) : Number.isSafeInteger(delta)) return delta;
  throw invalid('delta must be a signed 64-bit integer');
}

/** Returns the encoded value, or throws VALUE_TOO_LARGE if it exceeds the cluster's size limit. */
export function checkSize(defaults: CallDefaults, value: Uint8Array): Uint8Array {
  checkValueBytes(defaults, value.length);
  return value;
}

/** Throws VALUE_TOO_LARGE if an encoded value of this length exceeds the cluster's size limit. */
export function checkValueBytes({ cluster: { valueBytesMax } }: CallDefaults, length: number): void {
  if (length <= valueBytesMax) return;
  throw new RingkeepError('VALUE_TOO_LARGE', `the value has ${length} bytes; the limit is ${valueBytesMax}`);
}

/**
 * Throws CONDITION_UNSUPPORTED for `ack: 'leader'`. Called for writes whose result depends on the current
 * value, because that result is only known once the write is committed.
 */
export function refuseLeaderAck(ack: Ack | null): void {
  if (ack !== 'leader') return;
  const text = 'a write whose result depends on the current value requires ack: quorum or ack: all';
  throw new RingkeepError('CONDITION_UNSUPPORTED', text);
}
