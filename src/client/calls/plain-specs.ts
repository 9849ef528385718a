/**
 * Turns the most common calls into specs that hold their key and value in a reused record (plain-record.ts): puts and
 * deletes without a condition, fence or idempotency key, and linearizable gets. The engine sends these records as they
 * are. A call with any other option gets an ordinary spec from specs.ts, whose checks apply in the same order here.
 * INVARIANT: a plain spec shows the same fields as the ordinary spec of its call, until `release`.
 */
import { isUint8Array } from 'node:util/types';
import type { ByteBuffer } from '../../common/bytes/byte-buffer.ts';
import { detached, detachFields, NO_BYTES, ownCopy } from '../../common/bytes/bytes.ts';
import { assert } from '../../common/errors.ts';
import { CODEC_COUNTER } from '../../common/text/text.ts';
import {
  type AckName,
  PLAIN_DELETE,
  PLAIN_GET,
  PLAIN_PUT,
  type PutOperation,
} from '../../wire/protocol/index.ts';
import {
  borrowEncoded,
  byteLengthOf,
  CODEC_TAGS,
  type Content,
  checkKey,
  encodeValue,
  type Key,
} from './codec.ts';
import { isRecord } from './invalid.ts';
import type { OperationSpec, ResultOf } from './operation-spec.ts';
import {
  type ConditionalOptions,
  type ExpiryOptions,
  NO_OPTIONS,
  OPTION_NAMES,
  type PutOptions,
  type ReadOptions,
} from './options.ts';
import { PlainRecord } from './plain-record.ts';
import type { Receipt } from './results.ts';
import type { Session } from './session.ts';
import {
  ackName,
  applyCallOptions,
  asReceipt,
  type CallDefaults,
  checkAck,
  checkOptionNames,
  checkValueBytes,
  createSpec,
  getSpec,
  putSpec,
  timeoutOf,
  writeSpec,
} from './specs.ts';
import { ttlOf } from './write-options.ts';

/**
 * The spec of a plain call. It can be submitted once. Most of its fields are inherited, so a spread does not copy it.
 * Its `resultOf` must keep no part of the reply, whose memory is reused as well.
 */
export class PlainSpec<R = unknown> implements OperationSpec<R> {
  readonly kind: 'put' | 'delete' | 'get';
  readonly resultOf: ResultOf<R>;
  readonly keyspace: string;
  readonly deadline: number;
  slidingTimeoutMs = 0;
  ack: AckName = 'ACK_QUORUM';
  session: Session | null = null;
  signal: AbortSignal | null = null;
  #record: PlainRecord | null;

  declare readonly modulus: 0;
  declare readonly condition: null;
  declare readonly delta: 0;
  declare readonly ttlMs: 0;
  declare readonly unread: false;
  declare readonly scan: null;
  declare readonly watch: null;
  declare readonly batch: null;
  declare readonly isCoalesced: false;
  declare readonly idempotencyKey: Uint8Array;
  declare readonly salt: null;
  declare readonly transactional: null;
  declare readonly level: 'READ_LINEARIZABLE';
  declare readonly maxStalenessMs: 0;

  static {
    // The declared fields have their default values in all plain calls, and so take no memory in each.
    const { key: _key, put: _put, ...defaults } = createSpec('get', asReceipt, '', NO_BYTES, 0);
    Object.assign(PlainSpec.prototype, defaults);
  }

  constructor(
    kind: PlainSpec['kind'],
    resultOf: ResultOf<R>,
    keyspace: string,
    record: PlainRecord,
    deadline: number,
  ) {
    this.kind = kind;
    this.resultOf = resultOf;
    this.keyspace = keyspace;
    this.#record = record;
    this.deadline = deadline;
  }

