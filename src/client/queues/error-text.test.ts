import { expect, it } from 'vitest';
import { DEAD_LETTER_DETAILS_LENGTH_MAX } from '../../common/limits.ts';
import { errorDetails, errorText } from './error-text.ts';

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
