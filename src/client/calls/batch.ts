/**
 * Batches as callers write them: checked, encoded, and their receipts. All operations take effect or none; all keys have one hash
 * tag, so that they lie in one partition however many of these there are.
 */

import { RingkeepError } from '../../common/errors.ts';
import { hashTag } from '../../common/hash.ts';
import { BATCH_BYTES_MAX, BATCH_DEPENDENT_MAX, BATCH_OPERATIONS_MAX } from '../../common/limits.ts';
import { keyText } from '../../common/text.ts';
import {
  type BatchItem,
  batchBytes,
  dependsOnValue,
  type Reply,
  type Receipt as WireReceipt,
} from '../../wire/protocol/index.ts';
import { CODEC_TAGS, encodeKey, encodeValue, type Key } from './codec.ts';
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
  checkCondition,
  checkDelta,
  checkIdempotencyKey,
  checkOptionNames,
  checkSize,
  checkTtl,
  refuseLeaderAck,
} from './specs.ts';

/** What one operation of a batch depends on; one condition at most. */
export type BatchConditions = Pick<ConditionalOptions, 'ifAbsent' | 'ifExists' | 'ifVersion'>;

/**
 * One operation of a batch, by its `type`. A `check` writes nothing: the batch depends on its condition. Each `key` is in one operation
 * only, and has the hash tag of all others. A put has a `value` for the codec of the keyspace, an increment a `delta`, 1 unless given.
 * `ttlMs`: the value, or a counter that the increment makes, goes after that time, in ms.
 */
export type BatchOperation<T = unknown> =
  | ({
      readonly type: 'put';
      readonly key: Key;
      readonly value: T;
      readonly ttlMs?: number;
    } & BatchConditions)
  | ({ readonly type: 'delete'; readonly key: Key } & BatchConditions)
  | {
      readonly type: 'increment';
      readonly key: Key;
      readonly delta?: number | bigint;
      readonly ttlMs?: number;
    }
  | ({ readonly type: 'check'; readonly key: Key } & BatchConditions);

/** What became of one operation of a batch. */
export interface BatchItemResult {
  /** Its condition did not hold, so nothing of the batch was written. */
  readonly failed: boolean;
  /** Of what the key holds now, 0 for nothing; if `failed`, of what it held; 0 if only others have failed. */
  readonly version: number;
  /** Of increments: the counter after, rounded if it is beyond 2^53; else, and if nothing was written, null. */
  readonly value: number | null;
  /** The same in all of its 64 bits. */
  readonly exact: bigint | null;
}

/** What a batch returns that ended well. */
export interface BatchReceipt extends Receipt {
  /** One per operation, in their order. */
  readonly results: readonly BatchItemResult[];
}

const FIELD_NAMES: Readonly<Record<BatchItem['operation'], ReadonlySet<string>>> = {
  put: new Set(['type', 'key', 'value', 'ttlMs', ...CONDITION_NAMES]),
  delete: new Set(['type', 'key', ...CONDITION_NAMES]),
  increment: new Set(['type', 'key', 'delta', 'ttlMs']),
  check: new Set(['type', 'key', ...CONDITION_NAMES]),
};

/**
 * Returns the spec of a batch.
 * @throws RingkeepError CROSS_PARTITION, BATCH_TOO_LARGE, or as for the write of one key
 */
export function batchSpec(
  defaults: CallDefaults,
  operations: Iterable<BatchOperation>,
  options: FencedOptions = NO_OPTIONS,
): OperationSpec<BatchReceipt> {
  checkOptionNames('batch', options, OPTION_NAMES.batch);
  if (operations === null || typeof operations !== 'object' || !(Symbol.iterator in operations))
    throw invalid('batch takes a list of operations');
  const batch = encodeItems(defaults, operations, options.ifFence);
  const idempotencyKey = checkIdempotencyKey(options.idempotencyKey);
  const ack = checkAck(options.ack, defaults.ack);
  if (idempotencyKey.length > 0 || batch.some(dependsOnValue)) refuseLeaderAck(ack);
  const resultOf = options.ifFence === undefined ? asBatchReceipt : asFencedReceipt;
  const spec = callSpec(defaults, 'batch', resultOf, batch[0]!.key, options);
  return Object.assign(spec, { ack: ackName(ack), batch, idempotencyKey });
}

