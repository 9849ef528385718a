/**
 * Adds to an error where it comes from: its request, its key and its callers. Calls that succeed pay nothing for this.
 * INVARIANT: no key is added to the message or the stack, which servers log and tracers export, nor to an error that a
 * diagnostics channel publishes.
 */

import { RingkeepError } from '../../common/errors.ts';
import { keyText } from '../../common/text.ts';
import type { TransactionItem } from '../../wire/protocol/index.ts';
import type { OperationSpec } from '../calls/index.ts';
import { isPublishing } from './tracing.ts';

/** Sets the fields of an operation's own error that name its request, and returns the error. */
export function nameOperation(error: RingkeepError, spec: OperationSpec): RingkeepError {
  Object.assign(error, { operation: spec.kind });
  const isOfCounter = error.code === 'NOT_A_COUNTER' || error.code === 'COUNTER_OVERFLOW';
  const suspects: readonly (Pick<TransactionItem, 'key'> & { readonly keyspace?: string })[] =
    spec.batch?.filter(({ increment }) => !isOfCounter || increment) ?? [spec];
  if (error.key !== undefined || suspects.length !== 1 || isPublishing()) return error;
  const { keyspace = spec.keyspace, key } = suspects[0]!;
  if (key.length === 0) return error;
  return Object.assign(error, { keyspace, key: Buffer.from(key), keyText: keyText(key) });
}

/** Appends the functions that await the running one to the stack of an error that a reply or a timer has created. */
export function appendCallers(error: unknown): void {
  if (!(error instanceof RingkeepError)) return;
  const stack = String(error.stack);
  const frames = String(new Error().stack).match(/^ +at async (?!Promise\.).*/gm) ?? [];
  Reflect.set(error, 'stack', [stack, ...frames.filter((frame) => !stack.includes(frame))].join('\n'));
}
