import { expect, it } from 'vitest';
import { normalizedText } from './function-text.ts';

const textOf = (source: string): string => normalizedText(new Function(`return ${source}`)());

it('gives the text whose hash the stored markers have', () => {
  expect(textOf("async (tx) => { /* Pays. */ tx.put('a//b', { 'sum': 1_000, é: `x` }); } // End.")).toBe(
    'async tx = > tx . put "a//b sum : 1000 é : "x',
  );
});

it.each([
  ['tx => tx.put("it\'s", 1e3)', "(tx) =>\n  tx.put(\n    'it\\'s', // The key.\n    1000,\n  )"],
  ['(tx) => { if (a) { tx.delete(a); } }', 'tx=>{if(a)tx.delete(a)}'],
])('ignores the formatting of %s', (one, other) => {
  expect(textOf(one)).toBe(textOf(other));
});

it.each([
  ['(tx) => debit(tx)', '(tx) => credit(tx)'],
  ["(tx) => tx.delete('a b')", "(tx) => tx.delete('ab')"],
  ["(tx) => tx.delete('//a')", "(tx) => tx.delete('//b')"],
  ["(tx) => tx.increment('a', 1)", "(tx) => tx.increment('a', -1)"],
  ['(function debit() {}).bind(null)', '(function credit() {}).bind(null)'],
])('tells %s from %s', (one, other) => {
  expect(textOf(one)).not.toBe(textOf(other));
});
