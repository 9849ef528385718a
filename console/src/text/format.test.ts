import { expect, it } from 'vitest';
import { asSentence, formatBytes, formatDuration } from './format.ts';

it('formats durations in the units that fit', () => {
  expect([null, 0.44, 999.7, 1_250, 60_000, 3_599_000, 90_000_000].map(formatDuration)).toEqual([
    '–',
    '0.4 ms',
    '1 s',
    '1.3 s',
    '1 min',
    '59 min 59 s',
    '1 d 1 h',
  ]);
});

it('formats sizes in binary units', () => {
  expect([0, 1_023, 1_536, 2 ** 40].map(formatBytes)).toEqual(['0 B', '1,023 B', '1.5 KiB', '1 TiB']);
});

it('capitalizes a message, unless it begins with an id', () => {
  expect(['the key is gone', 'n2 is down.'].map(asSentence)).toEqual(['The key is gone.', 'n2 is down.']);
});
