/**
 * From the calls on a keyspace to what the engine is given: arguments checked, keys and values encoded. It sends nothing. Everything
 * here throws RingkeepError with outcome `not_applied`.
 */

import { NO_BYTES } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Condition, dependsOnValue } from '../../wire/protocol/index.ts';
import { type BatchOperation, batchItems } from './batch.ts';
import { CODEC_TAGS, encodeValue } from './codec.ts';
import { fenceChecks, fencedWrite } from './fence.ts';
import type { Key, KeyspaceContext } from '../features/context.ts';
import { DEFAULT_READ, NO_WRITE, type OperationSpec, type Shape } from '../engine/operation.ts';
import {
  type Ack,
  ackName,
  CONDITIONAL_NAMES,
  checkAck,
  checkCondition,
  checkIdempotencyKey,
  checkNames,
  checkRead,
  checkSession,
  checkSignal,
  checkTimeout,
  checkTtl,
  encodeKey,
  FENCED_NAMES,
  type FencedOptions,
  INCREMENT_NAMES,
  PUT_NAMES,
  type PutOptions,
  READ_NAMES,
  type ReadOptions,
  TOUCH_NAMES,
  type WriteOptions,
} from './options.ts';

/** What a call has that names no options. */
export const NO_OPTIONS: WriteOptions = {};

const OPTION_NAMES = {
  put: PUT_NAMES,
  delete: CONDITIONAL_NAMES,
  increment: INCREMENT_NAMES,
  touch: TOUCH_NAMES,
} as const;

/** Builds the operations of one keyspace. */
export class Specs<T> {
  readonly #context: KeyspaceContext;

  constructor(context: KeyspaceContext) {
    this.#context = context;
  }

  /** A put of a value by the keyspace's codec. */
  put(key: Key, value: T, options: PutOptions): OperationSpec {
    const { codec } = this.#context;
    return this.encoded(key, encodeValue(codec, value), CODEC_TAGS[codec], options);
  }

