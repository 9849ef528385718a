/**
 * Judges the further arguments of a transaction's calls that take no options. Programs pass them through `forEach`, or
 * from a helper that also serves a keyspace.
 * INVARIANT: an argument is refused only if the call would do something else than it asks for.
 */

import { isUint8Array } from 'node:util/types';
import { invalid, type Key } from '../calls/index.ts';
import { type WarningSource, warnOnce } from '../engine/index.ts';

const CONDITIONS: ReadonlySet<string> = new Set(['ifAbsent', 'ifVersion']);

/**
 * Warns of the options that a call ignores. Those that are undefined or false ask for nothing.
 * @throws RingkeepError INVALID_ARGUMENT if `changesResult` holds for one of them
 */
export function ignoreOptions(
  client: WarningSource,
  callName: string,
  options: unknown,
  changesResult: (name: string, value: unknown) => boolean,
): void {
  if (typeof options !== 'object' || options === null) return;
  const given = Object.entries(options).filter(([, value]) => value !== undefined && value !== false);
  for (const [name, value] of given)
    if (changesResult(name, value))
      throw invalid(`${callName} in a transaction: there is no option "${name}"`);
  if (given.length > 0)
    warnOnce(
      client,
      `${callName} in a transaction ignores its options; pass them to the transaction, and check conditions in its function`,
    );
}

/**
 * Does the same for a write. A condition is redundant if it held when the transaction read the key, because the commit
 * then checks that the key is unchanged.
 */
export function ignoreWriteOptions(
  client: WarningSource,
  callName: string,
  options: unknown,
  mayHaveRead: (version: unknown) => boolean,
): void {
  ignoreOptions(
    client,
    callName,
    options,
    (name, value) => CONDITIONS.has(name) && !mayHaveRead(name === 'ifAbsent' ? 0 : value),
  );
}

/** Checks the arguments after the `key` of a delete. @throws RingkeepError INVALID_ARGUMENT */
export function checkOneKey(
  client: WarningSource,
  key: Key,
  [second, third]: readonly unknown[],
  mayHaveRead: (version: unknown) => boolean,
): void {
  // `forEach` and `map` add the element's index or name, and then their collection.
  const isCallback = typeof third === 'object' && third !== null && !isUint8Array(third);
  if (second === key || isCallback) return;
  if (typeof second === 'string' || isUint8Array(second))
    throw invalid('delete takes one key; call it once for each');
  ignoreWriteOptions(client, 'delete', second, mayHaveRead);
}