  get record(): PlainRecord {
    assert(this.#record !== null, 'the record of a call is not used after its release');
    return this.#record;
  }

  /** A new copy of the key. */
  get key(): Uint8Array {
    return this.record.toKey();
  }

  /** The put, with a new copy of its value. */
  get put(): PutOperation | null {
    return this.record.toPut();
  }

  /** Gives the record to later calls. The call must have ended. */
  release(): void {
    this.record.release();
    this.#record = null;
  }
}

/** Makes a spec that has to wait own its bytes. Their content does not change. A plain spec owns its record already. */
export function detachSpec(spec: OperationSpec): void {
  if (spec instanceof PlainSpec) return;
  spec.key = detached(spec.key);
  spec.idempotencyKey = detached(spec.idempotencyKey);
  detachFields([spec.put, spec.batch, spec.scan, spec.transactional]);
}

/** Validates the arguments of a get, and returns its spec. `resultOf` must keep no part of the reply. */
export function specOfGet<R>(
  defaults: CallDefaults,
  resultOf: ResultOf<R>,
  key: Key,
  options: ReadOptions,
): OperationSpec<R> {
  if (options !== NO_OPTIONS) {
    checkOptionNames('get', options, OPTION_NAMES.get);
    const { read = 'linearizable', maxStalenessMs } = options;
    if (read !== 'linearizable' || maxStalenessMs !== undefined)
      return getSpec(defaults, resultOf, key, options);
  }
  const record = PlainRecord.acquire(PLAIN_GET, defaults.name, key, checkKey(key), 0);
  return plainSpec(defaults, 'get', resultOf, record, options);
}

/** Validates the arguments of a delete, and returns its spec. */
export function specOfDelete(
  defaults: CallDefaults,
  key: Key,
  options: ConditionalOptions,
): OperationSpec<Receipt> {
  if (!hasPlainOptions(options)) return writeSpec(defaults, 'delete', key, options);
  const ack = checkWrite(defaults, 'delete', options);
  const record = PlainRecord.acquire(PLAIN_DELETE, defaults.name, key, checkKey(key), 0);
  const spec = plainSpec(defaults, 'delete', asReceipt, record, options);
  spec.ack = ack;
  return spec;
}

/** Validates the arguments of a put, encodes its value with the keyspace's codec, and returns its spec. */
export function specOfPut(
  defaults: CallDefaults,
  key: Key,
  value: unknown,
  options: PutOptions,
): OperationSpec<Receipt> {
  const { codec } = defaults;
  const tag = CODEC_TAGS[codec];
  if (!hasPlainOptions(options)) return putSpec(defaults, key, encodeValue(codec, value), tag, options);
  // In MessagePack, text and bytes only get a header, so they need not pass through the packer's buffer.
  if (codec === 'msgpack' && (typeof value === 'string' ? value.isWellFormed() : isUint8Array(value)))
    return plainPut(defaults, key, value as Content, tag, true, options);
  return plainPut(defaults, key, borrowEncoded(codec, value), tag, false, options);
}

/** Like `specOfPut`, for a value that is already encoded with the codec `tag`. The value is copied. */
export function specOfEncodedPut(
  defaults: CallDefaults,
  key: Key,
  value: Uint8Array,
  tag: number,
  options: PutOptions,
): OperationSpec<Receipt> {
  return tag !== CODEC_COUNTER && hasPlainOptions(options)
    ? plainPut(defaults, key, value, tag, false, options)
    : putSpec(defaults, key, ownCopy(value), tag, options);
}

function plainPut(
  defaults: CallDefaults,
  key: Key,
  content: Content,
  tag: number,
  needsHeader: boolean,
  options: PutOptions,
): OperationSpec<Receipt> {
  const contentBytes = byteLengthOf(content);
  const headerBytes = needsHeader ? packedHeaderBytes(content, contentBytes) : 0;
  checkValueBytes(defaults, headerBytes + contentBytes);
  const ttlMs = ttlOf(options);
  const ack = checkWrite(defaults, 'put', options);
  const record = PlainRecord.acquire(
    PLAIN_PUT,
    defaults.name,
    key,
    checkKey(key),
    headerBytes + contentBytes,
  );
  record.beginValue(tag, ttlMs);
  if (needsHeader) writePackedHeader(record.out, content, contentBytes, headerBytes);
  record.append(content, contentBytes);
  const spec = plainSpec(defaults, 'put', asReceipt, record, options);
  spec.ack = ack;
  return spec;
}

function hasPlainOptions(options: ConditionalOptions & ExpiryOptions): boolean {
  if (options === NO_OPTIONS) return true;
  return (
    isRecord(options) &&
    options.ifAbsent === undefined &&
    options.ifExists === undefined &&
    !('ifVersion' in options) &&
    !('ifFence' in options) &&
    (options.keepTtl === undefined || options.keepTtl === false) &&
    options.idempotencyKey === undefined
  );
}

/** Validates the names of a write's options, and returns its acknowledgement level. */
function checkWrite(defaults: CallDefaults, kind: 'put' | 'delete', options: PutOptions): AckName {
  if (options !== NO_OPTIONS) checkOptionNames(kind, options, OPTION_NAMES[kind]);
  return ackName(checkAck(options.ack, defaults.ack));
}

function plainSpec<R>(
  defaults: CallDefaults,
  kind: PlainSpec['kind'],
  resultOf: ResultOf<R>,
  record: PlainRecord,
  options: ReadOptions,
): PlainSpec<R> {
  const deadline = performance.now() + timeoutOf(defaults, options);
  const spec = new PlainSpec(kind, resultOf, defaults.name, record, deadline);
  applyCallOptions(spec, defaults, options);
  return spec;
}

/*
 * The header of text or bytes in MessagePack is a type, and then the length in big-endian order:
 *
 *   length below   32               2^8       2^16       2^32
 *   text           0xa0 + length    0xd9 u8   0xda u16   0xdb u32
 *   bytes                           0xc4 u8   0xc5 u16   0xc6 u32
 */
function packedHeaderBytes(content: Content, length: number): number {
  if (length < 32 && typeof content === 'string') return 1;
  return length < 0x100 ? 2 : length < 0x1_0000 ? 3 : 5;
}

function writePackedHeader(out: ByteBuffer, content: Content, length: number, headerBytes: number): void {
  const at = out.extend(headerBytes);
  const { bytes } = out;
  const type = (typeof content === 'string' ? 0xd9 : 0xc4) + ((headerBytes - 1) >> 1);
  bytes[at] = headerBytes === 1 ? 0xa0 + length : type;
  for (let back = 1; back < headerBytes; back++) bytes[at + headerBytes - back] = length >>> (8 * (back - 1));
}
