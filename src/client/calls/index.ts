/**
 * Defines the inputs and outputs of client calls (options, keys, values, sessions and results) and builds
 * operation specs from them. This module sends no requests.
 */
export {
  type BatchConditions,
  type BatchItemResult,
  type BatchOperation,
  type BatchReceipt,
  batchResults,
  batchSpec,
  coalescedSpec,
  encodeItem,
  isProbeReply,
} from './batch.ts';
export { BulkError, type BulkResult, checkResults, type PutResult, type PutSuccess } from './bulk-error.ts';
export {
  CODEC_TAGS,
  type CodecName,
  checkRewritable,
  decodeOrBytes,
  decodeRounded,
  decodeValue,
  EncodedValue,
  encodeKey,
  encodeValue,
  isCodecName,
  JsonText,
  type Key,
  mayKeepBytes,
} from './codec.ts';
export { checkOneKey, refuseOptions } from './extra-arguments.ts';
export { type Fence, lockChecks, lockKeys } from './fence.ts';
export { formatValue } from './format-value.ts';
export { copyOptions, pickOptions } from './given-options.ts';
export {
  builtInClassOf,
  checkOptionsObject,
  extraArgument,
  hasOnlyProperties,
  invalid,
  isIntegerIn,
  isRecord,
} from './invalid.ts';
export { endOfToken, itemsAfter } from './msgpack-tokens.ts';
export {
  type AnsweredOperation,
  type OperationSpec,
  type ResultOf,
  type TransactionalFields,
  throwUnexpectedReply,
} from './operation-spec.ts';
export {
  ACKS,
  type Ack,
  type AddOptions,
  type CallOptions,
  type ConditionalOptions,
  type ExpiryOptions,
  type FencedOptions,
  type IdempotentOptions,
  type IncrementOptions,
  type LeaseOptions,
  type LivingOptions,
  levelFromWireName,
  NO_OPTIONS,
  OPTION_NAMES,
  type PutOptions,
  READS,
  type ReadLevel,
  type ReadOptions,
  type TouchOptions,
  type WithDefaults,
  type WriteOptions,
} from './options.ts';
export type { PlainRecord } from './plain-record.ts';
export {
  detachSpec,
  PlainSpec,
  specOfDelete,
  specOfEncodedPut,
  specOfGet,
  specOfPut,
} from './plain-specs.ts';
export { warnProcessOnce } from './process-warnings.ts';
export { isObjectPrototype } from './realms.ts';
export * from './results.ts';
export { Session } from './session.ts';
export { allowManyListeners, checkSignal } from './signals.ts';
export {
  ackName,
  asEntry,
  asStored,
  asStoredEvenIfExpired,
  asValue,
  type CallDefaults,
  callSpec,
  checkAck,
  checkDelta,
  checkIdempotencyKey,
  checkKeyspaceName,
  checkNumber,
  checkOptionNames,
  checkSession,
  checkSize,
  createSpec,
  decodeEntry,
  getSpec,
  putSpec,
  refuseLeaderAck,
  timeoutOf,
  writeSpec,
} from './specs.ts';
export { decodeToken, encodeToken } from './tokens.ts';
export { checkCondition, checkFence, checkFlag, checkTtl, pickExpiry, ttlOf } from './write-options.ts';
