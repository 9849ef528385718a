/**
 * Validates and encodes batches and parses their receipts. A batch is atomic: all of its operations take
 * effect or none does. All of its keys share one hash tag, which puts them in one partition regardless of the
 * partition count.
 */

import { asBuffer, ownCopy } from '../../common/bytes/bytes.ts';
import { hashTag } from '../../common/cluster/hash.ts';
import { RingkeepError } from '../../common/errors.ts';
import { BATCH_BYTES_MAX, BATCH_DEPENDENT_MAX, BATCH_OPERATIONS_MAX } from '../../common/limits.ts';
import { keyText } from '../../common/text/text.ts';
import {
  type BatchItem,
  batchBytes,
  dependsOnValue,
  type Reply,
  type Receipt as WireReceipt,
} from '../../wire/protocol/index.ts';
import { CODEC_TAGS, EncodedValue, encodeKey, encodeValue, type Key } from './codec.ts';
import { withCounter } from './counter-values.ts';
import { FENCE_CHECKS, type Fence, fenceChecks, isFencedOff } from './fence.ts';
import { invalid } from './invalid.ts';
import { type AnsweredOperation, type OperationSpec, throwUnexpectedReply } from './operation-spec.ts';
import {
  CONDITION_NAMES,
  type ConditionalOptions,
  type FencedOptions,
  NO_OPTIONS,
  OPTION_NAMES,
  type WriteOptions,
} from './options.ts';
import type { Receipt } from './results.ts';
import {
  ackName,
  asReceipt,
  type CallDefaults,
  callSpec,
  checkAck,
  checkDelta,
  checkIdempotencyKey,
  checkOptionNames,
  checkPut,
  refuseLeaderAck,
} from './specs.ts';
import { checkCondition, checkFence, ttlOf } from './write-options.ts';

/** The conditions of one batch operation. At most one may be set. */
export type BatchConditions = Pick<ConditionalOptions, 'ifAbsent' | 'ifExists' | 'ifVersion'>;

/**
 * One operation of a batch, distinguished by its `type`. A `check` writes nothing and only makes the batch
 * depend on its condition. Each `key` may appear in only one operation, and all keys must have the same hash
 * tag. A put's `value` is encoded with the keyspace's codec. An increment's `delta` defaults to 1. `ttlMs` is
 * the time to live, in ms, of the value or of a counter that the increment creates. A put with `keepTtl` keeps
 * the expiry of an existing key ({@link ExpiryOptions}).
 */
export type BatchOperation<T = unknown> =
  | ({
      readonly type: 'put';
      readonly key: Key;
      readonly value: T;
      readonly ttlMs?: number;
      /** Keeps the expiry of an existing key. */
      readonly keepTtl?: boolean | undefined;
    } & BatchConditions)
  | ({ readonly type: 'delete'; readonly key: Key } & BatchConditions)
  | {
      readonly type: 'increment';
      readonly key: Key;
      readonly delta?: number | bigint | undefined;
      readonly ttlMs?: number;
    }
  | ({ readonly type: 'check'; readonly key: Key } & BatchConditions);

/** The result of one operation of a batch. */
export interface BatchItemResult {
  /** True if this operation's condition did not hold, in which case the whole batch wrote nothing. */
  readonly failed: boolean;
  /**
   * The key's version after the batch, or 0 if the key is absent. If `failed` is true, this is the version
   * that failed the condition. It is 0 if the batch wrote nothing because the condition of another operation
   * failed.
   */
  readonly version: number;
  /**
   * For an increment, the counter's new value. Null for other operations, and if the batch wrote nothing.
   * Reading it throws if it is beyond 2^53; use `exact` for such counters.
   */
  readonly value: number | null;
  /** The counter's new value with full 64-bit precision. Null whenever `value` is null. */
  readonly exact: bigint | null;
}

/** The result of a batch that completed without an error. */
export interface BatchReceipt extends Receipt {
  /** One result per operation, in the order of the operations. */
  readonly results: readonly BatchItemResult[];
}

