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

it('reads the invalid UTF-8 of another client alike with and without the add-on', () => {
  const unpacks = [Packr, portable.Packr].map((Library) => createUnpack(new Library({ useRecords: false })));
  // A lone surrogate, overlong and truncated forms, stray bytes, a code point beyond Unicode, and a mark before one.
  for (const hex of ['eda080', 'c080', 'e08080', 'e282', 'f09f98', '80', 'ff', 'f4908080', 'efbbbfff'])
    for (const padding of [0, 20, 70, 200]) {
      const bytes = Buffer.from(hex + '78'.repeat(padding) + hex, 'hex');
      const packed = [...(bytes.length < 32 ? [0xa0 + bytes.length] : [0xd9, bytes.length]), ...bytes];
      const [map, text] = [
        Buffer.from([0x81, ...packed, 0x93, ...packed, 0xa1, 0x61, ...packed]),
        bytes.toString(),
      ];
      for (const unpack of unpacks) expect(unpack(map)).toEqual({ [text]: [text, 'a', text] });
    }
});
