/** Texts keep a leading U+FEFF with and without msgpackr's native add-on. */
import { createRequire } from 'node:module';
import { Packr } from 'msgpackr';
import { expect, it } from 'vitest';
import { createUnpack } from './byte-order-marks.ts';

/** This build of the library never loads the add-on. */
const portable = createRequire(import.meta.url)('msgpackr/index-no-eval') as { Packr: typeof Packr };

it.each([
  ['with', Packr],
  ['without', portable.Packr],
])('keeps texts, names and bytes %s the add-on', (_, Library) => {
  const packr = new Library({ useRecords: false, copyBuffers: true });
  const unpack = createUnpack(packr);
  for (const length of [0, 61, 62, 300, 70_000]) {
    const text = `\ufeff${'x'.repeat(length)}`;
    for (const value of [
      text,
      { [text]: [text, `\ufeff${text}`, text.slice(1), Buffer.from(text), new Date(1)] },
    ])
      expect(unpack(Buffer.from(packr.pack(value)))).toEqual(value);
  }
});
