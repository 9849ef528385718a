/** Gives a feature's requests another priority than the rest of its client's. */
import type { Priority } from '../engine/index.ts';
import type { KeyspaceContext } from './context.ts';

/** Returns a context whose requests have this `priority`. If calls are nested, the last one decides. */
export function withPriority<C extends KeyspaceContext>(context: C, priority: Priority): C {
  if (context.priority === priority) return context;
  const inner = context.runner;
  const runner: KeyspaceContext['runner'] = {
    submit: (spec, timer, traceParent, chosen = priority) => inner.submit(spec, timer, traceParent, chosen),
    ready: (timeoutMs) => inner.ready(timeoutMs),
  };
  return { ...context, priority, runner };
}
