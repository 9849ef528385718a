import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { encodeKey } from './codec.ts';
import { checkSignal } from './signals.ts';
import { checkKeyspaceName } from './specs.ts';

describe('names and keys', () => {
  it('are refused if they contain a lone surrogate, because all such strings would encode to the same bytes', () => {
    for (const text of ['\ud800', 'a\ud801b', '\udc00', '\udc00\ud800']) {
      expect(() => checkKeyspaceName(text)).toThrow(/INVALID_ARGUMENT.*keyspace is not well-formed text/);
      expect(() => encodeKey(text)).toThrow(/INVALID_ARGUMENT.*key is not well-formed text/);
    }
    for (const text of ['users', 'łąka', '\u{1f600}', '\ufffd']) {
      checkKeyspaceName(text);
      expect(Buffer.from(encodeKey(text)).toString('utf8')).toBe(text);
    }
  });
});

it('one signal can abort any number of operations without a Node.js warning', async () => {
  const warnings: Error[] = [];
  const warned = (warning: Error): void => void warnings.push(warning);
  process.on('warning', warned);
  const { signal } = new AbortController();
  for (let n = 0; n < 20; n++) checkSignal(signal)!.addEventListener('abort', () => {});
  await setImmediate();
  process.off('warning', warned);
  expect(warnings).toEqual([]);
});
