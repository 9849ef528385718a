import { expect, it } from 'vitest';
import { resolveOptions } from './connect-options.ts';

it('keeps a setting of the target if its override is undefined', () => {
  const target = { endpoints: ['127.0.0.1:7400'], tls: true };
  expect(resolveOptions(target, { tls: undefined }).credentials).not.toBeNull();
});