const FIELD_NAMES: Readonly<Record<BatchItem['operation'], ReadonlySet<string>>> = {
  put: new Set(['type', 'key', 'value', 'ttlMs', 'keepTtl', ...CONDITION_NAMES]),
  delete: new Set(['type', 'key', ...CONDITION_NAMES]),
  increment: new Set(['type', 'key', 'delta', 'ttlMs']),
  check: new Set(['type', 'key', ...CONDITION_NAMES]),
};

/**
 * Validates and encodes a batch, and returns the operation spec that the client engine executes.
 * @throws RingkeepError CROSS_PARTITION, BATCH_TOO_LARGE, or the same errors as a single-key write
 */
export function batchSpec(
  defaults: CallDefaults,
  operations: Iterable<BatchOperation>,
  options: FencedOptions = NO_OPTIONS,
): OperationSpec<BatchReceipt> {
  checkOptionNames('batch', options, OPTION_NAMES.batch);
  if (operations === null || typeof operations !== 'object' || !(Symbol.iterator in operations))
    throw invalid('batch takes a list of operations');
  const fence = checkFence(options);
  const batch = encodeItems(defaults, operations, fence);
  const idempotencyKey = checkIdempotencyKey(options.idempotencyKey);
  const ack = checkAck(options.ack, defaults.ack);
  if (idempotencyKey.length > 0 || batch.some(dependsOnValue)) refuseLeaderAck(ack);
  const resultOf = fence === undefined ? asBatchReceipt : asFencedReceipt;
  const spec = callSpec(defaults, 'batch', resultOf, batch[0]!.key, options);
  return Object.assign(spec, { ack: ackName(ack), batch, idempotencyKey });
}

/**
 * Returns the operation spec for several independent, unconditional puts that are sent as one coalesced
 * request. The keys must be distinct and in one partition, but may have different hash tags. The partition's
 * leader checks this, not this function. The receipt is not `applied` if the request was refused, and a probe has shown
 * that no earlier attempt took effect.
 */
export function coalescedSpec(
  defaults: CallDefaults,
  batch: readonly BatchItem[],
  options: WriteOptions,
): OperationSpec<Receipt> {
  const spec = callSpec(defaults, 'batch', asCoalescedReceipt, batch[0]!.key, options);
  return Object.assign(spec, { ack: ackName(checkAck(options.ack, defaults.ack)), batch, isCoalesced: true });
}

/**
 * Returns whether the reply to a coalesced write is that of its probe, which alone has the result of exactly one item. The probe has
 * then used up their common sequence number, so the write can never take effect.
 */
export function isProbeReply({ receipt }: Reply): boolean {
  return receipt?.items.length === 1;
}

function asCoalescedReceipt(reply: Reply, operation: AnsweredOperation): Receipt {
  return { ...asReceipt(reply, operation), applied: !isProbeReply(reply) };
}

function encodeItems(
  defaults: CallDefaults,
  operations: Iterable<BatchOperation>,
  fence?: Fence,
): BatchItem[] {
  const items: BatchItem[] = [];
  let bytes = 0;
  const add = (item: BatchItem): void => {
    bytes += batchBytes([item]);
    if (items.push(item) <= BATCH_OPERATIONS_MAX && bytes <= BATCH_BYTES_MAX) return;
    const limits = `${BATCH_OPERATIONS_MAX} operations, and ${BATCH_BYTES_MAX} bytes of keys and values`;
    throw new RingkeepError('BATCH_TOO_LARGE', `a batch may have at most ${limits}`);
  };
  for (const operation of operations)
    add(encodeItem(defaults, operation, `operation ${items.length} of the batch`));
  const [first] = items;
  if (first === undefined) throw invalid('a batch must have at least one operation');
  if (fence !== undefined) for (const check of fenceChecks(fence, defaults.name, first.key)) add(check);
  checkKeys(items, defaults.name, first.key);
  if (items.filter(dependsOnValue).length > BATCH_DEPENDENT_MAX) {
    const text = `at most ${BATCH_DEPENDENT_MAX} operations of a batch may be increments or have conditions or keepTtl`;
    throw new RingkeepError('BATCH_TOO_LARGE', text);
  }
  return items;
}

