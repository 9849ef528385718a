import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { foldCase } from './case-folding.ts';

it.each([
  ['Ada@Example.COM', 'ada@example.com'],
  ['STRAẞE', 'strasse'],
  ['Straße', 'STRASSE'],
  ['ΟΔΟΣ', 'οδοσ'],
  ['οδος', 'οδοσ'],
  ['İ', 'i\u0307'],
  ['REN\u00c9', 'rene\u0301'],
  ['\u212a', 'k'],
  ['ß\u0301', 's\u015b'],
  ['\u1fb3\u0359', 'α\u0359ι'],
  ['a\u0301\u0323', 'A\u0323\u0301'],
  ['\ud55c', '\u1112\u1161\u11ab'],
])('makes %s equal to %s', (one, other) => {
  expect(foldCase(one)).toBe(foldCase(other));
});

it.each([
  ['ı', 'I'],
  ['İ', 'i'],
  ['é', 'e'],
  ['\uff41', 'a'],
])('keeps %s apart from %s', (one, other) => {
  expect(foldCase(one)).not.toBe(foldCase(other));
});

it('leaves the characters of later Unicode versions, and lone surrogates, as they are', () => {
  for (const text of ['\ua7cb', '\u{10d50}', '\u{105c9}', 'a\u0897\u0323', '\ud800'])
    expect(foldCase(text)).toBe(text);
});

it('gives the stored result for every character, in any release of Node.js', () => {
  // The marks reveal a combining class. Later planes have nothing to fold.
  const all = Array.from({ length: 0x30000 }, (_, code) => `\u0301${String.fromCodePoint(code)}\u0323 `);
  expect(
    createHash('sha256')
      .update(foldCase(all.join('')))
      .digest('hex'),
  ).toBe('b398e49bba11a44c6f73787eeb19abbdf1b689ea886d52d1905ad63bd85eebe8');
});
