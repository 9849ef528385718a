import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Codec, StoredValue } from '../../api/keys.ts';
import { type Bytes, textOf, utf8 } from '../../text/bytes.ts';
import { draftOf, valueOfDraft, warningOf } from './draft.ts';

const stored = (codec: Codec, bytes: Bytes): StoredValue => ({
  version: 1,
  expiresAt: null,
  codec,
  bytes,
  text: textOf(bytes),
  losses: [],
});

it('stores an untouched draft unchanged, or warns', () => {
  const text = fc.string({ unit: fc.constantFrom('a', '\r', '\n', '\r\n', '\ufeff') });
  fc.assert(
    fc.property(text, fc.constantFrom<Codec>('string', 'bytes'), (text, codec) => {
      const value = stored(codec, utf8(text));
      const saved = valueOfDraft(draftOf(value));
      expect(saved).toMatchObject({ codec, ttlMs: 'keep' });
      expect(textOf(saved.body) === text).toBe(warningOf(value) === null);
    }),
  );
});

it('converts the time to live, and refuses invalid fields', () => {
  const draft = { ...draftOf(null), text: '1' };
  expect(valueOfDraft({ ...draft, expiry: 'min', amount: '1.5' }).ttlMs).toBe(90_000);
  expect(() => valueOfDraft({ ...draft, expiry: 's', amount: 'soon' })).toThrow('positive number');
  expect(() => valueOfDraft({ ...draft, codec: 'counter', text: '1.5' })).toThrow('whole number');
  expect(() => valueOfDraft({ ...draft, codec: 'bytes' })).toThrow('pairs');
});
