/** Refuses the arguments with which a method of a queue or a consumer group would silently do something else. */

import { isGeneratorFunction } from 'node:util/types';
import { builtInClassOf, invalid, isPlain } from '../calls/index.ts';
import { type WarningSource, warnOnce } from '../engine/index.ts';

/** Throws INVALID_ARGUMENT unless calling `handler` runs it. `usage` says what `consume` takes. */
export function checkHandler(handler: unknown, usage: string): void {
  if (typeof handler !== 'function') throw invalid(`consume takes ${usage}`);
  if (isGeneratorFunction(handler))
    throw invalid('the handler of consume is a generator, which would never run; use an async function');
}

/** Throws INVALID_ARGUMENT if a method that applies to a whole queue was given any argument, such as a duration. */
export function checkNoArguments(given: readonly unknown[], method: string, scope: string): void {
  if (given.length > 0) throw invalid(`${method} takes no argument, because it ${scope}`);
}

/** The options of other calls. Any other field may ask for only some messages. */
const HARMLESS_NAMES: ReadonlySet<string> = new Set([
  'signal',
  'timeoutMs',
  'session',
  'ack',
  'read',
  'idempotencyKey',
  'force',
]);

function isSelector(argument: unknown): boolean {
  // A listener of the process receives the name of its signal.
  if (typeof argument === 'string') return !/^SIG[A-Z\d]+$/.test(argument);
  if (Array.isArray(argument)) return argument.length === 0 || argument.some(isSelector);
  if (
    typeof argument === 'function' ||
    /^(Set|Map|Date|RegExp|Promise|Uint8Array)$/.test(builtInClassOf(argument))
  )
    return true;
  if (typeof argument !== 'object' || argument === null) return false;
  return (
    isPlain(Object.getPrototypeOf(argument)) &&
    Object.keys(argument).some((name) => !HARMLESS_NAMES.has(name))
  );
}

/**
 * Throws INVALID_ARGUMENT if a method that applies to a whole queue or group was given an id or a filter. Other
 * arguments, such as `{ signal }` or those of a callback, cause a warning. So does undefined, which may be a missing id.
 */
export function checkNoSelector(
  client: WarningSource,
  given: readonly unknown[],
  method: string,
  scope: string,
): void {
  if (isSelector(given[0])) checkNoArguments(given, method, scope);
  if (given.length > 0) warnOnce(client, `${method} has ignored its argument, and ${scope}`);
}

/** Checks the arguments of `stats` likewise. It changes nothing, so it ignores what `then` or a retry helper passes. */
export function checkNoFilter(client: WarningSource, given: readonly unknown[], scope: string): void {
  const filters = given.filter((argument) => argument !== undefined && typeof argument !== 'number');
  checkNoSelector(client, filters, 'stats', scope);
}
