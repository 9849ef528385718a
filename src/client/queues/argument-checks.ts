/** Refuses the arguments with which a method of a queue or a consumer group would silently do something else. */

import { isGeneratorFunction } from 'node:util/types';
import { invalid } from '../calls/index.ts';

/** Throws INVALID_ARGUMENT unless calling `handler` runs it. `usage` says what `consume` takes. */
export function checkHandler(handler: unknown, usage: string): void {
  if (typeof handler !== 'function') throw invalid(`consume takes ${usage}`);
  if (isGeneratorFunction(handler))
    throw invalid('the handler of consume is a generator, which would never run; use an async function');
}

/**
 * Throws INVALID_ARGUMENT if a method that applies to a whole queue or group was given an argument, such as an id or a
 * filter, which it would ignore. An argument that is undefined counts too, because it may be a missing id.
 */
export function checkNoArguments(given: readonly unknown[], method: string, scope: string): void {
  if (given.length > 0) throw invalid(`${method} takes no argument, because it ${scope}`);
}

/** Checks the arguments of `stats` likewise. It changes nothing, so it ignores what `then` or a retry helper passes. */
export function checkNoFilter(given: readonly unknown[], scope: string): void {
  const filters = given.filter((argument) => argument !== undefined && typeof argument !== 'number');
  checkNoArguments(filters, 'stats', scope);
}