/** Returns the spec of a run of plain puts: different keys of one partition, whatever their tags. The leader checks them. */
export function coalescedSpec(
  defaults: CallDefaults,
  batch: readonly BatchItem[],
  options: WriteOptions,
): OperationSpec<Receipt> {
  const spec = callSpec(defaults, 'batch', asReceipt, batch[0]!.key, options);
  return Object.assign(spec, { ack: ackName(checkAck(options.ack, defaults.ack)), batch, isCoalesced: true });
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
  for (const operation of operations) add(encodeItem(defaults, operation, items.length));
  const [first] = items;
  if (first === undefined) throw invalid('a batch must have at least one operation');
  if (fence !== undefined) for (const check of fenceChecks(fence, defaults.name, first.key)) add(check);
  checkKeys(items, first.key);
  if (items.filter(dependsOnValue).length > BATCH_DEPENDENT_MAX) {
    const text = `at most ${BATCH_DEPENDENT_MAX} operations of a batch may be increments or have conditions`;
    throw new RingkeepError('BATCH_TOO_LARGE', text);
  }
  return items;
}

function encodeItem(defaults: CallDefaults, operation: BatchOperation, index: number): BatchItem {
  const type: unknown = operation?.type;
  if (typeof type !== 'string' || !Object.hasOwn(FIELD_NAMES, type)) {
    throw invalid(`operation ${index} of the batch: type must be put, delete, increment or check`);
  }
  checkOptionNames(`operation ${index} of the batch`, operation, FIELD_NAMES[operation.type]);
  const key = encodeKey(operation.key);
  if (operation.type === 'increment') {
    const increment = { delta: checkDelta(operation.delta ?? 1), ttlMs: checkTtl(operation.ttlMs) };
    return { key, operation: 'increment', increment };
  }
  const condition = checkCondition(operation);
  if (operation.type === 'put') {
    const value = checkSize(defaults, encodeValue(defaults.codec, operation.value));
    const put = { value, codec: CODEC_TAGS[defaults.codec], ttlMs: checkTtl(operation.ttlMs) };
    return { key, condition, operation: 'put', put };
  }
  if (operation.type === 'delete') return { key, condition, operation: 'delete', delete: {} };
  if (condition === null) throw invalid(`operation ${index} of the batch: a check must have a condition`);
  return { key, condition, operation: 'check', check: {} };
}

function checkKeys(items: readonly BatchItem[], first: Uint8Array): void {
  const tag = keyText(hashTag(first));
  const names = new Set<string>();
  for (const { key } of items) {
    if (keyText(hashTag(key)) !== tag) {
      const text =
        `${keyText(first)} and ${keyText(key)} have different hash tags, so they may lie in different partitions; ` +
        'write the same {tag} into each key of a batch';
      throw new RingkeepError('CROSS_PARTITION', text);
    }
    names.add(keyText(key));
  }
  if (names.size < items.length) throw invalid('a key appears more than once in the batch');
}

/** Reads the answer to a batch. */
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

/** Returns one result per operation; a batch that depends on nothing has none in its receipt. */
function batchResults(items: readonly BatchItem[], receipt: WireReceipt): BatchItemResult[] {
  return items.map(({ operation }, index) => {
    const item = receipt.items[index];
    const version = item?.version ?? (operation === 'delete' ? 0 : receipt.version);
    const hasCounter = operation === 'increment' && !receipt.conditionFailed && item !== undefined;
    const exact = hasCounter ? BigInt(item.counter) : null;
    const value = exact === null ? null : Number(exact);
    return { failed: item?.conditionFailed ?? false, version, value, exact };
  });
}
