/**
 * The OpenTelemetry instrumentation of the SDK, imported from `'ringkeep/opentelemetry'`. Call
 * {@link instrument} once, and every operation of every client in the process gets a span.
 *
 * @module ringkeep/opentelemetry
 */
import { type TracerProvider, trace } from '@opentelemetry/api';
import { setInstrumentation } from '../../client/engine/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { VERSION } from '../../common/version.ts';
import { createInstrumentation } from './operation-spans.ts';

/** The options of {@link instrument}. */
export interface InstrumentOptions {
  /** The provider that creates the spans. Defaults to the global one, which may be registered later. */
  readonly tracerProvider?: TracerProvider | undefined;
  /**
   * The share of operations outside any span that are offered to the provider's sampler, from 0 to 1. The
   * others cost nothing and carry no trace context. Defaults to 1. With 0, only operations within a span
   * are traced.
   */
  readonly rootRatio?: number | undefined;
}

/**
 * Creates a client span for each operation, below the active span, and sends its context to the cluster.
 * Operations within a span that is not sampled get no span. A second call replaces the first.
 *
 * @returns a function that ends the instrumentation
 * @throws RingkeepError INVALID_ARGUMENT if `rootRatio` is not a number from 0 to 1
 * @example
 * import { instrument } from 'ringkeep/opentelemetry';
 *
 * instrument();
 */
export function instrument(options: InstrumentOptions = {}): () => void {
  const { tracerProvider = trace, rootRatio = 1 } = options;
  if (typeof rootRatio !== 'number' || !(rootRatio >= 0 && rootRatio <= 1))
    throw new RingkeepError('INVALID_ARGUMENT', 'rootRatio must be a number from 0 to 1');
  return setInstrumentation(
    createInstrumentation(() => tracerProvider.getTracer('ringkeep', VERSION), rootRatio),
  );
}
