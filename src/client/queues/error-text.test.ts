import { expect, it } from 'vitest';
import { DEAD_LETTER_DETAILS_LENGTH_MAX } from '../../common/limits.ts';
import { errorDetails, errorText } from './error-text.ts';
import { PermanentError, RetryLaterError, retryRequestOf } from './handler-errors.ts';

it('keeps the stack, code, causes and members of an error, but no attached objects', () => {
  const refused = Object.assign(new Error('refused'), { code: 'ECONNREFUSED', request: { token: 'secret' } });
  const error = new TypeError('fetch failed', {
    cause: new AggregateError([refused, { status: 5n }], 'all'),
  });
  expect(errorText(error)).toBe('TypeError: fetch failed');
  expect(errorDetails(error)).toContain('error-text.test.ts');
  expect(
    errorDetails(error)
      .replaceAll(/\n +at .*/g, '')
      .split('\n'),
  ).toEqual([
    'TypeError: fetch failed',
    'Caused by: AggregateError: all',
    "Error 1 of 2: Error: refused { code: 'ECONNREFUSED' }",
    'Error 2 of 2: { status: 5n }',
  ]);
});

it('keeps both errors of a `using` block, and finds a PermanentError among them', () => {
  const inner = new SuppressedError(new Error('close failed'), new PermanentError('declined'));
  const error = new SuppressedError(new RetryLaterError('unlock failed', { delayMs: 1 }), inner);
  expect(errorText(error)).toBe('PermanentError: declined');
  expect(errorDetails(error)).toMatch(/Suppressed: PermanentError: declined.*close failed.*unlock failed/s);
  expect(retryRequestOf(error)).toBe('never');
});

it('keeps the cause of a PermanentError or a RetryLaterError whose options are wrong', async () => {
  const cause = new Error('the root');
  expect(new PermanentError('declined', cause).cause).toBe(cause);
  const options = { cause, delay: 1 } as never;
  const refusals = await Promise.all(
    [PermanentError, RetryLaterError].map((Class) =>
      Promise.try(() => new Class('declined', options)).catch((error) => error),
    ),
  );
  expect(refusals).toMatchObject(Array(2).fill({ code: 'INVALID_ARGUMENT', cause: { cause } }));
  expect(refusals.map(retryRequestOf)).toEqual(['never', null]);
});

it('keeps the root cause and the stack of a long chain of long messages', () => {
  let error = new Error('the root');
  for (let depth = 0; depth < 50; depth++) error = new Error('😀'.repeat(50_000), { cause: error });
  const details = errorDetails(error);
  expect(details.length).toBeLessThanOrEqual(DEAD_LETTER_DETAILS_LENGTH_MAX);
  expect(details).toMatch(/…\n +at .*42 errors are omitted.*Caused by: Error: the root/s);
  expect(Buffer.from(details).toString()).toBe(details);
});

it('describes any thrown value', () => {
  const cycle = new Error('cycle');
  cycle.cause = cycle;
  expect(errorDetails(cycle)).not.toContain('Caused by');
  const { proxy, revoke } = Proxy.revocable({}, {});
  revoke();
  expect([undefined, null, 'text', Symbol('s'), proxy].map(errorDetails)).toEqual([
    'undefined',
    'null',
    'text',
    'Symbol(s)',
    'an error that cannot be read',
  ]);
});
