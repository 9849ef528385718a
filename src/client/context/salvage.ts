/** Lets links, backups and `export --salvage` read a cluster that refuses the reads of programs. */
import type { KeyspaceContext } from './context.ts';

/** Returns a context whose reads a deposed cluster and an incomplete standby answer with what they have. */
export function forSalvage<C extends KeyspaceContext>(context: C): C {
  const inner = context.runner;
  const runner: KeyspaceContext['runner'] = {
    submit: (spec, ...rest) => inner.submit(Object.assign(spec, { isSalvage: true }), ...rest),
    ready: (timeoutMs) => inner.ready(timeoutMs),
  };
  return { ...context, runner, logReaders: context.logReaders.through(runner) };
}
