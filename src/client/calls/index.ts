/** What callers give and get: options, keys, values, sessions and results, and the spec of an operation that is made of them. Sends nothing. */
export {
  type BatchConditions,
  type BatchItemResult,
  type BatchOperation,
  type BatchReceipt,
  batchSpec,
  runSpec,
} from './batch.ts';
export {
  CODEC_TAGS,
  type CodecName,
  decodedOrBytes,
  decodeValue,
  detached,
  encodeKey,
  encodeValue,
  isCodecName,
  JsonText,
  type Key,
  tokenParts,
} from './codec.ts';
export { type Fence, lockKeys } from './fence.ts';
export { invalid, isIntegerIn } from './invalid.ts';
export { type Answered, type OperationSpec, type ResultOf, unexpected } from './operation-spec.ts';
export {
  ACKS,
  type Ack,
  type AddOptions,
  type CallOptions,
  type ConditionalOptions,
  type FencedOptions,
  type IdempotentOptions,
  type IncrementOptions,
  type LeaseOptions,
  type LivingOptions,
  levelNamed,
  NO_OPTIONS,
  OPTION_NAMES,
  type PutOptions,
  READS,
  type ReadLevel,
  type ReadOptions,
  type TouchOptions,
  type WriteOptions,
} from './options.ts';
export * from './results.ts';
export { Session } from './session.ts';
export {
  ackName,
  asEntry,
  asStored,
  asValue,
  type CallDefaults,
  checkAck,
  checkDelta,
  checkKeyspaceName,
  checkNames,
  checkNumber,
  checkSignal,
  checkTtl,
  createSpec,
  decodeEntry,
  getSpec,
  putSpec,
  refuseLeaderAck,
  timeoutOf,
  writeSpec,
} from './specs.ts';