/** Validates and encodes one operation. `name` is what error messages call it. */
export function encodeItem(defaults: CallDefaults, operation: BatchOperation, name: string): BatchItem {
  const type: unknown = operation?.type;
  if (typeof type !== 'string' || !Object.hasOwn(FIELD_NAMES, type)) {
    throw invalid(`${name}: type must be put, delete, increment or check`);
  }
  checkOptionNames(name, operation, FIELD_NAMES[operation.type]);
  const key = encodeKey(operation.key);
  if (operation.type === 'increment') {
    const { delta = 1 } = operation;
    const increment = { delta: checkDelta(delta), ttlMs: ttlOf(operation) };
    return { key, operation: 'increment', increment };
  }
  const condition = checkCondition(operation);
  if (operation.type === 'put') {
    const { codec, bytes } =
      operation.value instanceof EncodedValue
        ? operation.value
        : { codec: CODEC_TAGS[defaults.codec], bytes: encodeValue(defaults.codec, operation.value) };
    const put = checkPut(defaults, bytes, codec, operation);
    return { key, condition, operation: 'put', put };
  }
  if (operation.type === 'delete') return { key, condition, operation: 'delete', delete: {} };
  if (condition === null) throw invalid(`${name}: a check must have a condition`);
  return { key, condition, operation: 'check', check: {} };
}

function checkKeys(items: readonly BatchItem[], keyspace: string, first: Uint8Array): void {
  const tag = keyText(hashTag(first));
  const names = new Set<string>();
  for (const { key } of items) {
    if (keyText(hashTag(key)) !== tag) {
      const text =
        `the keys of operations 0 and ${items.findIndex((item) => item.key === key)} have different hash tags, so they may be in different partitions; ` +
        'use the same {tag} in every key of a batch, or use a transaction: `transact` in the SDK, ' +
        '`ringkeep batch --transaction`, or POST /v1/transaction';
      throw new RingkeepError('CROSS_PARTITION', text, 'not_applied', {
        keyspace,
        key: ownCopy(asBuffer(key)),
      });
    }
    names.add(keyText(key));
  }
  if (names.size < items.length) throw invalid('a key appears more than once in the batch');
}

/** Parses the reply to a batch into a receipt with per-operation results. */
export function asBatchReceipt(reply: Reply, operation: AnsweredOperation): BatchReceipt {
  const items = operation.spec.batch!;
  const receipt = reply.receipt;
  if (!receipt || (receipt.items.length > 0 && receipt.items.length !== items.length))
    throwUnexpectedReply(reply, operation);
  return { ...asReceipt(reply, operation), results: batchResults(items, receipt) };
}

function asFencedReceipt(reply: Reply, operation: AnsweredOperation): BatchReceipt {
  const { results, ...receipt } = asBatchReceipt(reply, operation);
  return { ...receipt, fenced: isFencedOff(reply, operation), results: results.slice(0, -FENCE_CHECKS) };
}

/**
 * Returns one result per operation. The wire receipt of a batch without conditions or increments has no
 * items, so its results are derived from the batch's version.
 */
export function batchResults(items: readonly BatchItem[], receipt: WireReceipt): BatchItemResult[] {
  return items.map(({ operation }, index) => {
    const item = receipt.items[index];
    const version = item?.version ?? (operation === 'delete' ? 0 : receipt.version);
    const hasCounter = operation === 'increment' && !receipt.conditionFailed && item !== undefined;
    const failed = item?.conditionFailed ?? false;
    return hasCounter
      ? withCounter({ failed, version }, item.counter)
      : { failed, version, value: null, exact: null };
  });
}
