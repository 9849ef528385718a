/**
 * Gives the result of an increment its counter, which has 64 bits.
 * INVARIANT: `value` is never a rounded number.
 */
import { RingkeepError } from '../../common/errors.ts';

function throwInexact(): never {
  const text = 'the increment was applied, but the counter is beyond 2^53; read `exact` instead of `value`';
  throw new RingkeepError('INVALID_ARGUMENT', text, 'applied');
}

/**
 * Returns `result` with the fields `value` and `exact`. If no number holds the counter, reading `value` throws, and it is
 * not enumerable, so that the result can still be copied and printed.
 */
export function withCounter<R extends object>(
  result: R,
  counter: number | bigint | string,
): R & { readonly value: number; readonly exact: bigint } {
  const counted = { ...result, value: Number(counter), exact: BigInt(counter) };
  if (Number.isSafeInteger(counted.value)) return counted;
  return Object.defineProperty(counted, 'value', { get: throwInexact, enumerable: false });
}
