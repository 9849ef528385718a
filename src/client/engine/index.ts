/**
 * The client engine sends operations to the cluster and drives them to completion. It handles routing,
 * deduplication, retries and deadlines. Start reading at runner.ts.
 */
export { AbortListeners } from './abort-listeners.ts';
export { type AdmissionOptions, overloadedError } from './admission.ts';
export { BoundAbortController, bindContext, runDetached } from './async-context.ts';
export { CallTimer } from './call-timer.ts';
export {
  CIRCUIT_BREAKER_DEFAULTS,
  type CircuitBreakerOptions,
  type CircuitChange,
  type CircuitState,
} from './circuits.ts';
export { ClusterInfo } from './cluster-view.ts';
export type { Transport } from './dialer.ts';
export { appendCallers, keepOrigin, nameCall, nameTransaction } from './error-origin.ts';
export { type CircuitEvent, type ClientEvents, type ClientLogger, ClientReporter } from './events.ts';
export {
  checkOutsideFunction,
  enclosingQueuedCall,
  enclosingRefusal,
  type FunctionKind,
  FunctionRun,
  isInsideFunction,
  noteCall,
  type QueuedCall,
} from './function-scope.ts';
export { type Linked, LinkedList } from './linked-list.ts';
export { Operation } from './operation.ts';
export type { OperationPriority, Priority } from './priority.ts';
export { copyError } from './retry-decision.ts';
export { isPermanentDataLoss, RETRY_DEFAULTS, type RetryOptions, retryClass } from './retry-policy.ts';
export { OperationRunner, type Recorder } from './runner.ts';
export {
  type AttemptTrace,
  type Instrumentation,
  type OperationSpan,
  type OperationTrace,
  type RetryTrace,
  setInstrumentation,
} from './tracing.ts';
export { type WarningSource, warnOnce } from './warnings.ts';