  /** A batch. */
  batch(operations: Iterable<BatchOperation<T>>, options: FencedOptions): OperationSpec {
    checkNames('batch', options, FENCED_NAMES);
    if (operations === null || typeof operations !== 'object' || !(Symbol.iterator in operations)) {
      throw new RingkeepError('INVALID_ARGUMENT', 'batch takes a list of operations');
    }
    const { codec } = this.#context;
    const encode = (value: T) => ({
      value: this.#sized(encodeValue(codec, value)),
      codec: CODEC_TAGS[codec],
    });
    const { ifFence } = options;
    const { name } = this.#context;
    const checksOf = (key: Uint8Array) => (ifFence === undefined ? [] : fenceChecks(ifFence, name, key));
    const batch = batchItems(operations, encode, checksOf);
    const idempotencyKey = checkIdempotencyKey(options.idempotencyKey);
    const ack = checkAck(options.ack, this.#context.ack);
    if (idempotencyKey.length > 0 || batch.some(dependsOnValue)) this.refuseEarly(ack);
    return {
      kind: 'batch',
      shape: 'batch',
      keyspace: name,
      key: batch[0]!.key,
      deadline: this.deadline(options),
      patienceMs: this.#patienceMs(options),
      ...NO_WRITE,
      ack: ackName(ack),
      batch,
      isFenced: ifFence !== undefined,
      idempotencyKey,
      scan: null,
      watch: null,
      ...DEFAULT_READ,
      session: checkSession(options.session, this.#context.session),
      signal: checkSignal(options.signal),
    };
  }

  /** Returns the bytes of a value unless they are too many. */
  #sized(value: Uint8Array): Uint8Array {
    const { valueBytesMax } = this.#context.engine.cluster;
    if (value.length <= valueBytesMax) return value;
    const text = `the value has ${value.length} bytes; at most ${valueBytesMax}`;
    throw new RingkeepError('VALUE_TOO_LARGE', text);
  }

  /** A put of bytes under the tag of their codec. */
  encoded(key: Key, bytes: Uint8Array, codec: number, options: PutOptions): OperationSpec {
    const value = this.#sized(bytes);
    const put = { value, codec, ttlMs: checkTtl(options.ttlMs) };
    return this.write('put', 'receipt', key, options, { put });
  }

  /** A write of one key. */
  write(
    kind: 'put' | 'delete' | 'increment' | 'touch',
    shape: Shape,
    key: Key,
    options: PutOptions,
    what: Partial<Pick<OperationSpec, 'put' | 'delta' | 'ttlMs' | 'unread'>>,
  ): OperationSpec {
    let condition: Condition | null = null;
    if (options !== NO_OPTIONS) {
      checkNames(kind, options, OPTION_NAMES[kind]);
      condition = checkCondition(options);
    }
    const { name } = this.#context;
    const ack = checkAck(options.ack, this.#context.ack);
    const idempotencyKey = checkIdempotencyKey(options.idempotencyKey);
    const { ifFence } = options;
    const depends = condition !== null || kind === 'increment' || kind === 'touch' || ifFence !== undefined;
    if (depends || idempotencyKey.length > 0) this.refuseEarly(ack);
    const spec: OperationSpec = {
      kind,
      shape,
      keyspace: name,
      key: encodeKey(key),
      deadline: this.deadline(options),
      patienceMs: this.#patienceMs(options),
      ack: ackName(ack),
      condition,
      put: what.put ?? null,
      delta: what.delta ?? 0,
      ttlMs: what.ttlMs ?? 0,
      unread: what.unread ?? false,
      batch: null,
      isFenced: false,
      idempotencyKey,
      copies: 0,
      counter: false,
      scan: null,
      watch: null,
      level: DEFAULT_READ.level,
      maxStalenessMs: DEFAULT_READ.maxStalenessMs,
      session: checkSession(options.session, this.#context.session),
      signal: checkSignal(options.signal),
    };
    return ifFence === undefined ? spec : fencedWrite(spec, ifFence);
  }

  /** Refuses an acknowledgement by the leader alone: the result of a write that is not blind is known when it is committed. */
  refuseEarly(ack: Ack | null): void {
    if (ack !== 'leader') return;
    const text =
      'a write that depends on what is there is acknowledged at quorum or all, when its result is known';
    throw new RingkeepError('CONDITION_UNSUPPORTED', text);
  }

  /** A get. */
  read(key: Key, shape: Shape, options: ReadOptions): OperationSpec {
    let read: Pick<OperationSpec, 'level' | 'maxStalenessMs'> = DEFAULT_READ;
    if (options !== NO_OPTIONS) {
      checkNames('get', options, READ_NAMES);
      read = checkRead(options);
    }
    // One plain literal, here and for writes: a spread costs ten times as much.
    return {
      kind: 'get',
      shape,
      keyspace: this.#context.name,
      key: encodeKey(key),
      deadline: this.deadline(options),
      patienceMs: this.#patienceMs(options),
      ack: 'ACK_QUORUM',
      condition: null,
      put: null,
      delta: 0,
      ttlMs: 0,
      unread: false,
      batch: null,
      isFenced: false,
      idempotencyKey: NO_BYTES,
      copies: 0,
      counter: false,
      scan: null,
      watch: null,
      level: read.level,
      maxStalenessMs: read.maxStalenessMs,
      session: checkSession(options.session, this.#context.session),
      signal: checkSignal(options.signal),
    };
  }

  /** When a call ends, on the monotonic clock, ms. */
  deadline(options: ReadOptions): number {
    return performance.now() + checkTimeout('timeoutMs', options.timeoutMs, this.#context.requestTimeoutMs);
  }

  #patienceMs({ timeoutMs }: ReadOptions): number {
    return timeoutMs === undefined ? this.#context.requestTimeoutMs : 0;
  }
}
